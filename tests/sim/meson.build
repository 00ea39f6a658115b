# Whole servers and their clients.
sim_recipes_lib = static_library('sim_recipes',
  '../../libclient/loop/lp_servers.c', '../../libclient/sync/sy.c', '../../libclient/sync/sy_calls.c',
  '../../libclient/sync/sy_listen.c', '../../libclient/sync/sy_post.c', '../../libclient/sync/sy_text.c',
  '../../libclient/sync/sy_guard.c', '../../libclient/sync/sy_log.c', recipes_simulated_sources,
  include_directories: [root_inc, client_inc, recipes_inc],
  dependencies: [client_core_dep, crypto_dep, settings_dep, locks_dep, services_dep, threads_dep],
  build_by_default: false)
sim_commit_h = vcs_tag(input: 'sim_commit.h.in', output: 'sim_commit.h', replace_string: '@COMMIT@',
  command: ['git', 'describe', '--always', '--dirty', '--abbrev=12'], fallback: meson.project_version())
# For sim_leaks.c. A sanitizer has its own check, and static libraries would add the blocks that they keep for good.
sim_wraps = []
if get_option('b_sanitize') == 'none' and not get_option('fuzz') and not get_option('prefer_static')
  foreach name : ['malloc', 'calloc', 'realloc', 'aligned_alloc', 'strdup', 'strndup', 'asprintf', '__asprintf_chk',
      'open_memstream', 'free']
    sim_wraps += '-Wl,--wrap=' + name
  endforeach
endif
sim_leaks_lib = static_library('sim_leaks', 'sim_leaks.c', c_args: sim_wraps != [] ? ['-DSIM_WRAPS_MALLOC'] : [],
  include_directories: root_inc, override_options: ['b_lto=false'], build_by_default: false)
sim_exe = executable('sim', sim_commit_h,
  'sim.c', 'sim_check.c', 'sim_client.c', 'sim_data.c', 'sim_faults.c', 'sim_holder.c', 'sim_loop.c', 'sim_net.c',
  'sim_progress.c', 'sim_server.c', 'sim_shrink.c', 'sim_speed.c', 'sim_timeline.c', 'sim_transfer.c',
  'sim_readiness.c', 'sim_slots.c', 'sim_user.c',
  'sim_edits.c', 'sim_load.c', 'sim_memory.c', 'sim_model.c', 'sim_operator.c', 'sim_tap.c', 'sim_time.c', 'sim_tree.c',
  'sim_grace.c', 'sim_past.c', 'sim_reads.c', 'sim_recorder.c', 'sim_roles.c', 'sim_terminate.c',
  'sim_barrier.c', 'sim_counter.c', 'sim_grants.c', 'sim_group.c', 'sim_pages.c', 'sim_queue.c', 'sim_recipes.c',
  'sim_intent.c', 'sim_queries.c', 'sim_settings.c',
  'sim_keys.c', 'sim_keys_check.c', 'sim_keys_load.c', 'sim_keys_lock.c', 'sim_keys_model.c',
  'sim_accounts.c', 'sim_admin.c', 'sim_archive.c', 'sim_audit.c', 'sim_backup.c', 'sim_reconfig.c', 'sim_scenarios.c',
  'sim_consul.c', 'sim_consul_model.c', 'sim_promises.c', 'sim_takeovers.c',
  '../lib/c/inproc.c', '../lib/c/inproc_disk.c', '../lib/c/make.c', '../lib/c/safety.c', '../lib/c/sim_disk.c',
  '../lib/c/sim_vfs.c',
  link_with: [sim_recipes_lib, sim_leaks_lib], link_args: sim_wraps,
  dependencies: [archive_dep, audit_dep, client_core_dep, data_dep, etcd_core_dep, consul_core_dep,
    history_dep, replica_dep],
  include_directories: [root_inc, client_inc, recipes_inc],
  install: true, install_dir: get_option('libexecdir') / 'pando') # for pando sim
if not with_tests
  subdir_done()
endif

# Random runs of whole ensembles in one process, each made again from its seed.
sim_raft_exe = executable('sim_raft', 'sim_raft.c', '../lib/c/raft_world.c', '../lib/c/safety.c',
  dependencies: [raft_dep], include_directories: root_inc, build_by_default: false)
