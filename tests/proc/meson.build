# pandod and pando as real processes.

# The system's Python has the system's modules; another one in the PATH may not.
debian_python = find_program('/usr/bin/python3', 'python3')

proc_env = {'PANDO_PANDOD': pandod_exe.full_path()}
tool_env = proc_env + {'PANDO_TOOL': pando_exe.full_path()}

# Faults that are loaded before everything else, and so without a sanitizer of their own.
faults = {'no_random': executable('no_random', 'no_random.c', override_options: ['b_sanitize=none']),
  'delay_line': delay_line_exe}
foreach name : ['detour', 'faulty_disk', 'full_socket', 'heap_counter', 'power_cut', 'shifted_clock']
  faults += {name: shared_module(name, name + '.c', name_prefix: '', override_options: ['b_sanitize=none'],
    dependencies: cc.find_library('dl', required: false),
    build_by_default: name in ['detour', 'faulty_disk'])} # for tests/bench
endforeach
faults_env = tool_env
faults_depends = [pandod_exe, pando_exe]
foreach name, target : faults
  faults_env += {'PANDO_' + name.to_upper(): target.full_path()}
  faults_depends += target
endforeach
faulty_disk = faults['faulty_disk']
bad_disk = ['--module', faulty_disk.full_path()]

# A state file that is written all the time, and a log that is recycled while the server is killed.
busy_state = ['--set', 'stateIntervalMs=20', '--set', 'logSegmentBytes=1200000', '--set', 'jute.maxbuffer=100000',
  '--set', 'logRetainBytes=0']
audit_args = bad_disk + (with_sasl ? ['--sasl'] : [])
full_disk_args = with_etcd ? [] : ['--no-etcd']
an_hour = ['--rounds', '5', '--seconds', '3600']

