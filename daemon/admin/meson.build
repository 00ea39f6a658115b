build_date = run_command(python, files('build_date.py'), meson.project_source_root(), capture: true, check: false)
if build_date.returncode() != 0
  error(build_date.stderr().strip())
endif

admin_deps = [conf_dep, node_dep, os_dep, server_dep]
admin_lib = static_library('pando_admin', 'admin_metrics.c', 'admin_members.c', 'admin_standing.c',
  'admin_formats.c', 'admin_timing.c', 'admin_viewer.c', 'admin_watchers.c', 'admin_words.c',
  'admin_clients.c', 'admin_commands.c', 'admin_ensemble.c', 'admin_health.c', 'admin_layout.c',
  c_args: '-DPANDO_BUILD_DATE="@0@"'.format(build_date.stdout().strip()),
  include_directories: root_inc, dependencies: admin_deps)
admin_dep = declare_dependency(link_with: admin_lib, dependencies: admin_deps)

monitor_deps = [admin_dep, http_dep]
monitor_lib = static_library('pando_monitor', 'admin_monitor.c', 'admin_stream.c', dependencies: monitor_deps)
monitor_dep = declare_dependency(link_with: monitor_lib, dependencies: monitor_deps)
