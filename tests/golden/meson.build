# What a program writes, compared with what stands beside the test.

# Scenarios of the replicated state. To accept what has changed: golden_state --rewrite FILE...
golden_state_exe = executable('golden_state', 'golden_state.c', 'golden.c',
  dependencies: [test_lib_dep, state_dep], include_directories: root_inc, build_by_default: false)
foreach name : [
  'acl', 'create', 'delete', 'entries', 'feed', 'members', 'multi', 'once', 'quota', 'raise', 'sequence', 'session',
  'set', 'special_nodes', 'stat', 'ttl',
]
  test('golden state ' + name, golden_state_exe, args: files('state' / name + '.txt'), suite: 'quick', timeout: 60)
endforeach

# Scenarios of ensembles, likewise.
golden_raft_exe = executable('golden_raft', 'golden_raft.c', 'golden.c',
  dependencies: [test_lib_dep, raft_dep], include_directories: root_inc, build_by_default: false)
foreach name : [
  'alone_in_its_configuration', 'back_tracking', 'broken_connection', 'check_quorum', 'contact',
  'crash_of_the_leader', 'elections', 'follower_logs', 'handing_over', 'last_term', 'members', 'mending', 'old_copy',
  'fast_commit', 'fast_commit_refused', 'fast_path_under_repair', 'fast_reads',
  'giving_way', 'old_term', 'old_term_committed',
  'outside_of_its_configuration', 'partitioned_server', 'reads', 'reads_of_an_earlier_life', 'slow_disks',
  'resync_is_durable', 'rotten_log', 'slow_follower', 'spoilt_state',
  'state_over_entries', 'strange_messages', 'stuck_disk', 'unsynced_vote', 'votes', 'windows',
]
  test('golden raft ' + name, golden_raft_exe, args: files('raft' / name + '.txt'), suite: 'quick', timeout: 60)
endforeach

# Sessions, logins and refusals at one server, likewise.
golden_shard_exe = executable('golden_shard', 'golden_shard.c', 'golden.c',
  dependencies: [test_lib_dep, replica_dep], include_directories: root_inc, build_by_default: false)
foreach name : ['accounts', 'handshakes', 'logins', 'no_leader', 'refusals']
  test('golden shard ' + name, golden_shard_exe, args: files('shard' / name + '.txt'), suite: 'quick', timeout: 60)
endforeach

# Four-letter commands and metrics, likewise.
golden_admin_exe = executable('golden_admin', 'golden_admin.c', 'golden.c',
  dependencies: [check_dep, test_lib_dep, admin_dep], include_directories: root_inc, build_by_default: false)
foreach name : ['commands', 'metrics', 'unavailable']
  test('golden admin ' + name, golden_admin_exe, args: files('admin' / name + '.txt'), suite: 'quick', timeout: 60)
endforeach

# The supervisors of a job, likewise.
golden_job_exe = executable('golden_job', 'golden_job.c', 'golden.c',
  dependencies: job_world_dep, include_directories: root_inc, build_by_default: false)
foreach name : ['daemons', 'items', 'orphans', 'signals', 'stopping', 'suspension']
  test('golden job ' + name, golden_job_exe, args: files('job' / name + '.txt'), suite: 'quick', timeout: 60)
endforeach