# Name: script, its suites (tests/meson.build), its arguments, and the number of its parts.
proc_tests = {
  'behaviour': ['zookeeper/test_behaviour.py', ['quick', 'asan']],
  'children-pages': ['zookeeper/test_children_pages.py', ['threads']],
  'crowd': ['zookeeper/test_crowd.py', ['tsan', 'alone']],
  'end-session': ['zookeeper/test_end_session.py'],
  'peers': ['zookeeper/test_peers.py', ['big', 'alone']],
  'peers-long': ['zookeeper/test_peers.py', ['long'], ['--children', '1000000']],
  'transactions': ['zookeeper/test_transactions.py'],
  'zookeeper-files': ['zookeeper/test_zookeeper_files.py'],
  'zookeeper-recorded': ['zookeeper/test_zookeeper_recorded.py'],

  'bystanders': ['server/test_bystanders.py', ['threads']],
  'bystanders-full': ['server/test_bystanders.py', ['long'], ['--full']],
  'configuration': ['server/test_configuration.py'],
  'daemon': ['server/test_daemon.py', ['threads']],
  'exits': ['server/test_exits.py'],
  'memory': ['server/test_memory.py', ['big', 'slow']],
  'mass-removal': ['server/test_mass_removal.py', ['big'], ['--only', 'most nodes']],
  'mass-removal-256': ['server/test_mass_removal.py', ['long']],
  'mass-removal-1024': ['server/test_mass_removal.py', ['long'], ['--mib', '1024']],
  'memory-cgroup': ['server/test_cgroup.py', ['long']],
  'socket-memory': ['server/test_socket_memory.py'],
  'special-files': ['server/test_special_files.py'],

  'backup': ['store/test_backup.py', ['quick', 'threads']],
  'backup-command': ['store/test_backup_command.py', ['threads']],
  'restore-script': ['store/test_restore_script.py', ['big', 'slow']],
  'restore-script-all': ['store/test_restore_script.py', ['long'], ['--all'], 5],
  'disks': ['store/test_disks.py', [], bad_disk],
  'disks-mounts': ['store/test_disks.py', [], ['--mounts']],
  'full-disk': ['store/test_full_disk.py', ['big'], full_disk_args, sweep_parts],
  'full-disk-all': ['store/test_full_disk.py', ['long'], full_disk_args + ['--all'], sweep_parts],
  'full-disk-old': ['store/test_full_disk.py', ['long'], ['--old']],
  'kill9': ['store/test_kill9.py', ['big', 'trials']],
  'kill9-long': ['store/test_kill9.py', ['long'], ['--rounds', '200']],
  'kill9-state': ['store/test_kill9.py', ['big', 'trials'], busy_state],
  'kill9-state-long': ['store/test_kill9.py', ['long'], ['--rounds', '200'] + busy_state],
  'long-checkpoints': ['store/test_long_checkpoints.py', ['big']],
  'offline-memory': ['store/test_offline_memory.py', ['big', 'slow']],
  'power-cut': ['store/test_power_cut.py', ['big']],
  'power-cut-all': ['store/test_power_cut.py', ['long'], ['--all'], sweep_parts],
  'released-data': ['store/test_released_data.py'],
  'released-rules': ['store/test_old_rules.py'],
  'released-data-ensemble': ['store/test_released_data.py', [], ['--ensemble']],
  'released-data-all': ['store/test_released_data.py', ['big', 'slow'], ['--all', '--only', 'backups']],
  'released-data-ensemble-all': ['store/test_released_data.py', ['big', 'slow'], ['--all', '--ensemble']],
  'state': ['store/test_state.py', ['big', 'slow']],
  'state-errors': ['store/test_state.py', [], ['--group', 'errors'] + bad_disk],
  'state-full': ['store/test_state.py', ['big', 'slow'], ['--group', 'full']],
  'state-long': ['store/test_state.py', ['long'], ['--group', 'long', '--seconds', '3600']],
  'state-sustained': ['store/test_state.py', ['long', 'alone'], ['--group', 'long']],
  'state-rot': ['store/test_state_rot.py', ['big']],

  'clocks': ['ensemble/test_clocks.py', ['big']],
  'ensemble': ['ensemble/test_ensemble.py', ['big', 'trials'], bad_disk, 3],
  'ensemble-long': ['ensemble/test_ensemble.py', ['long', 'alone'], bad_disk + an_hour],
  'ensemble-spaces': ['ensemble/test_ensemble.py', ['big', 'trials'], bad_disk + ['--spaces']],
  'ensemble-spaces-long': ['ensemble/test_ensemble.py', ['long', 'alone'], bad_disk + ['--spaces'] + an_hour],
  'large-removals': ['ensemble/test_large_removals.py', ['long', 'alone']],
  'large-writes': ['ensemble/test_large_writes.py', ['big', 'alone']],
  'large-writes-slow-link': ['ensemble/test_large_writes.py', ['big', 'alone'], ['--slow-link']],
  'linear': ['ensemble/test_linear.py'],
  'lost-site': ['ensemble/test_lost_site.py', ['big']],
  'member-zero': ['ensemble/test_member_zero.py'],
  'members': ['ensemble/test_members.py', ['threads']],
  'middleboxes': ['ensemble/test_middleboxes.py', ['big']],
  'own-name': ['ensemble/test_own_name.py', ['big']],
  'reconfig': ['ensemble/test_reconfig.py', ['quick', 'asan']],
  'snapshots': ['ensemble/test_snapshots.py', ['big']],
  'timeouts': ['ensemble/test_timeouts.py', ['big']],

  'access': ['security/test_access.py', ['quick']],
  'accounts': ['security/test_accounts.py', ['quick', 'threads']],
  'audit': ['security/test_audit.py', ['quick', 'threads'], audit_args],
  'audit-full': ['security/test_audit.py', ['big'], audit_args + ['--group', 'full']],
  'audit-recovery': ['security/test_audit.py', ['big'], audit_args + ['--group', 'recovery']],
  'secrets': ['security/test_secrets.py', ['quick']],
  'secrets-at-rest': ['security/test_secrets_at_rest.py', ['big']],
  'strangers': ['security/test_strangers.py', ['quick']],
  'tenants': ['security/test_tenants.py', ['threads']],
  'tls': ['security/test_tls.py', ['quick', 'asan']],
  'tls-peers': ['security/test_tls_peers.py'],
  'tls-trust': ['security/test_tls_trust.py'],

  # ../client runs those that also use libpando.
  'history-file': ['history/test_history_file.py', ['threads'], bad_disk],
  'history-file-full': ['history/test_history_file.py', ['threads'], ['--full']],
  'history-inspect': ['history/test_history_inspect.py'],
  'undo': ['history/test_undo.py'],
  'undo-ids': ['history/test_undo_ids.py', [], bad_disk],
  'undo-live': ['history/test_undo_live.py', ['quick', 'asan']],
  'undo-moves': ['history/test_undo_moves.py'],
  'undo-moves-gaps': ['history/test_undo_moves.py', ['slow'], ['--gaps', '--rounds', '12'] + bad_disk],
  'large-trees': ['command/test_large_trees.py'],
  'undo-whole': ['history/test_undo_whole.py'],
  'undo-whole-full': ['history/test_undo_whole.py', ['long'], ['--full', '--writes', '360000']],
  'history-purge': ['history/test_history_purge.py', ['quick']],
  'history-locks': ['history/test_history_locks.py'],
  'past-secrets': ['history/test_past_secrets.py', ['quick']],

  'config-import': ['command/test_config_import.py'],
  'config-prune': ['command/test_config_prune.py', ['quick', 'big']],
  'bench': ['command/test_bench.py'],
  'bulk': ['command/test_bulk.py', ['quick']],
  'write-guards': ['command/test_write_guards.py', ['quick', 'asan']],
  'write-model': ['command/test_write_model.py'],
  'write-model-full': ['command/test_write_model.py', ['long'], ['--full', '--seed', '2']],
  'write-rules': ['command/test_write_rules.py', ['quick']],
  'move': ['command/test_move.py'],
  'copy-conflicts': ['command/test_copy_conflicts.py'],
  'copy': ['command/test_copy.py', ['big']],
  'faithful': ['command/test_faithful.py', ['quick']],
  'hold': ['command/test_hold.py', ['quick']],
  'scheduling': ['command/test_scheduling.py'],
  'habits': ['command/test_habits.py'],
  'edit-find': ['command/test_edit_find.py', ['quick']],
  'script-checks': ['command/test_script_checks.py', ['quick']],
  'install-here': ['command/test_install_here.py', ['big', 'slow']],
  'install-here-all': ['command/test_install_here.py', ['long'], ['--all']],
  'install-mishaps': ['command/test_install_mishaps.py', ['big', 'slow']],
  'install-members': ['command/test_install_members.py', ['big', 'slow']],
  'install-members-adopted': ['command/test_install_members.py', ['long'], ['--adopted']],
  'like-flock': ['command/test_like_flock.py', ['big']],
  'lock-safety': ['command/test_lock_safety.py', ['big']],
  'together': ['command/test_together.py', []],
  'manual': ['command/test_manual.py', ['quick', 'big']],
  'round-trips': ['command/test_round_trips.py', ['slow']],
  'terminal': ['command/test_terminal.py'],
  'terminal-tour': ['command/test_terminal.py', ['slow'], ['--slow']],
  'prompt': ['command/test_prompt.py', ['quick']],
  'release': ['command/test_release.py', ['quick']],
  'setup-adopted': ['command/test_setup_adopted.py', ['big']],
  'setup-adopted-secure': ['command/test_setup_adopted.py', ['long'], ['--long']],
  'setup-power-cut': ['command/test_setup_power_cut.py', ['long'], ['--all'], 13],
  'setup-released': ['command/test_setup_released.py', ['big']],
  'setup-pull': ['command/test_setup_pull.py', ['big', 'slow']],
  'setup-secure': ['command/test_setup_pull.py', ['long'], ['--long']],
  'setup': ['command/test_setup.py', ['quick'], with_etcd ? [] : ['--no-etcd']],
  'shell': ['command/test_shell.py', ['quick', 'asan']],
  'supervisor': ['command/test_supervisor.py'],
  'tool': ['command/test_tool.py', ['quick']],
  'tool-input': ['command/test_tool_input.py', ['big']],
  'zkcli-habits': ['command/test_zkcli_habits.py', ['quick', 'big']],

  'api': ['v1/test_api.py', ['quick', 'threads']],
  'http-lists': ['v1/test_http_lists.py', ['asan']],
  'http-memory': ['v1/test_http_memory.py'],
  'http-server': ['v1/test_http_server.py', ['threads']],

  'consul-listings': ['consul/test_consul_listings.py', []],
  'spring': ['v1/test_spring.py', ['quick']],
  'consul-port': ['consul/test_consul_port.py', ['quick', 'threads', 'asan']],

  'http-doctor': ['monitoring/test_doctor.py', ['quick']],
  'incidents': ['monitoring/test_incidents.py', ['big', 'slow'], bad_disk],
  'incidents-link': ['monitoring/test_incidents.py', [], ['--only', 'link'] + bad_disk],
  'http-monitoring': ['monitoring/test_monitoring.py', ['quick', 'threads', 'asan']],
  'http-probes': ['monitoring/test_probes.py', ['quick']],
}
# These mostly wait, so they run side by side.
foreach group : ['snapshot', 'slow disk', 'distant leader', 'narrow links', 'stranded']
  proc_tests += {
    'slow-members-' + group.underscorify(): ['ensemble/test_slow_members.py', ['big'], bad_disk + ['--only', group]]}
