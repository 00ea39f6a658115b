audit_deps = [audit_verify_dep, auth_dep, settings_dep, os_dep, state_dep]
audit_lib = static_library('pando_audit',
  'audit_aggregate.c', 'audit_entry.c', 'audit_format.c', 'audit_queue.c', 'audit_writer.c',
  include_directories: root_inc, dependencies: audit_deps)
audit_dep = declare_dependency(link_with: audit_lib, dependencies: audit_deps)

audit_thread_deps = [audit_dep, backup_dep, data_dep]
audit_thread_lib = static_library('pando_audit_thread', 'audit_thread.c', dependencies: audit_thread_deps)
audit_thread_dep = declare_dependency(link_with: audit_thread_lib, dependencies: audit_thread_deps)
