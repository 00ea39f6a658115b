# pando as its users get it: installed, packaged, and built for other platforms. Instrumented builds add nothing
# here, and a plain C program could not link with their libraries.
if get_option('b_sanitize') != 'none' or get_option('fuzz') or get_option('b_coverage')
  subdir_done()
endif
source_root = meson.project_source_root()
installed = [pandod_exe, pando_exe, client_lib, recipes_lib, sim_exe]

# An installation in /usr relies on the system's library path; the packages' test covers that.
if get_option('prefix') != '/usr'
  test('install', find_program('test_install.sh'), depends: installed, timeout: 300,
    args: [source_root, meson.project_build_root(), get_option('prefix'), get_option('libdir'),
      get_option('prefix') / get_option('sysconfdir')])
endif
# These compile everything again.
test('aarch64', find_program('test_aarch64.sh'), args: source_root, suite: 'install', timeout: 300)
test('packages', find_program('test_packages.sh'), args: source_root, suite: ['install', 'long'],
  timeout: 3600, priority: 1)
test('consumers', find_program('test_consumers.sh'), args: [source_root, pandod_exe], suite: ['install', 'slow'],
  timeout: 900)
