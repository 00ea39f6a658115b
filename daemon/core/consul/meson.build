consul_core_deps = [wire_dep, keys_dep]
consul_core_lib = static_library('pando_consul_core', 'consul_query.c',
  include_directories: root_inc, dependencies: consul_core_deps)
consul_core_dep = declare_dependency(link_with: consul_core_lib, dependencies: consul_core_deps)
