# A test compiles these again with allocations that fail.
secrets_sources = files('cipher.c', 'cipher_error.c', 'cipher_text.c', 'keyring.c', 'spring_cipher.c', 'wiped_text.c')
secrets_lib = static_library('pando_secrets', secrets_sources, include_directories: root_inc, dependencies: pki_dep)
secrets_dep = declare_dependency(link_with: secrets_lib, include_directories: root_inc, dependencies: pki_dep)
