node_lib = static_library('pando_node',
  'node.c', 'members/node_admit.c', 'members/node_claims.c', 'members/node_hello.c',
  'node_clock.c', 'node_digest.c', 'node_flow.c', 'node_pace.c', 'node_forward.c', 'members/node_meet.c',
  'members/node_files.c', 'members/node_lines.c', 'node_links.c', 'members/node_list.c', 'members/node_members.c',
  'node_fitness.c', 'node_renewals.c', 'node_space.c',
  'node_budget.c', 'node_memory.c', 'node_readiness.c', 'node_room.c', 'node_sessions.c',
  'node_grace.c', 'node_leases.c', 'node_probe.c', 'node_quiet.c', 'node_transfer.c', 'node_time.c',
  'node_timeouts.c', 'node_entry.c', 'node_ttl.c',
  include_directories: root_inc, dependencies: [raft_dep, state_dep])
node_dep = declare_dependency(link_with: node_lib, dependencies: [raft_dep, state_dep])
