history_deps = [base_dep, state_dep, sqlite_dep, dependency('libzstd', version: '>=1.4')]
history_lib = static_library('pando_history',
  'history.c', 'history_block.c', 'history_changes.c', 'history_file.c', 'history_index.c', 'history_nodes.c',
  'history_prune.c', 'history_queue.c', 'history_scan.c', 'history_serve.c', 'history_status.c',
  'history_fold.c', 'history_subtrees.c', 'history_thin.c', 'history_time.c', 'history_tombstones.c',
  'history_access.c', 'history_purge.c', 'history_record.c', 'history_overlay.c',
  'history_blobs.c', 'history_delta.c', 'history_values.c', 'history_locks.c',
  include_directories: root_inc, dependencies: history_deps)
history_dep = declare_dependency(link_with: history_lib, dependencies: history_deps)

history_thread_deps = [history_dep, auth_dep, data_dep]
history_thread_lib = static_library('pando_history_thread', 'history_thread.c', dependencies: history_thread_deps)
history_thread_dep = declare_dependency(link_with: history_thread_lib, dependencies: history_thread_deps)
