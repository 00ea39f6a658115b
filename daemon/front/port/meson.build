port_deps = [channel_dep, http_dep, keys_dep, etcd_core_dep, consul_core_dep]
port_lib = static_library('pando_port', 'port_body.c', 'port_conn.c', 'port_keys.c', 'port_wait.c', 'port_log.c',
  include_directories: root_inc, dependencies: port_deps)
port_dep = declare_dependency(link_with: port_lib, dependencies: port_deps)
