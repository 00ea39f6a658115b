# The tree and the shards once more, with a call in each basic block. Linked whole, they take the
# place of the ordinary libraries.
counted_lib = static_library('counted', state_sources, recent_sources, server_sources, access_sources,
  c_args: '-fsanitize-coverage=trace-pc', override_options: ['optimization=2'], include_directories: root_inc,
  dependencies: [base_dep, policy_dep, wire_dep, disk_dep, keys_dep, errors_dep], build_by_default: false)

wrapped = []
foreach name : ['malloc', 'calloc', 'aligned_alloc', 'realloc', 'free', 'memcpy', 'memcmp']
  wrapped += '-Wl,--wrap=' + name
endforeach

test('amplification',
  executable('test_amplification', 'test_amplification.c', 'costly_keys.c', 'costly_request.c', 'costly_tree.c',
    'meter.c',
    c_args: '-DPANDO_WIRE_DEF="@0@"'.format(meson.project_source_root() / 'schema/wire.def'),
    link_whole: counted_lib, link_args: wrapped, include_directories: root_inc,
    dependencies: [unit_dep, test_lib_dep, node_dep, server_dep, audit_dep], build_by_default: false),
  protocol: 'tap', suite: ['no_asan', 'slow'], timeout: 600)

test('cost-key-reads',
  executable('test_key_reads', 'test_key_reads.c', 'meter.c',
    link_whole: counted_lib, link_args: wrapped, include_directories: root_inc,
    dependencies: [unit_dep, test_lib_dep, node_dep, server_dep], build_by_default: false),
  protocol: 'tap', suite: 'no_asan', timeout: 600)

test('cost-key-writes',
  executable('test_key_writes', 'test_key_writes.c', include_directories: root_inc,
    dependencies: [unit_dep, test_lib_dep, state_dep, store_dep], build_by_default: false),
  protocol: 'tap', timeout: 300)

test_limits = executable('test_limits', 'test_limits.c', include_directories: root_inc,
  dependencies: [unit_dep, test_lib_dep, state_dep], build_by_default: false)
test('cost-limits', test_limits, protocol: 'tap', timeout: 300)
test('cost-limits-gigabyte', test_limits, env: {'CK_RUN_CASE': 'gigabyte'}, protocol: 'tap', suite: 'long',
  timeout: 300)

shared_module('lockstep', 'lockstep.c', name_prefix: '', override_options: ['b_sanitize=none'],
  include_directories: root_inc, dependencies: meson.get_compiler('c').find_library('dl', required: false),
  build_by_default: false)
