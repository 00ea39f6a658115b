# What the pando command needs too.
audit_verify_deps = [rt_dep, errors_dep, crypto_dep]
audit_verify_lib = static_library('pando_audit_verify', 'audit_chain.c', 'audit_files.c', 'audit_verify.c',
  include_directories: root_inc, dependencies: audit_verify_deps)
audit_verify_dep = declare_dependency(link_with: audit_verify_lib, dependencies: audit_verify_deps)

audit_deps = [audit_verify_dep, auth_dep, os_dep, state_dep]
audit_lib = static_library('pando_audit',
  'audit_aggregate.c', 'audit_entry.c', 'audit_format.c', 'audit_queue.c', 'audit_writer.c',
  include_directories: root_inc, dependencies: audit_deps)
audit_dep = declare_dependency(link_with: audit_lib, dependencies: audit_deps)
