# tr: clients; pr: the other servers.
transport_lib = static_library('pando_transport', 'tr.c', 'tr_bind.c', 'pr.c', 'pr_conn.c', 'pr_dial.c', 'pr_name.c',
  'pr_queue.c', 'pr_tls.c',
  include_directories: root_inc, dependencies: [base_dep, errors_dep, event_dep, socket_dep, threads_dep, tls_dep])
transport_dep = declare_dependency(link_with: transport_lib,
  dependencies: [server_dep, event_dep, socket_dep, threads_dep, tls_dep])
