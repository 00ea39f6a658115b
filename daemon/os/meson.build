os_lib = static_library('pando_os', 'os_clock.c', 'os_heap.c', 'os_mail.c', 'os_say.c',
  include_directories: root_inc, dependencies: [rt_dep, threads_dep])
os_dep = declare_dependency(link_with: os_lib, dependencies: [rt_dep, threads_dep])
