# Real applications on a pando ensemble, for tools/test --apps. That also runs the suite jars with ZooKeeper 3.9.
test('consul_differential', debian_python, args: files('test_consul_differential.py'), env: proc_env,
  depends: pandod_exe, suite: 'apps', timeout: 600)
foreach name : ['consul_programs', 'patroni', 'spark', 'vault']
  test(name, debian_python, args: [files('test_@0@.py'.format(name)), bad_disk], env: proc_env,
    depends: [pandod_exe, faulty_disk], suite: 'apps', timeout: 1200)
endforeach
foreach name : ['config_clients', 'control_plane', 'discovery', 'etcd_snapshot', 'guard', 'helm', 'kubeadm',
  'kubernetes']
  test(name, debian_python, args: files('test_@0@.py'.format(name)), env: tool_env, depends: [pandod_exe, pando_exe],
    suite: 'apps', timeout: 1800, is_parallel: name != 'control_plane')
endforeach

# Deployments under load; see tests/lib/python/application.py.
foreach name : ['chdb', 'clickhouse', 'hbase', 'hdfs', 'kafka', 'pulsar', 'solr']
  foreach site : ['upgrade', 'move', 'team']
    test(f'@name@-@site@', debian_python, args: [files(f'test_@name@.py'), '--site', site], env: tool_env,
      depends: [pandod_exe, pando_exe], suite: 'apps', timeout: 1800)
  endforeach
endforeach

# etcd 3.7's clients on pando, and its server as the judge of random requests.
foreach name : ['clients', 'differential']
  test('etcd-3.7-' + name, debian_python, env: proc_env, depends: pandod_exe, suite: 'apps', timeout: 1800,
    args: ['-B', files('../lib/python/registries.py'), 'etcd-3.7', files(f'../interop/test_etcd_@name@.py')])
endforeach

# The comparisons with etcd once more, with release 3.5 as the judge.
foreach name : ['differential', 'forms']
  test('etcd-3.5-' + name, debian_python, env: proc_env, depends: pandod_exe, suite: 'apps', timeout: 600,
    args: ['-B', files('../lib/python/apps.py'), 'etcd', files('../interop/test_etcd_@0@.py'.format(name))])
endforeach

# The expectations of the protocol tests, held against ZooKeeper 3.9.
test('behaviour-zookeeper', debian_python, args: [files('../proc/zookeeper/test_behaviour.py'), '--zookeeper'],
  suite: 'apps', timeout: 900)

# Those of the table of callers, held against etcd and Consul.
test('callers-real', debian_python, args: [files('../proc/security/test_callers.py'), '--real'], env: tool_env,
  suite: 'apps', timeout: 600)
