# The README and the guides: their commands, programs, links and the names that they quote.
docs_env = environment({
  'PANDO_PANDOD': pandod_exe.full_path(),
  'PANDO_TOOL': pando_exe.full_path(),
  'PANDO_BUILD': meson.project_build_root(),
})
docs_python = find_program('/usr/bin/python3', 'python3')
test('docs-references', docs_python, args: [files('test_references.py')], env: docs_env,
  depends: [pandod_exe, pando_exe], suite: ['quick', 'fast'], timeout: 300)
test('docs-procedures', docs_python, args: [files('test_procedures.py')], env: docs_env, depends: pandod_exe,
  suite: ['quick', 'fast'], timeout: 300)
test('docs-releases', docs_python, args: files('test_releases.py'), suite: ['fast', 'big'])
test('docs-html', docs_python, args: files('test_html.py'), suite: ['fast', 'big', 'interop'], timeout: 600)
test('docs-messages', docs_python, args: [files('test_messages.py')], env: docs_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'big'], timeout: 300)
test('docs-advice', docs_python, args: [files('test_advice.py')], env: docs_env, depends: pandod_exe,
  suite: ['fast', 'big'], timeout: 120)
test('docs-securing', docs_python,
  args: [files('test_securing.py'), with_sasl ? [] : '--no-sasl', with_etcd ? [] : '--no-etcd'], env: docs_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'big'], timeout: 600)

# The guides compile with plain cc, which cannot link instrumented libraries.
if get_option('b_sanitize') == 'none'
  test('docs-sessions', docs_python, args: [files('test_sessions.py')], env: docs_env,
    depends: [pandod_exe, pando_exe, client_lib, recipes_lib], suite: ['fast'], timeout: 900)
  test('docs-team-programs', docs_python, args: [files('test_team_programs.py')], env: docs_env,
    depends: [pandod_exe, pando_exe, client_lib, recipes_lib], suite: ['fast'], timeout: 900)
  test('docs-sessions-etcdctl', docs_python, args: [files('test_sessions.py'), '--etcdctl'], env: docs_env,
    depends: [pandod_exe, pando_exe, client_lib, recipes_lib], suite: ['fast', 'interop'], timeout: 900)
endif
