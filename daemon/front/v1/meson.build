api_deps = [port_dep, keys_dep, os_dep, settings_dep, locks_dep, write_guard_dep, dependency('libcrypto')]
api_lib = static_library('pando_api',
  'api.c', 'api_acquisition.c', 'api_handshake.c',
  'api_answer.c', 'api_body.c', 'api_call.c', 'api_events.c', 'api_line.c', 'api_lock.c',
  'api_memory.c', 'api_params.c', 'api_parse.c', 'api_read.c', 'api_session.c', 'api_stream.c', 'api_txn.c',
  'api_wait.c', 'api_terminate.c', 'api_keyspaces.c', 'api_use.c', 'api_guard.c', 'api_line_show.c',
  'api_lease.c', 'api_locks.c', 'api_walk.c', 'api_write.c', 'api_config.c',
  'api_config_json.c', 'api_decrypt.c',
  'api_history.c', 'api_history_call.c', 'api_history_json.c', 'api_history_locks.c', 'api_history_diff.c',
  'api_history_commands.c', 'api_history_extent.c', 'api_history_pair.c',
  'api_history_restore.c',
  'api_history_stream.c',
  include_directories: root_inc, dependencies: api_deps)
api_dep = declare_dependency(link_with: api_lib, dependencies: api_deps)