test('sim raft', sim_raft_exe, args: ['--count', '1000'], timeout: 900)
foreach part : range(1, sweep_parts + 1)
  test(f'sim raft long-@part@', sim_raft_exe, args: ['--from', (part * 30000).to_string(), '--count', '30000'],
    suite: ['long'], timeout: 36000)
endforeach

# The message delays of a write and of a sync.
test('sim delays', executable('sim_delays', 'delays.c', dependencies: [unit_dep, test_lib_dep, node_dep, server_dep],
    include_directories: root_inc, build_by_default: false),
  protocol: 'tap', timeout: 300)

# Every recipe against every trouble.
sim_table_exe = executable('sim_table', 'table.c', 'table_rows.c', 'table_scripts.c', 'table_world.c', 'sim_loop.c',
  'sim_slots.c', 'table_grants.c', '../lib/c/inproc.c', '../lib/c/inproc_disk.c',
  link_with: [sim_recipes_lib, sim_leaks_lib], link_args: sim_wraps,
  dependencies: [client_core_dep, replica_dep],
  include_directories: [root_inc, client_inc, recipes_inc], build_by_default: false)
test('sim table', sim_table_exe, suite: 'slow', timeout: 900, priority: 1)

# Under ASan, tools/test --long runs the first 10 of these and compares them with the plain build's.
test('sim', sim_exe, args: ['--seed', '1', '--count', '100'], suite: ['no_asan', 'slow'], timeout: 900)
foreach name : ['lost-first-write', 'founder-joins-its-joiner', 'wiped-founder', 'second-tree', 'narrow-snapshot',
    'rejected-member', 'replaced-member', 'stalled-holder', 'paused-waiter', 'stalled-links', 'failed-snapshot',
    'renewal-in-stall', 'renewal-at-old-leader', 'renewal-at-new-leader', 'renewal-after-revocation',
    'backdated-snapshot', 'slow-leader', 'all-slow', 'power-failure', 'full-disk', 'clock-jump', 'recipes',
    'bad-disks', 'hung-followers', 'hung-state-files', 'saturated-disks', 'all-stall', 'small-member', 'reconfigs',
    'shorter-timeout', 'late-handshake', 'missed-move', 'handshakes',
    'resynced-holder', 'deaf-former-member', 'lost-answers', 'late-restart', 'rebooted-host', 'orderly-restart']
  test('sim ' + name, sim_exe, args: ['--scenario', name, '--seed', '1', '--count', '3'], suite: 'no_asan',
    timeout: 300)
endforeach
# A follower stalls in the middle of a snapshot, and the log moves on.
test('sim outdated snapshot', sim_exe, args: ['--seed', '900000571', '--count', '1'], suite: 'no_asan', timeout: 300)
test('sim outdated large snapshot', sim_exe, args: ['--seed', '700001229', '--count', '1'], suite: 'no_asan',
  timeout: 300)
# Found by a request that met libpando's limit of 20 connections. Other changes can send this seed down another path.
test('sim many connections', sim_exe, args: ['--seed', '800002774', '--count', '1'], suite: 'no_asan', timeout: 300)
# An entry of an old term is committed, although a later leader has made another at its index.
test('sim outlived entry', sim_exe, args: ['--seed', '410000689', '--count', '1'], suite: 'no_asan', timeout: 300)
# The leader cannot commit, and a member that is behind claims overdue sessions.
test('sim claims in a stall', sim_exe, args: ['--seed', '410001876', '--count', '1'], suite: 'no_asan', timeout: 300)
# A contender looks for its own node among more than 64.
foreach seed : ['410001870', '410001950']
  test('sim short search ' + seed, sim_exe, args: ['--seed', seed, '--count', '1'], suite: 'no_asan', timeout: 300)
endforeach
# A read of the state file's size fails, and its member then leads and sends a snapshot.
test('sim unknown size', sim_exe, args: ['--seed', '410003499', '--count', '1'], suite: 'no_asan', timeout: 300)
# A lock's only contender would write more than a narrow link carries.
foreach seed : ['410004162', '410006803']
  test('sim lone holder ' + seed, sim_exe, args: ['--seed', seed, '--count', '1'], suite: 'no_asan', timeout: 300)
