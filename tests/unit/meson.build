sample_conf = declare_dependency(
  compile_args: '-DPANDO_SAMPLE_CONF="@0@"'.format(meson.project_source_root() / 'daemon/conf/pando.conf.sample'))
command_text = declare_dependency(sources: files('../../tools/pando/cli/text.c'))
run_module = declare_dependency(link_with: run_lib, dependencies: run_deps)
plan_search = declare_dependency(sources: files('plan/search.c'), dependencies: plan_dep)

# A file of tests (unit.h): what it links, its suites (tests/meson.build), and the number of its parts.
unit_tests = {
  'base/test_access_rules': [[state_dep]],
  'base/test_cipher': [[api_dep]],
  'base/test_feed': [[base_dep]],
  'base/test_gate': [[server_dep]],
  'base/test_lock_queue': [[locks_dep]],
  'base/test_member': [[base_dep]],
  'base/test_pool': [[base_dep]],
  'base/test_os': [[os_dep]],
  'base/test_runtime': [[rt_dep, errors_dep]],
  'base/test_schema': [[schema_random_dep]],
  'base/test_zxid': [[rt_dep]],
  'client/test_client': [[client_core_dep], 'quick'],
  'client/test_client_grace': [[client_core_dep]],
  'client/test_client_large': [[client_core_dep]],
  'client/test_client_lease': [[client_core_dep]],
  'client/test_client_liveness': [[client_core_dep]],
  'client/test_client_login': [[client_core_dep]],
  'client/test_client_numbers': [[client_core_dep]],
  'client/test_client_older': [[client_core_dep]],
  'client/test_client_pages': [[client_core_dep]],
  'client/test_client_server': [[client_core_dep, node_dep, server_dep]],
  'client/test_client_session': [[client_core_dep]],
  'client/test_text': [[text_dep, values_dep, command_text]],
  'node/test_admit_meet': [[node_dep]],
  'node/test_admit_restart': [[node_dep]],
  'copy/test_copy_plan': [[copy_plan_dep]],
  'job/test_job_model': [[job_world_dep]],
  'node/test_brake': [[rt_dep]],
  'node/test_budget': [[node_dep]],
  'node/test_flow': [[node_dep]],
  'node/test_pace': [[node_dep]],
  'node/test_space': [[node_dep]],
  'node/test_forward': [[node_dep, server_dep]],
  'node/test_leader_choice': [[node_dep]],
  'node/test_lines': [[node_dep]],
  'node/test_meet': [[node_dep]],
  'node/test_member_files': [[data_dep]],
  'node/test_node': [[node_dep], 'quick'],
  'node/test_node_digest': [[node_dep]],
  'node/test_node_ensemble': [[node_dep]],
  'node/test_node_grace': [[node_dep]],
  'node/test_node_links': [[node_dep]],
  'node/test_node_sessions': [[node_dep]],
  'node/test_node_time': [[node_dep]],
  'node/test_node_timing': [[node_dep]],
  'node/test_promises': [[node_dep, server_dep]],
  'node/test_readiness': [[node_dep, server_dep]],
  'plan/test_plan_members': [[plan_search], 'no_asan'],
  'plan/test_plan_restore': [[plan_search], 'no_asan'],
  'raft/test_raft': [[raft_dep], 'quick'],
  'raft/test_raft_duel': [[raft_dep]],
  'raft/test_raft_large': [[raft_dep]],
  'raft/test_raft_member': [[raft_dep]],
  'raft/test_raft_snapshot': [[raft_dep]],
  'history/test_audit': [[audit_dep]],
  'history/test_history': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_history_access': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_history_detail': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_history_random': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_history_secrets': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_history_values': [[history_rig_dep, history_dep, past_dep, server_dep]],
  'history/test_past': [[past_dep]],
  'run/test_conf': [[conf_dep, sample_conf], 'quick'],
  'run/test_conf_input': [[conf_dep]],
  'run/test_http_handlers': [[http_dep, transport_dep]],
  'run/test_logins': [[auth_dep, conf_dep, server_dep]],
  'run/test_peers': [[transport_dep], 'threads'],
  'run/test_window': [[base_dep]],
  'run/test_standing': [[admin_dep]],
  'run/test_threads': [[run_module], ['threads', 'tsan']],
  'run/test_timing': [[run_module]],
  'server/test_access': [[node_dep, server_dep]],
  'server/test_defer': [[node_dep, server_dep]],
  'server/test_fair': [[node_dep, server_dep]],
  'server/test_key_reads': [[node_dep, server_dep]],
  'server/test_key_refusals': [[node_dep, server_dep]],
  'server/test_key_serving': [[node_dep, server_dep]],
  'server/test_key_watches': [[node_dep, server_dep]],
  'server/test_keys_served_random': [[node_dep, server_dep]],
    'server/test_ended_acls': [[node_dep, server_dep], 'quick'],
  'server/test_listing': [[node_dep, server_dep]],
  'server/test_once': [[node_dep, server_dep]],
  'server/test_pages': [[node_dep, server_dep, client_core_dep]],
  'server/test_replica': [[replica_dep]],
  'server/test_server': [[node_dep, server_dep], 'quick'],
  'server/test_server_bounds': [[node_dep, server_dep]],
  'server/test_server_ensemble': [[node_dep, server_dep]],
  'server/test_server_grace': [[node_dep, server_dep]],
  'server/test_server_random': [[node_dep, server_dep]],
  'server/test_tenants': [[node_dep, server_dep]],
  'server/test_terminate': [[node_dep, server_dep]],
  'server/test_watch': [[node_dep, server_dep], 'quick'],
  'server/test_watch_random': [[node_dep, server_dep]],
  'state/test_acls': [[state_dep]],
  'state/test_delegated': [[state_dep]],
  'state/test_estimates': [[node_dep, store_dep]],
  'state/test_keyspace': [[state_dep, store_dep], 'quick'],
  'state/test_keyspace_random': [[state_dep, store_dep]],
  'state/test_state': [[state_dep]],
  'state/test_state_file': [[state_dep]],
  'state/test_txn': [[node_dep]],
  'store/test_append': [[threads_dep, store_dep], 'no_asan'],
  'store/test_copy': [[schema_random_dep, store_dep], 'no_asan'],
  'store/test_db': [[schema_random_dep, store_dep], 'no_asan'],
  'store/test_db_power': [[schema_random_dep, store_dep], 'no_asan'],
  'store/test_db_rot': [[schema_random_dep, store_dep], 'long', sweep_parts],
  'store/test_db_space': [[schema_random_dep, store_dep], 'no_asan'],
  'store/test_fold': [[store_dep]],
  'store/test_founding': [[data_dep]],
  'store/test_log': [[threads_dep, store_dep], 'no_asan'],
  'store/test_log_blocks': [[threads_dep, store_dep], 'no_asan'],
  'store/test_log_crash': [[threads_dep, store_dep], 'no_asan', sweep_parts],
  'store/test_log_mend': [[threads_dep, store_dep], 'no_asan'],
  'store/test_log_read': [[threads_dep, store_dep], 'no_asan'],
  'store/test_sim_disk': [[store_dep]],
  'store/test_start': [[data_dep], ['no_asan', 'slow']],
  'store/test_workers': [[data_dep], 'no_asan'],
}

