data_deps = [backup_frame_dep, conf_dep, node_dep, os_dep, server_dep, store_dep]
data_lib = static_library('pando_data',
  'data.c', 'data_backup.c', 'data_bootstrap.c', 'data_compact.c',
  'data_copy.c', 'data_core.c', 'data_folder.c', 'data_load.c', 'data_log.c', 'data_memory.c', 'data_members.c',
  'data_space.c', 'data_start.c', 'data_store.c', 'data_tap.c',
  include_directories: root_inc, dependencies: data_deps)
data_dep = declare_dependency(link_with: data_lib, dependencies: data_deps)
