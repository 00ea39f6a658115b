# Helpers that the C tests share, compiled once. A test pulls in only those that it uses, and names the modules
# that they call among its own dependencies.
test_lib_headers = []
foreach dep : [check_dep, client_core_dep, node_dep, server_dep, store_dep]
  test_lib_headers += dep.partial_dependency(compile_args: true, includes: true, sources: true)
endforeach
test_lib = static_library('test_lib',
  'c/client_peer.c', 'c/db_model.c', 'c/inproc.c', 'c/inproc_disk.c', 'c/inproc_ensemble.c', 'c/keys_client.c',
  'c/log_history.c', 'c/make.c',
  'c/keyspace_rig.c',
  'c/one_node.c', 'c/raft_world.c', 'c/safety.c', 'c/sim_disk.c', 'c/sim_vfs.c', 'c/state_model.c', 'c/zk_client.c',
  dependencies: test_lib_headers, include_directories: root_inc, build_by_default: false,
  override_options: hot_code)
test_lib_dep = declare_dependency(link_with: [test_lib, replica_lib])

# Check, and the main function of tests/unit/unit.h.
unit_dep = declare_dependency(dependencies: check_dep, link_with: static_library('unit', '../unit/unit_main.c',
  dependencies: check_dep, include_directories: root_inc, build_by_default: false))

job_world_dep = declare_dependency(dependencies: job_core_dep, link_with: static_library('job_world', 'c/job_world.c',
  dependencies: job_core_dep, include_directories: root_inc, build_by_default: false))

# Apart from test_lib, where keyspace_rig.c has the same names.
history_rig_dep = declare_dependency(link_whole: static_library('history_rig', 'c/history_rig.c',
  dependencies: [test_lib_headers, history_dep], include_directories: root_inc, build_by_default: false))