regression_tests = [] # in some of these, ../sim/proofs.py puts old bugs back
foreach path, row : unit_tests
  name = fs.name(path)
  exe = executable(name, path + '.c', dependencies: row[0] + [unit_dep, test_lib_dep], include_directories: root_inc,
    build_by_default: false)
  regression_tests += exe
  parts = row.get(2, 1)
  foreach part : range(1, parts + 1)
    test(parts > 1 ? f'@name@-@part@' : name, exe, env: {'PANDO_PART': f'@part@/@parts@'}, protocol: 'tap',
      suite: row.get(1, []), timeout: 600)
  endforeach
  if name in ['test_plan_members', 'test_plan_restore']
    test(name + '-long', exe, env: {'CK_RUN_CASE': 'release'}, protocol: 'tap', suite: 'long', timeout: 7200)
  endif
  # Every single bit of a directory flipped, where the ordinary run takes some.
  if name in ['test_log', 'test_start']
    foreach part : range(1, sweep_parts + 1)
      test(f'@name@-long-@part@', exe, protocol: 'tap', suite: 'long', timeout: 7200,
        env: {'PANDO_BITS': '1', 'PANDO_PART': f'@part@/@sweep_parts@', 'CK_RUN_CASE': 'rot'})
    endforeach
  endif
endforeach
