# A fuzz target NAME is fuzz_NAME.c with LLVMFuzzerTestOneInput, a line here that says what it links, and
# files in corpus/NAME, which the normal tests replay. With -Dfuzz=true (clang) there is fuzz_NAME to run:
#   build/tests/fuzz/fuzz_NAME -max_total_time=60 NEW_CORPUS tests/fuzz/corpus/NAME
fuzz_tree = files('small_tree.c')
fuzz_targets = {
  'requests': [fuzz_tree, [schema_random_dep, state_dep]],
  'keyspace': [[], [state_dep, store_dep]],
  'records': [[], [schema_random_dep]],
  'connection': [[], [node_dep, server_dep]],
  'text': [fuzz_tree, [conf_dep, state_dep]],
  'policy': [[], [policy_dep]],
  'accounts': [[], [policy_dep]],
  'api': [fuzz_tree, [api_dep, state_dep]],
  'client': [[], [client_core_dep]],
  'tls_files': [[], [client_tls_dep]],
  'log': [[], [store_dep]],
  'raft': [[], [raft_dep]],
  'ensemble': [[], [raft_dep]],
  'node': [[], [node_dep]],
  'http': [[], [http_dep]],
  'hello': [[], [node_dep]],
  'history': [[], [past_dep]],
  'archive': [[], [archive_dep]],
  'audit': [[], [audit_dep]],
  'history_queries': [files('../lib/c/history_rig.c'), [history_dep, server_dep]],
  'history_delta': [[], [history_dep]],
  'history_record': [[], [history_dep, schema_random_dep]],
  'backup': [[], [backup_dep]],
  'tls': [[], [tls_dep]],
  'config_file': [files('../../tools/pando/cli/text.c'), [config_file_dep]],
  'cipher': [[], [settings_dep, rt_dep]],
  'consul': [[], [consul_dep, state_dep]],
  'jaas': [[], [auth_dep]],
  'service': [[], [services_dep, jansson_dep, rt_dep]],
  'principal': [[], [auth_dep]],
  'zookeeper': [[], [zookeeper_data_dep]],
}
if with_etcd
  fuzz_targets += {'etcd': [[], [etcd_dep]], 'http2': [[], [etcd_dep]]}
endif

# Programs that only start up with libFuzzer's hooks in them need what those hooks call.
fuzz_plain_args = get_option('fuzz') ? ['-fsanitize=fuzzer-no-link'] : []
foreach name, of : fuzz_targets
  source = [files('fuzz_' + name + '.c'), of[0]]
  deps = [test_lib_dep] + of[1]
  replay = executable('replay_' + name, source, 'replay.c', dependencies: deps, link_args: fuzz_plain_args,
    build_by_default: false)
  test('replay fuzz corpus ' + name, replay, args: [meson.current_source_dir() / 'corpus' / name])
  if get_option('fuzz')
    executable('fuzz_' + name, source, dependencies: deps, link_args: ['-fsanitize=fuzzer'])
  endif
endforeach

# Writes a first corpus of records; run it by hand into corpus/records. seeds.py does so for the others.
executable('seed_records', 'seed_records.c', dependencies: schema_random_dep, link_args: fuzz_plain_args,
  build_by_default: false)
