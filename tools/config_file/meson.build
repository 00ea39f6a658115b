# Readers of the files that `pando config import` takes. Whoever links them also brings pando/text.c.
config_file_deps = [settings_dep, text_dep, jansson_dep, dependency('yaml-0.1')]
config_file_lib = static_library('pando_config_file', 'config_file.c', 'config_json.c', 'config_lines.c',
  'config_spring.c', 'config_yaml.c',
  include_directories: root_inc, dependencies: config_file_deps)
config_file_dep = declare_dependency(link_with: config_file_lib, dependencies: config_file_deps)
