base_lib = static_library('pando_base', 'digest_names.c', 'feed.c', 'histogram.c', 'history_query.c', 'member.c',
  'pool.c', 'pool_evict.c', 'srv_gate.c', 'window.c',
  implicit_include_directories: false, # or limits.h would hide the system's
  include_directories: root_inc, dependencies: [rt_dep, errors_dep, text_dep],
  override_options: hot_code)
base_dep = declare_dependency(link_with: base_lib, dependencies: [rt_dep, errors_dep, text_dep])
