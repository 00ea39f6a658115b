run_deps = [archive_thread_dep, audit_thread_dep, auth_thread_dep, backup_thread_dep, history_thread_dep, monitor_dep,
  api_dep, etcd_dep, consul_dep, page_dep, data_dep, offline_dep, replica_dep, transport_dep, threads_dep]
run_lib = static_library('pando_run',
  'run_core.c', 'run_disk.c', 'run_dynamic.c', 'run_early.c',
  'run_helper.c', 'run_inspect.c', 'run_io.c', 'run_keyspaces.c', 'run_memory.c',
  'run_names.c', 'run_peers.c', 'run_ports.c', 'run_recent.c', 'run_relay.c', 'run_tls.c', 'run_words.c',
  'run_consul.c', 'run_etcd.c', 'run_members.c', 'run_http.c', 'run_secrets.c', 'run_stages.c',
  'run_loopback.c', 'run_notify.c', 'run_sandbox.c', 'run_unit.c',
  include_directories: root_inc, dependencies: run_deps)
