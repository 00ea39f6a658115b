tls_deps = [base_dep, errors_dep, os_dep, secret_dep, pki_dep]
tls_lib = static_library('pando_tls',
  'tls_context.c', 'tls_established.c', 'tls_handshake.c', 'tls_handshaker.c',
  'tls_identity.c', 'tls_load.c', 'tls_psk.c', 'tls_revocation.c',
  include_directories: root_inc, dependencies: tls_deps)
tls_dep = declare_dependency(link_with: tls_lib, dependencies: tls_deps)
