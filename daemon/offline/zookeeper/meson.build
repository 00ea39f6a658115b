zookeeper_codec_deps = [state_dep, store_dep, schema_deps['zookeeper'],
  dependency('zlib', version: '>=1.2.9'), dependency('snappy')]
zookeeper_data_lib = static_library('pando_zookeeper_data',
  'zk_convert.c', 'zk_load.c', 'zk_log.c', 'zk_replay.c', 'zk_snapshot.c', 'zk_stream.c', 'zk_tree.c', 'zk_write.c',
  include_directories: root_inc, dependencies: zookeeper_codec_deps)
zookeeper_data_dep = declare_dependency(link_with: zookeeper_data_lib, dependencies: zookeeper_codec_deps)
