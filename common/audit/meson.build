audit_verify_deps = [rt_dep, errors_dep, dependency('libcrypto')]
audit_verify_lib = static_library('pando_audit_verify', 'audit_chain.c', 'audit_files.c', 'audit_verify.c',
  include_directories: root_inc, dependencies: audit_verify_deps)
audit_verify_dep = declare_dependency(link_with: audit_verify_lib, dependencies: audit_verify_deps)
