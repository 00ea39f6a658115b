backup_thread_deps = [backup_dep, data_dep]
backup_thread_lib = static_library('pando_backup_thread', 'backup_command.c', 'backup_thread.c',
  dependencies: backup_thread_deps)
backup_thread_dep = declare_dependency(link_with: backup_thread_lib, dependencies: backup_thread_deps)
