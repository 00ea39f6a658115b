# The reference is written in Markdown, for browsers, and installed as manual pages.
man_names = [
  'pando.1', 'pando-acl.1', 'pando-access.1', 'pando-bench.1', 'pando-dump.1', 'pando-node.1', 'pando-server.1',
  'pando-shell.1',
  'pando-audit.1', 'pando-user.1', 'pando-etcd-snapshot.1',
  'pando-cert.1', 'pando-key.1', 'pando-keyspace.1', 'pando-backup.1', 'pando-sim.1', 'pando-setup.1',
  'pando-watch.1', 'pando-history.1', 'pando-config.1', 'pando-lock.1', 'pando-together.1',
  'libpando.3', 'pando_add_auth.3', 'pando_backup_part.3', 'pando_terminate_session.3',
  'pando_history_changes.3', 'pando_children_page.3', 'pando_keyspace_open.3',
  'pando_connect.3', 'pando_get.3', 'pando_multi_if.3', 'pando_multi_new.3',
  'pando_process.3',
  'pando_set_sasl_password.3', 'pando_set_tls.3', 'pando_text.3', 'pando_timer_new.3', 'pando_watch_new.3',
  'libpando-recipes.3', 'pando_barrier.3', 'pando_cache.3', 'pando_counter.3', 'pando_grant.3', 'pando_member.3',
  'pando_mutex.3', 'pando_queue.3', 'pando_service.3', 'pando_settings.3', 'pando_shards.3',
  'pandod.8', 'pandod-offline.8', 'pando.conf.5', 'pando-protocol.7', 'pando-disk.7', 'pando-metrics.7',
  'pando-consul.7', 'pandod-messages.7',
  'pando-etcd.7',
  'pando-environment.5', 'pando-extensions.7', 'pando-history.7', 'pando-http.7',
]
man_sources = []
man_outputs = []
man_dirs = []
library_pages = [] # a link for each function
foreach name : man_names
  if not with_programs and not name.endswith('.3')
    continue
  endif
  man_outputs += name
  man_sources += files(name + '.md')
  man_dirs += get_option('mandir') / 'man' + name.substring(-1)
  if name.endswith('.3')
    library_pages += files(name + '.md')
  endif
endforeach
generator_inputs = files('manual.py', 'from_headers.py', 'from_metrics.py', '../daemon/admin/admin_metrics.c',
  '../daemon/base/counters.def',
  'from_schema.py', '../schema/gen.py', '../schema/keys.def', '../schema/wire.def',
  '../schema/errors.def', run_command('sh', '-c', 'cd "$0" && echo ../*/include/pando/*.h', meson.current_source_dir(),
    check: true).stdout().split())
man_pages = custom_target('pages', input: man_sources, output: man_outputs, install: true, install_dir: man_dirs,
  depend_files: generator_inputs,
  command: [python, '-B', files('to_man.py'), meson.project_version(), '@OUTDIR@', '@INPUT@'])
meson.add_install_script(python, '-B', files('link_pages.py'), get_option('mandir'), library_pages)

if not with_programs
  subdir_done()
endif
# Status 77 is a skip. The pages have a version and no date, so that builds are reproducible.
test('man pages', find_program('sh'), suite: ['tidy', 'quick'], args: ['-c',
  'command -v mandoc >/dev/null || exit 77; ! mandoc -Tlint -Wwarning "$@" 2>&1 | grep -v "missing date"', 'sh',
  man_pages])
