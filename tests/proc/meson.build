# pandod as a process: its protocol on bare sockets, its command line, kill -9.

# The system's Python has the system's modules; another one in the PATH may not.
debian_python = find_program('/usr/bin/python3', 'python3')

proc_env = environment()
proc_env.set('PANDO_PANDOD', pandod_exe.full_path())

test('behaviour', debian_python, args: [files('test_behaviour.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc'], timeout: 600)
test('daemon', debian_python, args: [files('test_daemon.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'threads'], timeout: 600)
test('members', debian_python, args: [files('test_members.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'threads'], timeout: 600)
test('reconfig', debian_python, args: [files('test_reconfig.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc'], timeout: 600)
test('tenants', debian_python, args: [files('test_tenants.py')],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc', 'threads'], timeout: 600)
test('access', debian_python, args: [files('test_access.py')],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
test('member-zero', debian_python, args: [files('test_member_zero.py')],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
test('backup', debian_python, args: [files('test_backup.py')],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc', 'threads'], timeout: 600)
test('configuration', debian_python, args: [files('test_configuration.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc'], timeout: 600)
test('kill9', debian_python, args: [files('test_kill9.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 900)
test('kill9-long', debian_python, args: [files('test_kill9.py'), '--rounds', '200'], env: proc_env, depends: pandod_exe,
  suite: ['long', 'proc'], timeout: 7200)

# With a state file that is written all the time, and a log that is recycled while it is killed.
kill9_state = ['--set', 'stateIntervalMs=20', '--set', 'logSegmentBytes=1200000', '--set', 'jute.maxbuffer=100000',
  '--set', 'logRetainBytes=0']
test('kill9-state', debian_python, args: [files('test_kill9.py')] + kill9_state, env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 900)
test('kill9-state-long', debian_python, args: [files('test_kill9.py'), '--rounds', '200'] + kill9_state, env: proc_env,
  depends: pandod_exe, suite: ['long', 'proc'], timeout: 7200)

# The state file, the log's size, damage, and what looks at them.
test('state', debian_python, args: [files('test_state.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 900)
# Tens of thousands of nodes: not for builds that walk the whole tree at every step.
test('state-rot', debian_python, args: [files('test_state_rot.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 600)
test('state-full', debian_python, args: [files('test_state.py'), '--group', 'full'], env: proc_env,
  depends: pandod_exe, suite: ['fast', 'proc', 'big'], timeout: 600)
# Loaded before everything else, and so without a sanitizer of its own.
faulty_disk = shared_module('faulty_disk', 'faulty_disk.c', name_prefix: '', override_options: ['b_sanitize=none'],
  dependencies: meson.get_compiler('c').find_library('dl', required: false), build_by_default: false)
test('state-errors', debian_python,
  args: [files('test_state.py'), '--group', 'errors', '--module', faulty_disk.full_path()],
  env: proc_env, depends: [pandod_exe, faulty_disk], suite: ['fast', 'proc'], timeout: 600)
foreach name, args : {'history-file': ['--module', faulty_disk.full_path()], 'history-file-full': ['--full']}
  test(name, debian_python, args: [files('test_history_file.py')] + args, env: proc_env,
    depends: [pandod_exe, faulty_disk], suite: ['fast', 'proc', 'threads'], timeout: 600)
endforeach

# Wall clocks that jump, and slow links between members.
timing_env = {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()}
timing_depends = [pandod_exe, pando_exe]
foreach name : ['shifted_clock', 'detour']
  module = shared_module(name, name + '.c', name_prefix: '', override_options: ['b_sanitize=none'],
    dependencies: meson.get_compiler('c').find_library('dl', required: false),
    build_by_default: name == 'detour') # for tests/bench/compare
  timing_env += {'PANDO_' + name.to_upper(): module.full_path()}
  timing_depends += module
endforeach
foreach name : ['clocks', 'middleboxes', 'timeouts']
  test(name, debian_python, args: [files('test_' + name + '.py')], env: timing_env, depends: timing_depends,
    suite: ['fast', 'proc', 'big'], timeout: 600)
endforeach
# These mostly wait, so they run side by side.
foreach group : ['snapshot', 'slow disk', 'distant leader', 'narrow links', 'stranded']
  test('slow-members-' + group.underscorify(), debian_python,
    args: [files('test_slow_members.py'), '--module', faulty_disk.full_path(), '--only', group],
    env: timing_env, depends: timing_depends + [faulty_disk], suite: ['proc', 'big'], timeout: 600)
endforeach

# The pando command.
tool_env = environment({'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()})
test('manual', debian_python, args: [files('test_manual.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc', 'big'], timeout: 600)
test('tool', debian_python, args: [files('test_tool.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc'], timeout: 600)
test('children-pages', debian_python, args: [files('test_children_pages.py')], env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc', 'threads'], timeout: 600)
test('transactions', debian_python, args: [files('test_transactions.py')], env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
test('hold', debian_python, args: [files('test_hold.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc'], timeout: 600)
foreach name : ['purge', 'inspect']
  test('history-' + name, debian_python, args: [files('test_history_' + name + '.py')], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
endforeach
test('end-session', debian_python, args: [files('test_end_session.py')], env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
test('release', debian_python, args: [files('test_release.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc'], timeout: 600)
test('shell', debian_python, args: [files('test_shell.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc'], timeout: 600)
foreach name, suites : {'config_import': [], 'config_prune': ['big'], 'copy': ['big'], 'past_secrets': [], 'prompt': [],
    'lock_safety': ['big'], 'secrets': [], 'secrets_at_rest': ['big'],
    'like_flock': ['big'], 'supervisor': [], 'special_files': [], 'zkcli_habits': ['big']}
  test(name.replace('_', '-'), debian_python, args: [files('test_@0@.py'.format(name))], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'] + suites, timeout: 600)
endforeach
test('secrets-zookeeper', debian_python, args: [files('test_secrets.py'), '--zookeeper'], env: tool_env,
  depends: pando_exe, suite: ['long', 'proc', 'interop'], timeout: 600)
no_random = executable('no_random', 'no_random.c', override_options: ['b_sanitize=none'])
test('tool-input', debian_python, args: [files('test_tool_input.py')], depends: [pandod_exe, pando_exe, no_random],
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path(),
    'PANDO_NO_RANDOM': no_random.full_path()},
  suite: ['fast', 'proc', 'big'], timeout: 600)
# An hour at full speed: the folder's size has a bound.
test('state-long', debian_python, args: [files('test_state.py'), '--group', 'long', '--seconds', '3600'],
  env: tool_env, depends: [pandod_exe, pando_exe], suite: ['long', 'proc'], timeout: 7200)

audit_args = [files('test_audit.py'), '--module', faulty_disk.full_path()] + (with_sasl ? ['--sasl'] : [])
test('audit', debian_python, args: audit_args, env: tool_env, depends: [pandod_exe, pando_exe, faulty_disk],
  suite: ['fast', 'proc', 'threads'], timeout: 600)
foreach group : ['recovery', 'full']
  test('audit-' + group, debian_python, args: audit_args + ['--group', group], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['proc', 'big'], timeout: 600)
endforeach

foreach name : ['tls', 'tls_peers']
  test(name.replace('_', '-'), debian_python, args: [files('test_@0@.py'.format(name))], env: proc_env,
    depends: pandod_exe, suite: ['fast', 'proc'], timeout: 600)
endforeach

test('tls-trust', debian_python, args: [files('test_tls_trust.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc'], timeout: 600)

# Peers that hurt, and a bystander.
test('peers', debian_python, args: [files('test_peers.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 900, is_parallel: false)
test('peers-long', debian_python, args: [files('test_peers.py'), '--children', '1000000'], env: proc_env,
  depends: pandod_exe, suite: ['long', 'proc'], timeout: 7200)

# For the thread sanitizer's build above all; a real test in every build.
test('crowd', debian_python, args: [files('test_crowd.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc', 'tsan'], timeout: 900, is_parallel: false)

# Three servers, hurt under load; and the judge of what their clients saw. --spaces: what needs namespaces.
test('linear', debian_python, args: [files('test_linear.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc'], timeout: 300)
foreach name, args : {'ensemble': [], 'ensemble-spaces': ['--spaces']}
  ensemble_args = [files('test_ensemble.py'), '--module', faulty_disk.full_path()] + args
  test(name, debian_python, args: ensemble_args, env: tool_env, depends: [pandod_exe, pando_exe, faulty_disk],
    suite: ['proc', 'big'], timeout: 900, is_parallel: false)
  test(name + '-long', debian_python, args: ensemble_args + ['--rounds', '5', '--seconds', '3600'],
    env: tool_env, depends: [pandod_exe, pando_exe, faulty_disk], suite: ['long', 'proc'], timeout: 10000,
    is_parallel: false)
endforeach

# Data directories that released versions wrote.
foreach name, args : {'released-data': [], 'released-data-ensemble': ['--ensemble']}
  test(name, debian_python, args: [files('test_released_data.py')] + args, env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 300)
endforeach

# Garbled blocks, copy-on-write filesystems, and new directories.
foreach name, args : {'disks': ['--module', faulty_disk.full_path()], 'disks-mounts': ['--mounts']}
  test(name, debian_python, args: [files('test_disks.py')] + args, env: proc_env, depends: [pandod_exe, faulty_disk],
    suite: ['fast', 'proc'], timeout: 600)
endforeach

# The remedies for a full disk and a full memory budget.
full_disk_args = [files('test_full_disk.py')] + (with_etcd ? [] : ['--no-etcd'])
test('full-disk', debian_python, args: full_disk_args, env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc', 'big'], timeout: 900)
test('full-disk-all', debian_python, args: full_disk_args + ['--all'], env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['long', 'proc'], timeout: 7200)

# Limits that hold: the memory budget, and writes as large as the configuration allows.
test('memory', debian_python, args: [files('test_memory.py')], env: tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'proc', 'big'], timeout: 600)
test('snapshots', debian_python, args: [files('test_snapshots.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 600)
foreach name, args : {'large-writes': [], 'large-writes-slow-link': ['--slow-link']}
  test(name, debian_python, args: [files('test_large_writes.py')] + args, env: proc_env, depends: pandod_exe,
    suite: ['proc', 'big'], timeout: 600, is_parallel: false)
endforeach

test('own-name', debian_python, args: [files('test_own_name.py')], env: proc_env, depends: pandod_exe,
  suite: ['fast', 'proc', 'big'], timeout: 300)

# ZooKeeper's data directories: some that real servers wrote, and damaged and unlikely ones.
foreach name : ['recorded', 'files']
  test('zookeeper-' + name, debian_python, args: [files('test_zookeeper_' + name + '.py')], env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
endforeach

if with_sasl
  test('logins', debian_python, args: [files('test_logins.py')], env: tool_env, depends: [pandod_exe, pando_exe],
    suite: ['fast', 'proc'], timeout: 600)
endif

if with_etcd
  test('keyspace-commands', debian_python, args: [files('test_keyspace_commands.py')],
    env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 600)
endif
