# The tests that are written in C or shell, and the programs that pytest's tests start.
#
# A test's suites decide which tiers run it. They have the names and the meanings of the markers in pyproject.toml.
fs = import('fs')

# ZooKeeper's C client has no pkg-config file. meson would remember a failed search even after tools/test has installed
# it, so the compiler is asked first.
zookeeper_mt_dep = dependency('', required: false)
if fs.is_absolute(run_command(cc.cmd_array(), '-print-file-name=libzookeeper_mt.so', check: true).stdout().strip())
  zookeeper_mt_dep = cc.find_library('zookeeper_mt', has_headers: 'zookeeper/zookeeper.h', required: false)
endif

# Of a sweep. A prime, so that a part does not keep to one bit of each byte, or to one choice of two.
sweep_parts = 7

foreach folder : ['lib', 'unit', 'golden', 'fuzz', 'bench', 'sim', 'proc', 'client', 'recipes', 'interop', 'tidy',
    'cost', 'install']
  subdir(folder)
endforeach
