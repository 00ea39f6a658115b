# The pando command: one file a group of sub-commands (cmd_*.c, bench.c, shell.c, about.c); main.c lists the groups.
# It is built here and not in its folder, so that it is build/tools/pando.
# Where an earlier version was built, that is a folder, which would be in the way.
run_command('sh', '-c', 'test ! -d "$0" || rm -r "$0"', meson.current_build_dir() / 'pando', check: true)
jansson_dep = dependency('jansson', version: '>=2.10')
edit_dep = dependency('libedit')
subdir('config_file')
pando_sources = files(
  'pando/about.c', 'pando/app.c', 'pando/args.c', 'pando/ask.c', 'pando/bench.c', 'pando/bench_io.c',
  'pando/bench_lock.c',
  'pando/bench_report.c', 'pando/cmd_acl.c', 'pando/cmd_dump.c', 'pando/cmd_grant.c', 'pando/cmd_import.c',
  'pando/condition.c',
  'pando/cmd_multi.c', 'pando/cmd_node.c', 'pando/cmd_quota.c', 'pando/cmd_server.c', 'pando/cmd_settings.c',
  'pando/cmd_sim.c', 'pando/cmd_together.c', 'pando/cmd_watch.c', 'pando/complete.c', 'pando/four.c', 'pando/health.c',
  'pando/cmd_access.c', 'pando/cmd_access_test.c', 'pando/roles.c',
  'pando/doctor.c', 'pando/doctor_config.c', 'pando/doctor_health.c',
  'pando/config_import.c', 'pando/mismatch.c',
  'pando/follow.c', 'pando/losses.c', 'pando/mirror.c', 'pando/path_set.c', 'pando/source_options.c',
  'pando/cert.c', 'pando/cert_check.c', 'pando/cert_issue.c', 'pando/tls_options.c',
  'pando/cmd_audit.c',
  'pando/cmd_backup.c', 'pando/job_signals.c', 'pando/login_options.c',
  'pando/change.c', 'pando/cmd_history.c', 'pando/history_query.c', 'pando/line_diff.c', 'pando/restore.c',
  'pando/view.c', 'pando/watch_history.c', 'pando/why.c', 'pando/why_lock.c',
  'pando/ls.c',
  'pando/lines.c', 'pando/main.c', 'pando/node.c', 'pando/numbers.c', 'pando/out.c', 'pando/put.c', 'pando/run.c',
  'pando/shell.c', 'pando/text.c', 'pando/threaded.c', 'pando/top.c', 'pando/transfer.c', 'pando/tree.c',
  'pando/walk.c', 'pando/watching.c', 'pando/builtin.c', 'pando/dump_check.c', 'pando/zkcli.c')
pando_exe = executable('pando', pando_sources,
  include_directories: root_inc,
  dependencies: [config_file_dep,
    audit_verify_dep,
    backup_dep, rt_dep, errors_dep, threads_dep, jansson_dep, edit_dep, recipes_dep, client_tls_dep,
    secret_dep, state_dep, past_dep],
  c_args: '-DPANDO_SIM="@0@"'.format(get_option('prefix') / get_option('libexecdir') / 'pando' / 'sim'),
  install: true, install_rpath: bin_rpath)
install_data('pando/pando.bash', rename: 'pando',
  install_dir: get_option('datadir') / 'bash-completion' / 'completions')
