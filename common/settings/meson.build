# A test compiles these again with allocations that fail.
settings_sources = files('name_list.c', 'settings_acl.c', 'settings_record.c', 'settings_render.c', 'settings_text.c',
  'settings_view.c', 'spring_keys.c', 'spring_root.c', 'spring_scalar.c', 'spring_search.c')
settings_lib = static_library('pando_settings', settings_sources, include_directories: root_inc,
  dependencies: secrets_dep)
settings_dep = declare_dependency(link_with: settings_lib, include_directories: root_inc, dependencies: secrets_dep)