endforeach
if with_sasl
  proc_tests += {'logins': ['security/test_logins.py']}
endif
if with_etcd
  proc_tests += {
    'etcd-port': ['etcd/test_etcd_port.py', ['quick', 'threads', 'asan']],
    'etcd-upkeep': ['etcd/test_etcd_upkeep.py', ['threads']],
    'callers': ['security/test_callers.py'],
    'rights': ['security/test_rights.py'],
    'revocation': ['security/test_revocation.py', ['threads']],
    'access-changes': ['security/test_access_changes.py'],
    'teams': ['security/test_teams.py', ['quick']],
    'undo-commands': ['history/test_undo_commands.py', ['big', 'slow']],
    'undo-commands-full': ['history/test_undo_commands.py', ['long'], ['--full']],
    'undo-effects': ['history/test_undo_effects.py'],
    'undo-random': ['history/test_undo_random.py', ['big']],
    'undo-random-long': ['history/test_undo_random.py', ['long'], ['--rounds', '300', '--stall', '6']],
    'keyspace-owner': ['etcd/test_keyspace_owner.py'],
    'priorities': ['server/test_priorities.py', ['big'], ['--seed', '7']],
    'priorities-known': ['server/test_priorities.py', ['big', 'slow'], ['--known', '--count', '1']],
    'priorities-long': ['server/test_priorities.py', ['long'], ['--seed', '2', '--count', '47']],
    'priorities-1024': ['server/test_priorities.py', ['long'], ['--known', '--count', '6', '--mib', '1024']],
    'connection-memory': ['server/test_connection_memory.py', ['big']],
    'backpressure': ['server/test_backpressure.py', ['big']],
    'streaming': ['etcd/test_streaming.py', ['threads']],
    'streaming-full': ['etcd/test_streaming.py', ['long'], ['--full']],
    'keyspace-access': ['etcd/test_keyspace_access.py', ['quick']],
    'keyspace-costs': ['etcd/test_keyspace_costs.py'],
    'workers': ['etcd/test_workers.py', ['threads']],
    'drain': ['etcd/test_drain.py', ['threads'], bad_disk],
    'hung-disk': ['etcd/test_hung_disk.py', [], bad_disk],
    'renewals': ['etcd/test_renewals.py', ['threads'], bad_disk],
    'past-readers': ['etcd/test_past_readers.py', ['big']],
    'past-revisions': ['etcd/test_past_revisions.py', ['threads', 'slow']],
    'takeovers-known': ['ensemble/test_takeovers.py', ['big', 'slow'], ['--known'], 2],
    'takeovers': ['ensemble/test_takeovers.py', ['long'], ['--count', '24'], 3],
    'keyspace-records': ['etcd/test_keyspace_records.py'],
  }
endif

# Those that run alone go first, or each would wait for the others to drain. Long ones follow, so that none ends last.
foreach name, row : proc_tests
  suites = row.get(1, [])
  parts = row.get(3, 1)
  foreach part : range(1, parts + 1)
    test(parts > 1 ? f'@name@-@part@' : name, debian_python, args: files(row[0]) + row.get(2, []),
      env: faults_env + {'PANDO_PART': f'@part@/@parts@'},
      depends: faults_depends + (name == 'manual' ? [sim_exe] : []),
      suite: ['proc'] + suites, timeout: 'long' in suites ? 10000 : 900, is_parallel: 'alone' not in suites,
      priority: 'alone' in suites ? 2 : ('big' in suites or name.startswith('released')).to_int())
  endforeach
endforeach
