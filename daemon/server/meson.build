server_sources = files(
  'srv_conn.c', 'srv_contact.c', 'srv_feed.c', 'srv_handshake.c', 'srv_list.c', 'srv_memory.c', 'srv_read.c',
  'srv_reconfig.c', 'srv_renew.c', 'srv_reply.c', 'srv_request.c', 'srv_ring.c', 'srv_sync.c',
  'srv_access.c', 'srv_audit.c',
  'srv_auth.c', 'srv_backup.c', 'srv_gate.c', 'srv_throttle.c', 'srv_watch.c',
  'srv_grace.c', 'srv_latency.c', 'srv_page.c',
  'srv_internal.c', 'srv_multi_read.c',
  'srv_fair.c', 'srv_window.c', 'srv_limits.c', 'srv_tenants.c',
  'srv_carrier.c', 'srv_key_history.c', 'srv_spans.c', 'srv_keys.c', 'srv_keys_leases.c', 'srv_keys_notice.c',
  'srv_keys_read.c', 'srv_keys_scan.c', 'srv_keys_watch.c',
  'srv_history.c', 'srv_history_access.c', 'srv_history_keys.c', 'srv_history_live.c',
)
server_lib = static_library('pando_server', server_sources,
  include_directories: root_inc, dependencies: [base_dep, wire_dep, disk_dep, keys_dep, errors_dep])
server_dep = declare_dependency(link_with: [server_lib, state_lib],
  dependencies: [base_dep, wire_dep, disk_dep, keys_dep, errors_dep])
