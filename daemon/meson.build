subdir('base')
subdir('raft')
subdir('state')
subdir('server')
subdir('node')
subdir('os')
subdir('conf')
subdir('auth')
subdir('store')
subdir('transport')
subdir('data')
subdir('offline')
subdir('admin')
subdir('http')
subdir('run')

pandod_exe = executable('pandod', 'run/run_main.c',
  include_directories: root_inc,
  link_with: run_lib, dependencies: run_deps, install: true, install_dir: get_option('sbindir'))
