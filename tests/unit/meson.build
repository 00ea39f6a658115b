# A unit test is a file of Check tests and what it links.
unit_tests = {
  'base/test_cipher': [api_dep],
  'base/test_os': [os_dep],
  'base/test_runtime': [rt_dep, errors_dep],
  'base/test_schema': [schema_random_dep],
  'base/test_zxid': [rt_dep],
  'records/test_audit': [audit_dep],
  'records/test_past': [past_dep],
  'state/test_state_file': [state_dep],
  'store/test_fold': [store_dep],
}
foreach path, deps : unit_tests
  name = fs.name(path)
  test(name, executable(name, path + '.c', dependencies: [check_dep] + deps, build_by_default: false),
    protocol: 'tap', timeout: 120)
endforeach

# The configuration, with the sample that is installed.
test('test_conf', executable('test_conf', 'run/test_conf.c',
    c_args: '-DPANDO_SAMPLE_CONF="@0@"'.format(meson.project_source_root() / 'daemon/conf/pando.conf.sample'),
    dependencies: [check_dep, conf_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 120)

# What the pando command makes of words, numbers and bytes.
test('test_text', executable('test_text', 'client/test_text.c', files('../../tools/pando/cli/text.c'),
    dependencies: [check_dep, text_dep, values_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 120)

test('test_brake', executable('test_brake', 'node/test_brake.c',
    dependencies: [check_dep, rt_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 120)

# Every single bit of a folder flipped, where the fast suite takes some.
rot_env = {'PANDO_BITS': '1', 'CK_RUN_CASE': 'rot'}

# The log, on a simulated disk.
foreach path : ['store/test_append', 'store/test_log', 'store/test_log_blocks', 'store/test_log_crash',
  'store/test_log_mend', 'store/test_log_read']
  name = fs.name(path)
  exe = executable(name, path + '.c',
    dependencies: [check_dep, test_lib_dep, threads_dep, store_dep], include_directories: root_inc,
    build_by_default: false)
  test(name, exe, protocol: 'tap', suite: 'store', timeout: 900)
  if name == 'test_log'
    test(name + '-long', exe, env: rot_env, protocol: 'tap', suite: 'long', timeout: 7200)
  endif
endforeach

# The state file, on the same.
foreach path, seconds : { 'store/test_db': 900, 'store/test_db_rot': 900, 'store/test_db_power': 300,
  'store/test_db_space': 300,
    'store/test_copy': 300 }
  name = fs.name(path)
  test(name, executable(name, path + '.c',
      dependencies: [check_dep, test_lib_dep, schema_random_dep, store_dep], include_directories: root_inc,
      build_by_default: false),
    protocol: 'tap', suite: name == 'test_db_rot' ? ['store', 'slow'] : 'store', timeout: seconds)
endforeach
# A start with both of them, and damage to either.
test_start = executable('test_start', 'store/test_start.c',
  dependencies: [check_dep, test_lib_dep, data_dep], include_directories: root_inc, build_by_default: false)
test('test_start', test_start, protocol: 'tap', suite: 'store', timeout: 900)
test('test_start-long', test_start, env: rot_env, protocol: 'tap', suite: 'long', timeout: 7200)

test('test_workers', executable('test_workers', 'store/test_workers.c',
    dependencies: [check_dep, test_lib_dep, data_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', suite: 'store', timeout: 120)

test('test_standing', executable('test_standing', 'run/test_standing.c',
    dependencies: [check_dep, admin_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap')

# Threads of a server, one at a time.
test('test_threads', executable('test_threads', 'run/test_threads.c',
    link_with: run_lib, dependencies: [check_dep, test_lib_dep] + run_deps, include_directories: root_inc,
    build_by_default: false),
  protocol: 'tap', suite: 'threads', timeout: 300)

regression_tests = [] # in some of these, ../sim/proofs.py puts old bugs back

# The pure modules: what each of these is driven with stands in ../lib. The time is for sanitizers.
foreach path, deps : {
  'base/test_feed': [base_dep],
  'base/test_gate': [server_dep],
  'base/test_member': [base_dep],
  'client/test_client_grace': [client_core_dep],
  'client/test_client_lease': [client_core_dep],
  'client/test_client_login': [client_core_dep],
  'client/test_client_pages': [client_core_dep],
  'node/test_admit_meet': [node_dep],
  'node/test_admit_restart': [node_dep],
  'node/test_budget': [node_dep],
  'node/test_flow': [node_dep],
  'node/test_forward': [node_dep, server_dep],
  'node/test_leader_choice': [node_dep],
  'node/test_lines': [node_dep],
  'node/test_meet': [node_dep],
  'node/test_member_files': [data_dep],
  'node/test_node': [node_dep],
  'node/test_node_digest': [node_dep],
  'node/test_node_ensemble': [node_dep],
  'node/test_node_grace': [node_dep],
  'node/test_node_links': [node_dep],
  'node/test_node_time': [node_dep],
  'node/test_node_timing': [node_dep],
  'node/test_promises': [node_dep, server_dep],
  'node/test_readiness': [node_dep, server_dep],
  'raft/test_raft': [raft_dep],
  'raft/test_raft_duel': [raft_dep],
  'raft/test_raft_large': [raft_dep],
  'raft/test_raft_snapshot': [raft_dep],
  'run/test_conf_input': [conf_dep],
  'run/test_logins': [auth_dep, conf_dep, server_dep],
  'server/test_access': [node_dep, server_dep],
  'server/test_fair': [node_dep, server_dep],
  'server/test_key_reads': [node_dep, server_dep],
  'server/test_key_serving': [node_dep, server_dep],
  'server/test_key_watches': [node_dep, server_dep],
  'server/test_keys_served_random': [node_dep, server_dep],
  'server/test_listing': [node_dep, server_dep],
  'server/test_once': [node_dep, server_dep],
  'server/test_pages': [node_dep, server_dep, client_core_dep],
  'server/test_server': [node_dep, server_dep],
  'server/test_server_bounds': [node_dep, server_dep],
  'server/test_server_ensemble': [node_dep, server_dep],
  'server/test_server_grace': [node_dep, server_dep],
  'server/test_server_random': [node_dep, server_dep],
  'server/test_tenants': [node_dep, server_dep],
  'server/test_terminate': [node_dep, server_dep],
  'server/test_watch': [node_dep, server_dep],
  'server/test_watch_random': [node_dep, server_dep],
  'state/test_delegated': [state_dep],
  'state/test_state': [state_dep],
  'state/test_txn': [node_dep],
  'store/test_sim_disk': [store_dep],
  'store/test_founding': [data_dep],
}
  name = fs.name(path)
  exe = executable(name, path + '.c',
    dependencies: [check_dep, test_lib_dep] + deps, include_directories: root_inc, build_by_default: false)
  regression_tests += exe
  test(name, exe, protocol: 'tap', timeout: 300)
endforeach

# The history, on a real file.
foreach path : ['records/test_history', 'records/test_history_access', 'records/test_history_detail',
  'records/test_history_random',
    'records/test_history_secrets']
  name = fs.name(path)
  exe = executable(name, path + '.c', '../lib/c/history_rig.c',
    dependencies: [check_dep, test_lib_dep, history_dep, past_dep, server_dep], include_directories: root_inc,
    build_by_default: false)
  regression_tests += exe
  test(name, exe, protocol: 'tap', timeout: 300)
endforeach

# The connections between servers.
test('test_peers', executable('test_peers', 'run/test_peers.c', dependencies: [check_dep, transport_dep],
    include_directories: root_inc, build_by_default: false),
  protocol: 'tap', suite: 'threads', timeout: 300)

# The client's machine, against a server that the test plays itself.
test('test_client', executable('test_client', 'client/test_client.c',
    dependencies: [check_dep, test_lib_dep, client_core_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)
test('test_client_numbers', executable('test_client_numbers', 'client/test_client_numbers.c',
    dependencies: [check_dep, test_lib_dep, client_core_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)
test('test_client_large', executable('test_client_large', 'client/test_client_large.c',
    dependencies: [check_dep, test_lib_dep, client_core_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)
test('test_client_older', executable('test_client_older', 'client/test_client_older.c',
    dependencies: [check_dep, test_lib_dep, client_core_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)

# The client's machine and the whole server, in one thread.
test('test_client_server', executable('test_client_server', 'client/test_client_server.c',
    dependencies: [check_dep, test_lib_dep, client_core_dep, node_dep, server_dep], include_directories: root_inc,
    build_by_default: false),
  protocol: 'tap', timeout: 300)

# Keyspaces, as apply has them.
foreach path : ['state/test_keyspace', 'state/test_keyspace_random']
  name = fs.name(path)
  test(name, executable(name, path + '.c', dependencies: [check_dep, test_lib_dep, state_dep, store_dep],
      include_directories: root_inc, build_by_default: false),
    protocol: 'tap', timeout: 300)
endforeach

# The HTTP server, and the timing of a write's stages.
test('http-handlers', executable('test_handlers', 'run/test_http_handlers.c',
    dependencies: [check_dep, http_dep, transport_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)
test('http-timing', executable('test_timing', 'run/test_timing.c', '../../daemon/run/run_stages.c',
    dependencies: [check_dep, admin_dep], include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)
