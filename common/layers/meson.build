# A test compiles these again with allocations that fail.
layers_sources = files('cipher.c', 'cipher_error.c', 'cipher_text.c', 'keyring.c', 'settings_render.c',
  'settings_text.c', 'spring_cipher.c', 'wiped_text.c')
layers_lib = static_library('pando_layers', layers_sources, include_directories: root_inc, dependencies: pki_dep)
layers_dep = declare_dependency(link_with: layers_lib, include_directories: root_inc, dependencies: pki_dep)
