locks_lib = static_library('pando_locks', 'lock_guess.c', 'lock_queue.c', 'rc_places.c', 'shard_names.c',
  'shard_plan.c', include_directories: root_inc)
locks_dep = declare_dependency(link_with: locks_lib, include_directories: root_inc)
