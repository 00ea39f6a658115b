pki_deps = [dependency('libssl', version: '>=3.0'), dependency('libcrypto')]
pki_lib = static_library('pando_pki',
  'file_task.c', 'tls_bundle.c', 'tls_error.c', 'tls_files.c', 'tls_key_pair.c', 'tls_pkcs12.c', 'tls_revoked_key.c',
  'tls_stream.c', 'tls_trust.c',
  include_directories: root_inc, dependencies: pki_deps)
pki_dep = declare_dependency(link_with: pki_lib, include_directories: root_inc, dependencies: pki_deps)

if not with_programs
  subdir_done()
endif
# For programs only: it changes a setting of the whole process, and aborts when memory runs out.
secret_lib = static_library('pando_secret', 'secret.c', dependencies: [rt_dep, errors_dep])
secret_dep = declare_dependency(link_with: secret_lib, dependencies: [rt_dep, errors_dep])
