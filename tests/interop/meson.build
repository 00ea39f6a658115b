# Programs with ZooKeeper's C client. They have no sanitizer, since what it would say is about that library.
if zookeeper_mt_dep.found()
  foreach name, source : {'zk_c_client': 'zk_c_client.c', 'zk_watcher': 'drill/zk_watcher.c'}
    executable(name, source, dependencies: [zookeeper_mt_dep, threads_dep], override_options: ['b_sanitize=none'])
  endforeach
endif

if with_sasl
  shared_module('slow_exit', 'slow_exit.c', name_prefix: '', override_options: ['b_sanitize=none'],
    dependencies: cc.find_library('dl', required: false), build_by_default: false)
endif
