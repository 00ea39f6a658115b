project('pando', 'c',
  version: '0.1.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: [
    'c_std=gnu11', 'warning_level=2', 'buildtype=debugoptimized',
    'b_ndebug=false', 'prefix=/usr/local',
  ])

cc = meson.get_compiler('c')
python = find_program('python3')

# Strict on purpose; CI adds --werror.
add_project_arguments(cc.get_supported_arguments([
  '-Wconversion', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wold-style-definition',
  '-Wformat=2', '-Wswitch-enum', '-Wundef', '-Wvla', '-Wpointer-arith', '-Wcast-qual', '-Wwrite-strings',
  '-Wimplicit-fallthrough', '-Wno-unused-parameter', '-Wno-sign-conversion', '-fno-strict-aliasing',
  '-fno-omit-frame-pointer', '-fvisibility=hidden', '-fno-common',
]), language: 'c')
add_project_arguments('-D_GNU_SOURCE', language: 'c')

if get_option('checks') or get_option('buildtype') == 'debug'
  # Walk whole structures after every step; slow, and what debug builds are for.
  add_project_arguments('-DPANDO_CHECKS=1', '-DLARGE_NODES=0u', language: 'c')
else
  add_project_arguments('-DPANDO_CHECKS=0', language: 'c')
endif

if get_option('fuzz')
  if cc.get_id() != 'clang'
    error('fuzz=true needs clang: CC=clang meson setup -Dfuzz=true BUILD')
  endif
  add_project_arguments('-fsanitize=fuzzer-no-link', '-DSLAB_BITS=5u', '-DLARGE_NODES=0u', language: 'c')
  add_project_link_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

config_h = configure_file(output: 'config.h', configuration: {'PANDO_VERSION': '"@0@"'.format(meson.project_version())})
root_inc = include_directories('.')
threads_dep = dependency('threads')
event_dep = dependency('libevent_core', version: '>=2.1')
event_threads_dep = dependency('libevent_pthreads', version: '>=2.1')
check_dep = dependency('check', version: '>=0.15')

subdir('schema')
subdir('daemon')
subdir('libclient')
subdir('recipes')
subdir('tools')
subdir('tests')
subdir('man')
