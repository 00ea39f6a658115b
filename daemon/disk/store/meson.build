sqlite_dep = dependency('sqlite3', version: '>=3.37') # STRICT tables
store_lib = static_library('pando_store',
  'store_file_posix.c',
  'db/store_copy.c', 'db/store_db.c', 'db/store_db_dump.c', 'db/store_db_flow.c', 'db/store_db_load.c',
  'db/store_db_rows.c', 'db/store_db_sums.c', 'db/store_db_vfs.c', 'db/store_db_write.c', 'db/store_fold.c',
  'db/store_convert.c', 'db/store_db_repack.c', 'db/store_db_stage.c', 'db/store_pile.c', 'db/store_take.c',
  'db/store_db_wal.c',
  'log/store_append.c', 'log/store_log.c', 'log/store_log_batch.c', 'log/store_log_mend.c', 'log/store_log_read.c',
  'log/store_log_discard.c', 'log/store_log_recover.c', 'log/store_log_segment.c', 'log/store_log_spare.c',
  include_directories: root_inc,
  dependencies: [base_dep, disk_dep, errors_dep, files_dep, os_dep, sqlite_dep, values_dep])
store_dep = declare_dependency(link_with: store_lib,
  dependencies: [base_dep, disk_dep, errors_dep, files_dep, os_dep, sqlite_dep, values_dep])
