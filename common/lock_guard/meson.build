lock_guard_lib = static_library('pando_lock_guard', 'lock_tally.c', 'node_use.c', dependencies: past_dep)
lock_guard_dep = declare_dependency(link_with: lock_guard_lib, dependencies: past_dep)
