nghttp2_dep = dependency('libnghttp2', version: '>=1.49', required: get_option('etcd'))
protobuf_dep = dependency('libprotobuf-c', version: '>=1.3', required: get_option('etcd'))
protoc = find_program('protoc-c', required: get_option('etcd'))
with_etcd = nghttp2_dep.found() and protobuf_dep.found() and protoc.found()
summary('etcd\'s API', with_etcd, bool_yn: true)

etcd_deps = [port_dep]
if with_etcd
  etcd_protos = files('kv.proto', 'rpc.proto', 'lock.proto', 'election.proto')
  etcd_gen = custom_target('etcd_messages', input: etcd_protos,
    output: ['kv.pb-c.h', 'rpc.pb-c.h', 'lock.pb-c.h', 'election.pb-c.h',
      'kv.pb-c.c', 'rpc.pb-c.c', 'lock.pb-c.c', 'election.pb-c.c'],
    command: [protoc, '--proto_path=@CURRENT_SOURCE_DIR@', '--c_out=@OUTDIR@', '@INPUT@'])
  # protoc-c's code casts the const from its empty string.
  etcd_messages_lib = static_library('pando_etcd_messages', etcd_gen, dependencies: protobuf_dep,
    c_args: '-Wno-cast-qual')
  etcd_deps += [backup_dep, credentials_dep, secrets_dep, nghttp2_dep, unpack_dep,
    declare_dependency(sources: [etcd_gen[0], etcd_gen[1], etcd_gen[2], etcd_gen[3]], link_with: etcd_messages_lib,
      dependencies: protobuf_dep)]
  etcd_lib = static_library('pando_etcd',
    'etcd.c', 'etcd_arena.c', 'etcd_call.c', 'etcd_cluster.c', 'etcd_election.c', 'etcd_gateway.c', 'etcd_grpc.c',
    'etcd_grpc_stream.c', 'etcd_json.c', 'etcd_kv.c', 'etcd_lease.c', 'etcd_lock.c', 'etcd_metadata.c',
    'etcd_methods.c', 'etcd_protobuf.c', 'etcd_reply.c', 'etcd_status.c', 'etcd_txn.c', 'etcd_watch.c',
    'etcd_bridge.c', 'etcd_hash.c', 'etcd_probes.c', 'etcd_snapshot.c', 'etcd_token.c', 'etcd_auth.c',
    'etcd_token_key.c',
    'etcd_auth_edit.c', 'etcd_hasher.c', 'etcd_permission.c', 'etcd_range_stream.c',
    include_directories: root_inc, dependencies: etcd_deps)
else
  etcd_lib = static_library('pando_etcd', 'etcd_none.c', include_directories: root_inc, dependencies: etcd_deps)
endif
etcd_dep = declare_dependency(link_with: etcd_lib, dependencies: etcd_deps)
