dialect_deps = [wire_dep, keys_dep]
dialect_lib = static_library('pando_dialect', 'consul_query.c', 'etcd_contender.c',
  include_directories: root_inc, dependencies: dialect_deps)
dialect_dep = declare_dependency(link_with: dialect_lib, dependencies: dialect_deps)
