crypto_dep = dependency('libcrypto')

auth_lib = static_library('pando_auth', 'auth.c', 'auth_digest.c',
  include_directories: root_inc, dependencies: [rt_dep, errors_dep, crypto_dep])
auth_dep = declare_dependency(link_with: auth_lib, dependencies: [rt_dep, errors_dep, crypto_dep])
