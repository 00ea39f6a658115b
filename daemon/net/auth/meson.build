crypto_dep = dependency('libcrypto')

auth_deps = [rt_dep, errors_dep, secret_dep, credentials_dep] + (with_sasl ? [cyrus_dep] + kerberos_deps : [])
auth_lib = static_library('pando_auth', 'auth.c', 'auth_digest.c', 'auth_jaas.c', 'auth_principal.c', 'srv_throttle.c',
  'auth_account.c', 'auth_guesses.c', with_sasl ? ['auth_kerberos.c', 'auth_sasl.c'] : ['auth_sasl_none.c'],
  include_directories: root_inc, dependencies: auth_deps)
auth_dep = declare_dependency(link_with: auth_lib, dependencies: auth_deps)

auth_thread_deps = [auth_dep, conf_dep, os_dep, server_dep]
auth_thread_lib = static_library('pando_auth_thread', 'auth_thread.c', 'auth_queue.c', dependencies: auth_thread_deps)
auth_thread_dep = declare_dependency(link_with: auth_thread_lib, dependencies: auth_thread_deps)
