channel_lib = static_library('pando_channel', 'channel.c',
  include_directories: root_inc, dependencies: [server_dep, threads_dep])
channel_dep = declare_dependency(link_with: channel_lib, dependencies: [server_dep, threads_dep])
