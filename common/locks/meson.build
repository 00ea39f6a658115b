locks_lib = static_library('pando_locks', 'lock_guess.c', 'lock_queue.c', 'rc_places.c', include_directories: root_inc)
locks_dep = declare_dependency(link_with: locks_lib, include_directories: root_inc)
