write_guard_lib = static_library('pando_write_guard', 'write_guard.c', dependencies: lock_guard_dep)
write_guard_dep = declare_dependency(link_with: write_guard_lib, dependencies: lock_guard_dep)
