# pando under a real systemd, and in its image. They need root.
if get_option('b_sanitize') != 'none' or get_option('fuzz') or get_option('b_coverage')
  subdir_done()
endif
hosts_env = {'PANDO_BUILD': meson.project_build_root(), 'PANDO_PANDOD': pandod_exe.full_path()}

if get_option('prefix') == '/usr/local'
  test('hosts-unit', python, args: files('test_unit.py'), env: hosts_env, depends: [pandod_exe, pando_exe],
    suite: ['install', 'ci', 'proc'], timeout: 600)
endif
foreach name : ['backups', 'security', 'first_year', 'members', 'library', 'by_hand', 'guides', 'setup_advice', 'image',
    'adopted']
  test('hosts-' + name, debian_python, args: files('test_' + name + '.py'), env: tool_env, suite: 'hosts',
    depends: [pandod_exe, pando_exe], timeout: 3600)
endforeach
foreach name : ['member_incidents', 'resource_incidents', 'client_incidents', 'disasters', 'settings_advice',
    'key_advice', 'power_cut']
  test('hosts-' + name, debian_python, args: files('test_' + name + '.py'), env: faults_env, suite: 'hosts',
    depends: faults_depends, timeout: 3600)
endforeach
foreach name, args : {'timer': [], 'cronjob': ['--kubernetes']}
  test('hosts-' + name, debian_python, args: [files('test_schedules.py'), args], env: tool_env, suite: 'hosts',
    depends: [pandod_exe, pando_exe], timeout: 900)
endforeach
foreach name : ['chart', 'manage']
  test('hosts-' + name, debian_python, args: files('test_' + name + '.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: 'hosts', is_parallel: false, timeout: 7200)
endforeach
# For the gate: as many cases as two cores run at a time.
test('hosts-chart-short', debian_python, env: tool_env, depends: [pandod_exe, pando_exe],
  args: [files('test_chart.py'), '--case', 'scaling', 'restoring', 'changing values', 'leaving the service'],
  suite: 'hosts', is_parallel: false, timeout: 1800)
