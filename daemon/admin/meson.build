admin_deps = [conf_dep, node_dep, os_dep, server_dep]
admin_lib = static_library('pando_admin', 'admin_metrics.c', 'admin_standing.c', 'admin_words.c',
  include_directories: root_inc, dependencies: admin_deps)
admin_dep = declare_dependency(link_with: admin_lib, dependencies: admin_deps)
