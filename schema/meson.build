rt_lib = static_library('pando_rt',
  'runtime/rt_assert.c', 'runtime/rt_blob.c', 'runtime/rt_buf.c', 'runtime/rt_crc32c.c', 'runtime/rt_err.c',
  'runtime/rt_heap.c', 'runtime/rt_mem.c', 'runtime/rt_names.c', 'runtime/rt_rand.c', 'runtime/rt_set.c',
  'runtime/rt_text.c',
  include_directories: root_inc,
  override_options: hot_code)
rt_dep = declare_dependency(link_with: rt_lib, include_directories: root_inc)

# Generated code: read it in the build folder's schema/, change the .def files or gen.py.
schema_gen = files('gen.py')

errors_gen = custom_target('errors_gen',
  input: 'errors.def',
  output: ['errors_gen.h', 'errors_gen.c'],
  command: [python, schema_gen, 'errors', '@INPUT@', '@OUTDIR@'])
errors_lib = static_library('pando_errors', errors_gen, include_directories: root_inc)
errors_dep = declare_dependency(sources: errors_gen[0], link_with: errors_lib, include_directories: root_inc)

# Beside the two modules a sample of every type, which only tests use.
schema_deps = {}
schema_libs = {}
schema_random_libs = []
schema_random_headers = []
foreach name, def : {
  'wire': files('wire.def'),
  'disk': files('disk.def'),
  'peer': files('peer.def'),
  'keys': files('keys.def'),
  'archive': files('archive.def'),
  'backup': files('backup.def'),
  'zookeeper': files('zookeeper.def'),
  'sample': files('../tests/golden/schema/sample.def'),
}
  gen = custom_target(name + '_gen',
    input: def,
    output: [name + '_gen.h', name + '_gen.c', name + '_gen_random.h', name + '_gen_random.c'],
    command: [python, schema_gen, 'module', '@INPUT@', '@OUTDIR@'])
  lib = static_library('pando_' + name, gen[0], gen[1],
    dependencies: [rt_dep, errors_dep],
    build_by_default: false)
  schema_libs += {name: lib}
  dep = declare_dependency(sources: gen[0], link_with: lib, dependencies: [rt_dep, errors_dep])
  schema_deps += {name: dep}
  schema_random_headers += [gen[0], gen[2]]
  schema_random_libs += static_library('pando_' + name + '_random', gen[0], gen[2], gen[3],
    dependencies: [dep],
    build_by_default: false)
endforeach
wire_dep = schema_deps['wire']
disk_dep = schema_deps['disk']
peer_dep = schema_deps['peer']
keys_dep = declare_dependency(dependencies: [schema_deps['keys'], schema_deps['archive']])

# Random values, comparison and checks of every record of every module: for tests and fuzzers.
schema_random_dep = declare_dependency(
  sources: schema_random_headers,
  link_with: schema_random_libs,
  dependencies: [wire_dep, disk_dep, peer_dep, schema_deps['zookeeper'], schema_deps['sample']])
