text_lib = static_library('pando_text', 'ip.c', 'key_path.c', 'path.c', 'properties.c',
  include_directories: root_inc, dependencies: [rt_dep, errors_dep])
text_dep = declare_dependency(link_with: text_lib, dependencies: [rt_dep, errors_dep])

if not with_programs
  subdir_done()
endif
# Apart from the rest, which the pure modules link.
values_deps = [text_dep, dependency('libcrypto')]
values_lib = static_library('pando_values', 'base64.c', 'duration.c', 'json_indent.c', 'key_spelling.c',
  dependencies: values_deps)
values_dep = declare_dependency(link_with: values_lib, dependencies: values_deps)
