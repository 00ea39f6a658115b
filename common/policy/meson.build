access_sources = files('access.c', 'caller.c')
policy_lib = static_library('pando_policy', 'policy.c', 'policy_limits.c', 'policy_parse.c', 'policy_warn.c',
  'policy_change.c', 'policy_draft.c', 'policy_ranges.c', 'accounts.c', access_sources,
  include_directories: root_inc, dependencies: [text_dep, disk_dep, wire_dep])
policy_dep = declare_dependency(link_with: policy_lib, dependencies: [text_dep, disk_dep, wire_dep])
