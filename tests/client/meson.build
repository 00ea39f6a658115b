# libpando as programs have it: the shared library and its header, against real servers.
client_calls_exe = executable('client_calls', 'calls.c', dependencies: [pando_dep, event_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
client_memory_exe = executable('client_memory', 'memory.c', dependencies: pando_dep, build_by_default: false)
client_transactions_exe = executable('client_transactions', 'transactions.c', dependencies: [pando_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
client_calls = [files('test_calls.py'), client_transactions_exe, client_calls_exe, client_memory_exe]
client_env = environment({'PANDO_PANDOD': pandod_exe.full_path()})
test('client-calls', debian_python, args: client_calls, env: client_env, depends: pandod_exe,
  suite: ['quick', 'fast', 'client', 'asan'], timeout: 600)
test('client-threads', debian_python, args: [files('test_calls.py'), '--threads', client_calls_exe], env: client_env,
  depends: pandod_exe, suite: ['fast', 'client', 'tsan'], timeout: 600)
test('client-calls-zookeeper', debian_python, args: client_calls + '--zookeeper', env: client_env,
  suite: ['fast', 'client', 'interop', 'jars'], timeout: 600)

# Each line of ZooKeeper's versions, without having them: a proxy leaves out what came later.
client_versions_exe = executable('client_versions', 'versions.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
client_versions = [files('test_calls.py'), '--older', client_versions_exe]
test('client-versions', debian_python, args: client_versions, env: client_env, depends: pandod_exe,
  suite: ['fast', 'client'], timeout: 600)
test('client-versions-zookeeper', debian_python, args: client_versions + '--zookeeper', env: client_env,
  suite: ['fast', 'client', 'interop', 'jars', 'slow'], timeout: 600)

# Writes whose answers are lost: each comes many times, too often for builds that walk the whole tree at every step.
client_once_exe = executable('client_once', 'once.c', dependencies: [pando_dep, threads_dep], build_by_default: false)
once_env = environment({'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_CLIENT_ONCE': client_once_exe.full_path()})
test('client-once', debian_python, args: [files('test_once.py')], env: once_env,
  depends: [pandod_exe, client_once_exe], suite: ['fast', 'client', 'big'], timeout: 900)
test('client-once-long', debian_python,
  args: [files('test_once.py'), '--operations', '25000', '--kills', '20', '--expire', '2'], env: once_env,
  depends: [pandod_exe, client_once_exe], suite: ['long', 'client'], timeout: 7200)
test('client-once-zookeeper', debian_python, args: [files('test_once.py'), '--zookeeper'], env: once_env,
  depends: client_once_exe, suite: ['fast', 'client', 'interop', 'jars', 'slow'], timeout: 900)

# Servers of an ensemble that are restarted one by one.
client_steady_exe = executable('client_steady', 'steady.c', dependencies: pando_dep, build_by_default: false)
foreach name, args : {'client-rolling': [], 'rolling-upgrade': ['--upgrade']}
  test(name, debian_python, args: [files('test_rolling.py'), args],
    env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_CLIENT_STEADY': client_steady_exe.full_path()},
    depends: [pandod_exe, client_steady_exe], suite: ['fast', 'client'], timeout: 600)
endforeach

# Holders on connections that seem well.
client_holder_exe = executable('client_holder', 'holder.c', dependencies: recipes_dep, build_by_default: false)
test('client-lease', debian_python, args: [files('test_lease.py'), client_holder_exe], env: client_env,
  depends: pandod_exe, suite: ['fast', 'client'], timeout: 600)
test('client-lease-zookeeper', debian_python, args: [files('test_lease.py'), client_holder_exe, '--zookeeper'],
  env: {'PANDO_DETOUR': faults['detour'].full_path()}, depends: faults['detour'],
  suite: ['fast', 'client', 'interop', 'jars', 'slow'], timeout: 600)

# Members with unequal limits, and the kinds of member that the test of liveness models.
test('client-reconnect', debian_python, args: [files('test_reconnect.py'), client_holder_exe], env: client_env,
  depends: pandod_exe, suite: ['fast', 'client'], timeout: 600)

# Names with several addresses, and name servers that fail.
fake_names = shared_module('fake_names', 'fake_names.c', name_prefix: '', override_options: ['b_sanitize=none'],
  dependencies: cc.find_library('dl', required: false), build_by_default: false)
test('client-names', debian_python, args: [files('test_names.py'), client_holder_exe, fake_names],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'client'], timeout: 600)
test('client-dns', debian_python, args: files('test_dns.py'),
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'client'], timeout: 600)

# A program that changes the state of its process under the libraries.
client_guest_exe = executable('client_guest', 'guest.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
test('client-guest', debian_python, args: [files('test_guest.py'), client_guest_exe], env: client_env,
  depends: pandod_exe, suite: ['fast', 'client'], timeout: 600)

test('client-exports', python, suite: ['fast', 'client'],
  args: [files('test_exports.py', '../../libclient/libpando.map'), client_lib, files('../../libclient/sync/sy_guard.h'),
    files('../../libclient/include/pando/pando.h', '../../libclient/include/pando/history.h')])

pages_env = environment({'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_LIBRARY': client_lib.full_path()})
test('client-pages', debian_python, args: [files('test_pages.py')], env: pages_env, depends: [pandod_exe, client_lib],
  suite: ['fast', 'client', 'tidy'], timeout: 600)

# TLS, in the library and in the command.
client_tls_exe = executable('client_tls', 'tls.c', dependencies: [pando_dep, event_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
tls_env = environment({'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path(),
  'PANDO_SCHEDULER': recipes_examples[1].full_path()})
client_tls = [files('test_tls.py'), client_tls_exe]
test('client-tls', debian_python, args: client_tls, env: tls_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'client'], timeout: 600)
test('client-tls-zookeeper', debian_python, args: client_tls + '--zookeeper', env: tls_env, depends: pando_exe,
  suite: ['fast', 'client', 'interop', 'jars', 'slow'], timeout: 600)
foreach name : ['cert', 'quickstart'] + (with_sasl ? ['credentials'] : [])
  test('client-' + name, debian_python, args: files('test_' + name + '.py'), env: tls_env,
    depends: [pandod_exe, pando_exe, recipes_examples[1]], suite: ['fast', 'client'], timeout: 600)
endforeach

# The history, in the library and in the command.
client_history_exe = executable('client_history', 'history.c', dependencies: [pando_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
history_env = {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path(),
  'PANDO_CLIENT_HISTORY': client_history_exe.full_path()}
foreach name, suites : {'commands': ['quick'], 'load': ['big'], 'model': ['big', 'slow'], 'undo': []}
  test('history-' + name, debian_python, args: files('../proc/history/test_history_@0@.py'.format(name)),
  env: history_env,
    depends: [pandod_exe, pando_exe, client_history_exe], suite: ['fast', 'client'] + suites, timeout: 600)
endforeach
