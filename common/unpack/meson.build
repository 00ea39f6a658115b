unpack_deps = [rt_dep, dependency('zlib'), dependency('libzstd', version: '>=1.4')]
unpack_lib = static_library('pando_unpack', 'unpack.c', include_directories: root_inc, dependencies: unpack_deps)
unpack_dep = declare_dependency(link_with: unpack_lib, dependencies: unpack_deps)
