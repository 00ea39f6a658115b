archive_lib = static_library('pando_archive',
  'archive.c', 'archive_files.c', 'archive_peers.c', 'archive_read.c', 'archive_sketch.c', 'archive_tap.c',
  dependencies: data_dep)
archive_dep = declare_dependency(link_with: archive_lib, dependencies: data_dep)
archive_thread_lib = static_library('pando_archive_thread', 'archive_thread.c', dependencies: archive_dep)
archive_thread_dep = declare_dependency(link_with: archive_thread_lib, dependencies: archive_dep)
