consul_deps = [port_dep]
consul_lib = static_library('pando_consul',
  'consul.c', 'consul_call.c', 'consul_kv.c', 'consul_ops.c', 'consul_parse.c', 'consul_session.c', 'consul_txn.c',
  'consul_watch.c',
  include_directories: root_inc, dependencies: consul_deps)
consul_dep = declare_dependency(link_with: consul_lib, dependencies: consul_deps)
