raft_lib = static_library('pando_raft',
  'raft.c', 'raft_elect.c', 'raft_fast.c', 'raft_follow.c', 'raft_lead.c', 'raft_log.c', 'raft_members.c',
  'raft_contact.c', 'raft_read.c', 'raft_send.c', 'raft_snapshot_receive.c', 'raft_snapshot_send.c', 'raft_timing.c',
  include_directories: root_inc, dependencies: [base_dep, disk_dep, peer_dep],
  override_options: hot_code)
raft_dep = declare_dependency(link_with: raft_lib, dependencies: [base_dep, disk_dep, peer_dep])
