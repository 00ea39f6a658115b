etcd_core_deps = [wire_dep, keys_dep]
etcd_core_lib = static_library('pando_etcd_core', 'etcd_contender.c',
  include_directories: root_inc, dependencies: etcd_core_deps)
etcd_core_dep = declare_dependency(link_with: etcd_core_lib, dependencies: etcd_core_deps)
