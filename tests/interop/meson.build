# Other people's clients against a real pandod. What is not installed is skipped (status 77), or fails if
# PANDO_REQUIRE_INTEROP=1, as tools/test sets it.

debian_python = find_program('/usr/bin/python3', 'python3')

interop_env = environment()
interop_env.set('PANDO_PANDOD', pandod_exe.full_path())

test('kazoo', debian_python, args: [files('test_kazoo.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop'], timeout: 600)
test('tls-clients', debian_python, args: [files('test_tls_clients.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)
test('stores', debian_python, args: [files('test_stores.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)
test('yaml-scalars', debian_python, args: files('test_yaml_scalars.py'), env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'interop'], timeout: 600)
test('zkcli', debian_python, args: [files('test_zkcli.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)
test('reconfig-file', debian_python, args: [files('test_reconfig_file.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)

c_client_depends = [pandod_exe]
if zookeeper_mt_dep.found()
  # Without a sanitizer of its own: what it would say is about ZooKeeper's library.
  zk_c_client_exe = executable('zk_c_client', 'zk_c_client.c', dependencies: [zookeeper_mt_dep, threads_dep],
    override_options: ['b_sanitize=none'])
  interop_env.set('PANDO_ZK_C_CLIENT', zk_c_client_exe.full_path())
  c_client_depends += zk_c_client_exe
endif
test('consul-clients', debian_python, args: files('test_consul_clients.py'), env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop'], timeout: 600)

test('c-client', debian_python, args: [files('test_c_client.py')], env: interop_env, depends: c_client_depends,
  suite: ['fast', 'interop'], timeout: 600)

go_env = {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_GO_CACHE': meson.current_build_dir() / 'go-cache'}
test('go-client', debian_python, args: [files('test_go_client.py')], env: go_env, depends: pandod_exe,
  suite: ['fast', 'interop'], timeout: 600)

foreach name, args : {'one-lock': [], 'one-lock-newest': ['--newest']}
  test(name, debian_python, args: [files('test_one_lock.py'), args], env: tool_env, depends: [pandod_exe, pando_exe],
    suite: args == [] ? ['fast', 'interop', 'jars'] : ['apps'], timeout: 900)
endforeach
foreach name, args : {'real-jobs': [], 'real-jobs-all': ['--all']}
  test(name, debian_python, args: [files('test_real_jobs.py'), args], env: tool_env, depends: [pandod_exe, pando_exe],
    suite: args == [] ? ['fast', 'interop'] : ['apps'], timeout: 900)
endforeach
test('leaders', debian_python, args: [files('test_leaders.py')], env: tool_env + go_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)
attached_env = tool_env + go_env + {'PANDO_SCHEDULER': recipes_examples[1].full_path()}
attached_depends = [pandod_exe, pando_exe, recipes_examples[1]]

# Events over broken connections; a short form, and a thousand reconnects.
test('reconnect', debian_python, args: [files('test_reconnect.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)
test('reconnect-long', debian_python, args: [files('test_reconnect.py'), '--reconnects', '1000', '--changes', '100000'],
  env: interop_env, depends: pandod_exe, suite: ['long', 'interop'], timeout: 7200)

# The same requests to pandod and to ZooKeeper; a short form, and one for a quiet evening.
test('differential', debian_python, args: [files('test_differential.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)
test('differential-long', debian_python, args: [files('test_differential.py'), '--requests', '1000000', '--seed', '2'],
  env: interop_env, depends: pandod_exe, suite: ['long', 'interop'], timeout: 7200)

# The web page in Chromium; and its largest directory with a million children.
test('page', debian_python, args: [files('test_page.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'interop'], timeout: 900, priority: 1)
foreach name, args : {'page-admin': [], 'page-admin-long': ['--long']}
  test(name, debian_python, args: [files('test_page_admin.py'), args], env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['interop', args == [] ? 'fast' : 'long'], timeout: 900, priority: 1)
endforeach
test('page-trust', debian_python, args: [files('test_page_trust.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'interop'], timeout: 900, priority: 1)
foreach name, args : {'page-races': [], 'page-races-long': ['--long']}
  test(name, debian_python, args: [files('test_page_races.py'), args], env: interop_env, depends: pandod_exe,
    suite: ['interop', args == [] ? 'fast' : 'long'], timeout: 900)
endforeach
foreach name : ['keys', 'tls']
  test('page-' + name, debian_python, args: [files('test_page_' + name + '.py')], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop'], timeout: 900)
endforeach
test('page-million', debian_python, args: [files('test_page.py'), '--only', 'many_children', '--children', '1000000'],
  env: interop_env, depends: pandod_exe, suite: ['long', 'interop'], timeout: 3600)
test('event-source', debian_python, args: [files('test_event_source.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'big'], timeout: 900)

# A million nodes from one to the other.
test('million', debian_python, args: [files('test_million.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['long', 'interop'], timeout: 3600)

# The pando command, with ZooKeeper as its server.
test('tool-zookeeper', debian_python, args: [files('../proc/command/test_tool.py'), '--zookeeper'],
  env: tool_env, depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)

test('scheduling-zookeeper', debian_python, args: [files('../proc/command/test_scheduling.py'), '--zookeeper'],
  env: tool_env, depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)

test('move-zookeeper', debian_python, args: [files('../proc/command/test_move.py'), '--zookeeper'],
  env: tool_env, depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)

test('copy-zookeeper', debian_python, args: [files('../proc/command/test_copy.py'), '--zookeeper'],
  env: tool_env, depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'jars', 'slow'], timeout: 600)

test('curator-moving', debian_python, args: [files('test_moving.py')], env: interop_env, depends: pandod_exe,
  suite: ['fast', 'interop', 'jars'], timeout: 600)

# The steps of docs/start/migrating.md, with real ZooKeepers and clients.
test('migrating', debian_python, args: [files('test_migrating.py')], env: tool_env,
  depends: [pandod_exe, pando_exe],
  suite: ['fast', 'interop', 'jars'], timeout: 900)

if with_sasl
  slow_exit = shared_module('slow_exit', 'slow_exit.c', name_prefix: '', override_options: ['b_sanitize=none'],
    dependencies: cc.find_library('dl', required: false), build_by_default: false)
  test('sasl', debian_python, args: [files('test_sasl.py')], depends: [pandod_exe, pando_exe, slow_exit],
    env: tool_env + {'PANDO_SLOW_EXIT': slow_exit.full_path()},
    suite: ['fast', 'interop', 'jars'], timeout: 600)
  test('every-login', debian_python, args: [files('test_every_login.py')], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'slow'], timeout: 600)
  test('refused', debian_python, args: [files('test_refused.py')], env: tool_env, depends: [pandod_exe],
    suite: ['fast', 'interop'], timeout: 900)
  test('confined', debian_python, args: [files('test_confined.py')], env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['fast', 'interop', 'jars'], timeout: 900)
endif

test('export', debian_python, args: files('test_export.py'), env: {'PANDO_PANDOD': pandod_exe.full_path()},
  depends: pandod_exe, suite: ['fast', 'interop', 'big', 'jars'], timeout: 600)

if with_etcd
  # The same requests to pandod and to etcd; a short form, and a long one.
  test('etcd-differential', debian_python, args: files('test_etcd_differential.py'), env: interop_env,
    depends: pandod_exe, suite: ['fast', 'interop'], timeout: 600)
  test('etcd-forms', debian_python, args: files('test_etcd_forms.py'), env: interop_env,
    depends: pandod_exe, suite: ['fast', 'interop'], timeout: 600)
  foreach suite, args : {'interop': [], 'apps': ['--apps']}
    test('networks-' + suite, debian_python, args: [files('test_networks.py')] + args, env: interop_env,
      depends: pandod_exe, suite: suite, timeout: 900)
  endforeach
  test('etcd-differential-long', debian_python,
    args: [files('test_etcd_differential.py'), '--requests', '100000', '--seed', '2'], env: interop_env,
    depends: pandod_exe, suite: ['long', 'interop'], timeout: 7200)
  test('etcd-clients', debian_python, args: files('test_etcd_clients.py'), env: go_env, depends: pandod_exe,
    suite: ['fast', 'interop'], timeout: 900, priority: 1)
  foreach name, args : {'readiness': [], 'readiness-full': ['--full']}
    test(name, debian_python, args: [files('test_readiness.py'), '--module', faulty_disk.full_path()] + args,
      env: tool_env, depends: [pandod_exe, pando_exe, faulty_disk],
      suite: ['fast', 'interop'] + (args == [] ? [] : ['big']), timeout: 600, priority: 1)
  endforeach
  test('etcd-access', debian_python, args: files('test_etcd_access.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'slow'], timeout: 600)
  test('etcd-auth', debian_python, args: files('test_etcd_auth.py'), env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['fast', 'interop', 'trials'], timeout: 600)
  foreach name, args : {'revoked': [], 'revoked-consul': ['--consul-lock']}
    test(name, debian_python, args: [files('test_revoked.py'), args], env: tool_env + go_env,
      depends: [pandod_exe, pando_exe], suite: args == [] ? ['fast', 'interop', 'jars'] : ['apps'], timeout: 600)
  endforeach
  test('etcd-tree', debian_python, args: files('test_etcd_tree.py'), env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['fast', 'interop'], timeout: 600)
endif

if with_etcd
  test('undo-model', debian_python, args: files('test_undo_model.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'trials'], timeout: 600)
  foreach name, args : {'attached': [], 'attached-long': ['--long']}
    test(name, debian_python, args: [files('test_attached.py'), args], env: attached_env, depends: attached_depends,
      suite: ['interop', 'long'], timeout: 1800, priority: 1)
  endforeach
  test('attached-events', debian_python, args: files('test_attached_events.py'), env: attached_env,
    depends: attached_depends, suite: ['interop', 'long'], timeout: 1800)
  test('key-safety', debian_python, args: files('test_key_safety.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'asan'], timeout: 600)
  test('keyspace-commands', debian_python, args: files('test_keyspace_commands.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'interop', 'asan'], timeout: 600)
endif

# Every client library through the same faults; then with the full outage, and on the real servers.
if with_etcd and zookeeper_mt_dep.found()
  zk_watcher_exe = executable('zk_watcher', 'drill/zk_watcher.c', dependencies: [zookeeper_mt_dep, threads_dep],
    override_options: ['b_sanitize=none'])
  foreach name, args : {'drill': ['--outage', '6'], 'drill-full': [], 'drill-zookeeper': ['--zookeeper'],
      'drill-etcd': ['--etcd'], 'drill-consul': ['--consul']}
    test(name, debian_python, args: [files('test_drill.py'), bad_disk, args],
      env: go_env + tool_env + {'PANDO_ZK_WATCHER': zk_watcher_exe.full_path()},
      depends: [pandod_exe, pando_exe, faulty_disk, zk_watcher_exe],
      suite: name == 'drill' ? ['long', 'interop'] : ['apps'],
      timeout: 1200, priority: 1)
  endforeach
endif

# Prometheus and ZooKeeper's AdminServer, and those cases of other tests that Java judges.
foreach name, args : {
  'lock-metrics': files('test_lock_metrics.py'),
  'http-interop': files('test_monitoring_tools.py'),
  'http-probes-zookeeper': [files('../proc/monitoring/test_probes.py'), '--zookeeper'],
  'write-guards-zookeeper': [files('../proc/command/test_write_guards.py'), '--zookeeper'],
  'secrets-zookeeper': [files('../proc/security/test_secrets.py'), '--zookeeper'],
  'zkcli-habits-java': [files('../proc/command/test_zkcli_habits.py'), '--only', 'agrees'],
  'container-java': [files('../container/test_entrypoint.py'), '--only', 'java'],
}
  test(name, debian_python, args: args, env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['interop'] + (name.endswith('-zookeeper') ? ['long'] : ['fast'])
      + (name == 'secrets-zookeeper' ? [] : ['jars']), timeout: 600)
endforeach
