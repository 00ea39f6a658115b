# Layers, purity, manual pages, sizes, banned calls: see tidy.py.
tidy_args = [
  '--source', meson.project_source_root(), '--build', meson.project_build_root(),
  '--cc', ' '.join(cc.cmd_array()), '--pandod', pandod_exe.full_path(),
]
tidy_libs = [
  rt_lib, errors_lib, base_lib, raft_lib, state_lib, recent_lib, server_lib, node_lib, client_core_lib,
  etcd_core_lib, consul_core_lib, replica_lib, text_lib, policy_lib, past_decode_lib, plan_lib, job_core_lib,
  copy_plan_lib,
]
foreach lib : tidy_libs
  tidy_args += ['--archive', lib.full_path()]
endforeach
# The generated modules' libraries have no name here; pandod is linked from them.
foreach name : ['wire', 'disk', 'peer', 'keys']
  tidy_args += ['--archive', meson.project_build_root() / 'schema/libpando_' + name + '.a']
endforeach
# Other builds lack some tests.
is_plain = get_option('b_sanitize') == 'none' and not get_option('fuzz') and not get_option('b_coverage')
if is_plain and with_etcd and with_sasl and zookeeper_mt_dep.found() and get_option('prefix') == '/usr/local'
  tidy_args += '--tiers'
endif
test('tidy', python, args: [files('tidy.py')] + tidy_args, depends: tidy_libs + [pandod_exe],
  suite: 'no_asan', timeout: 120)
