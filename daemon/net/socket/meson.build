socket_lib = static_library('pando_socket', 'receive_buffer.c',
  include_directories: root_inc, dependencies: [base_dep, os_dep])
socket_dep = declare_dependency(link_with: socket_lib, dependencies: [base_dep, os_dep])
