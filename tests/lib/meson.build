# Helpers that the C tests share, compiled once. A test pulls in only those that it uses, and names the modules
# that they call among its own dependencies.
test_lib_headers = []
foreach dep : [check_dep, client_core_dep, node_dep, server_dep, store_dep]
  test_lib_headers += dep.partial_dependency(compile_args: true, includes: true, sources: true)
endforeach
test_lib = static_library('test_lib',
  'client_peer.c', 'db_model.c', 'inproc.c', 'inproc_disk.c', 'inproc_ensemble.c', 'keys_client.c',
  'log_history.c', 'make.c',
  'keyspace_rig.c',
  'one_node.c', 'raft_world.c', 'safety.c', 'sim_disk.c', 'sim_vfs.c', 'state_model.c', 'zk_client.c',
  dependencies: test_lib_headers, include_directories: root_inc, build_by_default: false)
test_lib_dep = declare_dependency(link_with: test_lib)
