run_deps = [admin_dep, conf_dep, node_dep, os_dep, server_dep, store_dep, transport_dep, threads_dep, auth_dep]
run_lib = static_library('pando_run',
  '../offline/offline_aside.c',
  'run_auth.c',
  '../offline/offline_check.c',
  '../data/data_copy.c', 'run_core.c',
  '../data/data_folder.c',
  '../server/srv_gate.c',
  'run_helper.c',
  'run_io.c',
  '../data/data_load.c',
  '../data/data_log.c',
  'run_peers.c',
  '../data/data_start.c',
  '../data/data_store.c',
  'run_words.c',
  include_directories: root_inc, dependencies: run_deps)

# The systemd unit and the sample configuration, with the paths of this installation in them.
prefix = get_option('prefix')
configure_file(input: 'pandod.service.in', output: 'pandod.service',
  configuration: {
    'sbindir': prefix / get_option('sbindir'),
    'sysconfdir': prefix / get_option('sysconfdir'),
  },
  install: true, install_dir: prefix / 'lib' / 'systemd' / 'system')
