# pando as its users get it: installed, packaged, and built for other platforms. Instrumented builds add nothing
# here, and a plain C program could not link with their libraries.
if get_option('b_sanitize') != 'none' or get_option('fuzz') or get_option('b_coverage')
  subdir_done()
endif
source_root = meson.project_source_root()

test('aarch64', find_program('test_aarch64.sh'), args: source_root, suite: 'install', timeout: 300)
