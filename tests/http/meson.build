# The HTTP server and monitoring.
http_programs = {
  'handlers': [[], [http_dep, transport_dep]],
  'timing': [files('../../daemon/run/run_stages.c'), [admin_dep]],
}
foreach name, of : http_programs
  test('http-' + name, executable('test_' + name, 'test_' + name + '.c', of[0], dependencies: [check_dep] + of[1],
      include_directories: root_inc, build_by_default: false),
    protocol: 'tap', timeout: 300)
endforeach

foreach name, suites : {'server': ['threads'], 'monitoring': ['threads'], 'doctor': [], 'probes': [], 'memory': [],
    'interop': ['interop', 'jars']}
  test('http-' + name, debian_python, args: files('test_' + name + '.py'),
    env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'] + suites, timeout: 600)
endforeach
if with_etcd
  test('keyspace-records', debian_python, args: files('test_keyspace_records.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 300)
  test('keyspace-access', debian_python, args: files('test_keyspace_access.py'), env: tool_env,
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'], timeout: 300)
  test('keyspace-costs', debian_python, args: files('test_keyspace_costs.py'), env: tool_env,
    depends: pandod_exe, suite: ['fast', 'proc'], timeout: 600)
  test('etcd-port', debian_python, args: files('test_etcd_port.py'), env: {'PANDO_PANDOD': pandod_exe.full_path()},
    depends: pandod_exe, suite: ['fast', 'proc', 'threads'], timeout: 600)
endif
test('consul-port', debian_python, args: files('test_consul_port.py'),
  env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
  depends: [pandod_exe, pando_exe], suite: ['fast', 'proc', 'threads'], timeout: 600)
test('http-probes-zookeeper', debian_python, args: [files('test_probes.py'), '--zookeeper'],
  suite: ['fast', 'interop', 'big', 'jars'], timeout: 600)
