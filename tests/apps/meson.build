# Real applications on a pando ensemble, for tools/test --apps. That also runs the suite jars with ZooKeeper 3.9.
foreach name : ['consul_differential', 'spark']
  test(name, debian_python, args: files('test_@0@.py'.format(name)), env: proc_env, depends: pandod_exe,
    suite: 'apps', timeout: 600)
endforeach
foreach name : ['consul_programs', 'patroni', 'vault']
  test(name, debian_python, args: [files('test_@0@.py'.format(name)), bad_disk], env: proc_env,
    depends: [pandod_exe, faulty_disk], suite: 'apps', timeout: 1200)
endforeach
test('kubernetes', debian_python, args: files('test_kubernetes.py'), env: tool_env, depends: [pandod_exe, pando_exe],
  suite: 'apps', timeout: 900)

# The expectations of the protocol tests, held against ZooKeeper 3.9.
test('behaviour-zookeeper', debian_python, args: [files('../proc/zookeeper/test_behaviour.py'), '--zookeeper'],
  suite: 'apps', timeout: 900)
