server_sources = files(
  'srv_conn.c', 'srv_dirty.c', 'srv_contact.c', 'srv_feed.c', 'srv_handshake.c', 'srv_list.c',
  'admit/srv_memory.c', 'srv_read.c',
  'srv_reconfig.c', 'srv_renew.c', 'srv_reply.c', 'srv_request.c', 'srv_sync.c', 'srv_write.c',
  'srv_access.c', 'srv_accounts.c', 'srv_copies.c', 'srv_visibility.c', 'keys/srv_keys_past.c', 'srv_audit.c',
  'srv_auth.c', 'srv_backup.c', 'srv_watch.c', 'srv_watchers.c', 'srv_withheld.c', 'srv_word.c',
  'srv_command.c', 'srv_defer.c', 'srv_grace.c', 'srv_latency.c', 'srv_output.c', 'srv_page.c',
  'srv_past_policy.c',
  'srv_callers.c', 'srv_internal.c', 'srv_message.c', 'srv_multi_read.c',
  'admit/srv_fair.c', 'admit/srv_full.c', 'admit/srv_window.c', 'admit/srv_limits.c', 'admit/srv_tenants.c',
  'srv_carrier.c', 'keys/srv_spans.c', 'keys/srv_keys.c', 'keys/srv_keys_leases.c', 'keys/srv_keys_notice.c',
  'keys/srv_keys_access.c', 'keys/srv_keys_client.c', 'keys/srv_keys_reply.c',
  'keys/srv_keys_read.c', 'keys/srv_keys_renew.c', 'keys/srv_keys_scan.c', 'keys/srv_keys_watch.c',
  'history/srv_history.c', 'history/srv_history_access.c', 'history/srv_history_parts.c', 'history/srv_history_live.c',
)
server_lib = static_library('pando_server', server_sources,
  include_directories: root_inc, dependencies: [base_dep, wire_dep, disk_dep, keys_dep, errors_dep])
server_dep = declare_dependency(link_with: [server_lib, recent_lib, state_lib],
  dependencies: [base_dep, wire_dep, disk_dep, keys_dep, errors_dep])
