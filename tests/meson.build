# A test's suites decide when it runs. By default it runs in tools/test --full, and again in tools/sanitize address.
# CI runs the unit tests under ASan, but of those with real servers only the suite asan. tools/test --long runs
# every test, and tools/release_tests.sh names those of long, hosts, apps and jars that a release must pass.
#
#   quick      cheap, and reaches what no other quick test does: also in plain tools/test
#   slow       costs too much CPU time for every change: CI leaves it to the release
#   long       takes many minutes, or tests only the tests: not in CI or tools/test --full
#   packages   long, and tests the files that ship: in every run for a release
#   trials     big or interop, but worth a run under ASan all the same: it gets one in tools/test --long
#   interop    needs Java, Go, Chromium, a KDC, Prometheus or etcd: only in tools/test --interop
#   asan       starts servers: also under ASan in CI
#   alone      in tests/proc, and needs the whole machine: no other test of servers runs beside it
#   big        slow under ASan, or runs no code that others do not: under ASan only with tools/sanitize address --all
#   store      goes through a disk's crash points and corruptions: as big
#   threads    exercises all threads: also in tools/sanitize thread; .ci/run names those that it runs
#   tsan       the same, but too slow for ASan: under TSan instead
#   ci         compiles or installs the source again: in .ci/run unless it is slow, but not in tools/test --full
#   jars       uses ZooKeeper's or Curator's jars: again in tools/test --apps, with newer jars
#   hosts      needs hosts of its own: in tools/test --hosts, and not in CI
#   apps       needs a program from conda-forge: in tools/test --apps, and not in CI
#
# fast, proc, client and recipes mostly wait for servers, so tools/steps.sh runs more of them at once. tidy checks the
# source and the manual pages, and install an installation; they run under no sanitizer.
fs = import('fs')

# ZooKeeper's C client has no pkg-config file. meson would remember a failed search even after tools/test has installed
# it, so the compiler is asked first.
zookeeper_mt_dep = dependency('', required: false)
if fs.is_absolute(run_command(cc.cmd_array(), '-print-file-name=libzookeeper_mt.so', check: true).stdout().strip())
  zookeeper_mt_dep = cc.find_library('zookeeper_mt', has_headers: 'zookeeper/zookeeper.h', required: false)
endif

# Of a sweep. A prime, so that a part does not keep to one bit of each byte, or to one choice of two.
sweep_parts = 7

# Each folder that has something to run; none needs the others.
subdir('lib')
foreach folder : ['unit', 'golden', 'fuzz', 'bench', 'sim', 'proc', 'container', 'client', 'recipes', 'interop', 'tidy',
    'cost', 'docs', 'install', 'hosts', 'apps']
  if fs.is_file(folder / 'meson.build')
    subdir(folder)
  endif
endforeach
