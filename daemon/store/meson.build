sqlite_dep = dependency('sqlite3', version: '>=3.37') # STRICT tables
store_lib = static_library('pando_store',
  'log/store_append.c',
  'store_copy.c', 'store_db.c', 'store_db_dump.c', 'store_db_flow.c', 'store_db_load.c', 'store_db_rows.c',
  'store_db_sums.c', 'store_db_vfs.c', 'store_db_write.c', 'store_file_posix.c', 'store_fold.c', 'log/store_log.c',
  'log/store_log_batch.c', 'log/store_log_mend.c', 'log/store_log_read.c', 'log/store_log_recover.c', 'log/store_log_segment.c',
  'log/store_log_spare.c', 'store_pile.c', 'store_take.c',
  include_directories: root_inc, dependencies: [base_dep, disk_dep, errors_dep, rt_dep, sqlite_dep])
store_dep = declare_dependency(link_with: store_lib,
  dependencies: [base_dep, disk_dep, errors_dep, rt_dep, sqlite_dep])
