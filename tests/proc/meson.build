# Faults that are loaded before everything else, and so without a sanitizer of their own.
executable('no_random', 'no_random.c', override_options: ['b_sanitize=none'])
foreach name : ['detour', 'faulty_disk', 'full_socket', 'heap_counter', 'old_kernel', 'power_cut', 'shifted_clock']
  shared_module(name, name + '.c', name_prefix: '', override_options: ['b_sanitize=none'],
    dependencies: cc.find_library('dl', required: false),
    build_by_default: name in ['detour', 'faulty_disk']) # for tests/bench
endforeach
