# A server that answers from constants: to measure the load generator. compare --servers floor.
floor_exe = executable('floor', 'floor.c',
  dependencies: [rt_dep],
  include_directories: root_inc)

# The client library beside ZooKeeper's own.
if zookeeper_mt_dep.found()
  executable('client_speed', 'client_speed.c', dependencies: [pando_dep, zookeeper_mt_dep, threads_dep],
    build_by_default: false)
endif

# A load of services.py.
executable('key_locks', 'key_locks.c', dependencies: [recipes_dep, rt_dep, threads_dep])

# A round trip between two servers.
executable('peers_speed', 'peers_speed.c', dependencies: [transport_dep, threads_dep], include_directories: root_inc,
  build_by_default: false)

# The load generator of etcd_api.py.
executable('etcd_load', 'etcd_load.c', dependencies: [rt_dep], include_directories: root_inc)

# A load of cloud_volume.py.
executable('churn', 'churn.c', dependencies: [rt_dep], include_directories: root_inc)

# The load of crowd.py.
executable('crowd', 'crowd.c', dependencies: [rt_dep, threads_dep], include_directories: root_inc)

# The watchers of crowd_ports.py.
executable('drain', 'drain.c')

# The delays of the links and disks in surroundings.py.
executable('delay_line', 'delay_line.c')
executable('slow_syncs', 'slow_syncs.c', dependencies: threads_dep)