endforeach
# A key leaves its lease between two slices of the lease's listing.
test('sim listed lease', sim_exe, args: ['--seed', '410009320', '--count', '1'], suite: 'no_asan', timeout: 300)
# A clogged link swallows the first chunk of a snapshot.
test('sim swallowed chunk', sim_exe, args: ['--seed', '410017295', '--count', '1'], suite: 'no_asan', timeout: 300)
# A guarded write that libpando refuses by itself, since the ensemble has no guards yet.
test('sim unsent guard', sim_exe, args: ['--seed', '152762469', '--count', '1'], suite: 'no_asan', timeout: 300)
# A replaced process ends while one of its replies is under way.
test('sim late reply', sim_exe, args: ['--seed', '510000727', '--count', '1'], suite: 'no_asan', timeout: 300)
# The disks get room while there is no leader.
test('sim stale refusal', sim_exe, args: ['--seed', '510000378', '--count', '1'], suite: 'no_asan', timeout: 300)
# A candidate of the first term hears the winner before its own vote is durable, and then crashes.
test('sim unsynced vote', sim_exe, args: ['--seed', '510005214', '--count', '1'], suite: 'no_asan', timeout: 300)
# A start finishes the installation of a snapshot that ends where the server had been before a crash.
test('sim late snapshot', sim_exe, args: ['--seed', '510006428', '--count', '1'], suite: 'no_asan', timeout: 300)
# A connection stalls for good before the servers have begun their ensemble.
test('sim early stall', sim_exe, args: ['--seed', '510014451', '--count', '1'], suite: 'no_asan', timeout: 300)
test('sim archived-keys', sim_exe, args: ['--scenario', 'archived-keys', '--seed', '5', '--count', '1'],
  suite: 'no_asan', timeout: 300)
test('sim busy-keys', sim_exe, args: ['--scenario', 'busy-keys', '--seed', '3', '--count', '3'], suite: 'no_asan',
  timeout: 300)

# Runs that nobody has seen yet: .ci/run has 100 beside its other tests, and the gate 15 minutes of them.
# And would they find a mistake? Builds the core anew with one after the other. Sanitizers and coverage add nothing.
if get_option('b_sanitize') == 'none' and not get_option('fuzz') and not get_option('b_coverage')
  # Each version has seeds of its own, so that a second run of the gate meets the same failure.
  release_seed = '1' + lib_version.replace('.', '') + '00000'
  test('sim fresh seeds', sim_exe, args: ['--seed', release_seed, '--seconds', '780'], suite: ['long'],
    timeout: 3600, priority: 1)
  test('sim fresh long runs', sim_exe, args: ['--minutes', '10', '--seconds', '600'], suite: ['long'], timeout: 3600)
  defects_args = ['--source', meson.project_source_root(), '--build', meson.project_build_root()]
  defects_libs = [sim_raft_exe]
  test('sim defects fit', python, args: files('proofs.py') + defects_args + ['fit'], suite: 'no_asan', timeout: 120)
  test('sim raft defects', python, args: files('defects.py') + defects_args + ['--quick'], depends: defects_libs,
    suite: ['long'], timeout: 1800)
  test('sim quick defects', python, args: files('proofs.py') + defects_args + ['invariants', '--quick'],
    depends: sim_exe, suite: ['long'], timeout: 1800)
  test('sim regressions', python, args: files('proofs.py') + defects_args + ['regressions'],
    depends: [sim_exe, sim_table_exe, golden_raft_exe] + regression_tests, suite: ['long'], timeout: 1800)
  test('sim invariants', python, args: files('proofs.py') + defects_args + ['invariants'],
    depends: [sim_exe, sim_raft_exe], suite: ['long'], timeout: 36000)
  test('sim defects', python, args: files('proofs.py') + defects_args + ['defects'],
    depends: [sim_exe, sim_table_exe, golden_raft_exe, golden_state_exe] + regression_tests, suite: ['long'],
    timeout: 36000)
  test('sim raft all defects', python, args: files('defects.py') + defects_args + ['--count', '200000'],
    depends: defects_libs, suite: ['long'], timeout: 36000)
endif
