project('pando', 'c',
  version: '0.14.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: [
    'warning_level=2', 'buildtype=debugoptimized',
    'b_ndebug=false', 'b_pie=true', 'prefix=/usr/local',
  ])

cc = meson.get_compiler('c')
oldest_compilers = {'gcc': '16', 'clang': '22'}
if cc.get_id() not in oldest_compilers or cc.version().version_compare('<' + oldest_compilers[cc.get_id()])
  error('pando needs GCC 16 or clang 22, or later, and this is @0@ @1@. '.format(cc.get_id(), cc.version()) +
    'Name one in CC, and use a new build directory. On Debian: apt-get install clang-22, and set CC=clang-22.')
endif
python = find_program('python3')

with_programs = get_option('programs').disable_auto_if(meson.is_subproject()).allowed()
with_shared = get_option('default_library') != 'static' and not get_option('static')
with_archives = get_option('default_library') != 'shared' or get_option('static')
# The tests run the programs, and load the shared libraries.
with_tests = get_option('tests') and with_programs and with_shared
summary({'programs': with_programs, 'tests': with_tests}, bool_yn: true)

# Strict on purpose; CI adds --werror.
add_project_arguments(cc.get_supported_arguments([
  '-Wconversion', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes', '-Wold-style-definition',
  '-Wformat=2', '-Wswitch-enum', '-Wundef', '-Wvla', '-Wpointer-arith', '-Wcast-qual', '-Wwrite-strings',
  '-Wimplicit-fallthrough', '-Wno-unused-parameter', '-Wno-sign-conversion', '-fno-strict-aliasing',
  '-fno-omit-frame-pointer', '-fvisibility=hidden', '-fno-common',
]), language: 'c')
# Not c_std: meson 1.0 does not know this name, and in a subproject that option is the parent's.
add_project_arguments('-std=gnu23', '-D_GNU_SOURCE', language: 'c')
subdir('tools/hardening')

if get_option('checks') or get_option('buildtype') == 'debug'
  # Walk whole structures after every step; slow, and what debug builds are for.
  add_project_arguments('-DPANDO_CHECKS=1', '-DLARGE_NODES=0u', language: 'c')
else
  add_project_arguments('-DPANDO_CHECKS=0', language: 'c')
endif

# Instrumented code takes four times as long to compile if it is optimised. That pays only for the inner loops.
hot_code = get_option('b_sanitize') != 'none' and get_option('optimization') == '0' ? ['optimization=1'] : []

if get_option('fuzz')
  if cc.get_id() != 'clang'
    error('fuzz=true needs clang: CC=clang-22 meson setup -Dfuzz=true BUILD')
  endif
  add_project_arguments('-fsanitize=fuzzer-no-link', '-DSLAB_BITS=5u', '-DLARGE_NODES=0u', language: 'c')
  add_project_link_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

config_h = configure_file(output: 'config.h', configuration: {'PANDO_VERSION': '"@0@"'.format(meson.project_version())})
# A library's file name takes only numbers.
lib_version = meson.project_version().split('-')[0]
root_inc = include_directories('.', 'common/include')
threads_dep = dependency('threads')
if with_tests
  check_dep = dependency('check', version: '>=0.15', required: false)
  if not check_dep.found()
    error('The tests need the check library, 0.15 or later. Install it, or configure with -Dtests=false.')
  endif
endif

# Cyrus SASL is optional, for the server and for libpando. Both get Kerberos credentials for it.
cyrus_dep = dependency('libsasl2', version: '>=2.1.26', required: get_option('sasl'))
kerberos_deps = [dependency('krb5-gssapi', required: get_option('sasl')),
  dependency('krb5', required: get_option('sasl'))]
with_sasl = cyrus_dep.found() and kerberos_deps[0].found() and kerberos_deps[1].found()
summary('SASL', with_sasl, bool_yn: true)

# musl gives a thread 128 KiB of stack unless the program asks for more. Ask for glibc's usual 8 MiB.
if not cc.has_header_symbol('features.h', '__GLIBC__')
  add_project_link_arguments('-Wl,-z,stack-size=8388608', language: 'c')
endif

relative_path = [python, '-c', 'import os, sys; print(os.path.relpath(*sys.argv[1:]))']
# Outside /usr the dynamic linker may not search the library directory, so installed files record where it is.
bin_rpath = ''
lib_rpath = ''
pkgconfig_rpath = []
if get_option('prefix') != '/usr' and not get_option('static')
  bin_rpath = '$ORIGIN' / run_command(relative_path,
    get_option('prefix') / get_option('libdir'), get_option('prefix') / get_option('bindir'),
    check: true).stdout().strip()
  lib_rpath = '$ORIGIN'
  pkgconfig_rpath = ['-Wl,-rpath,${libdir}']
endif

subdir('tools/deploy/archive')
subdir('tools/deploy/library')
subdir('schema')
subdir('common')
subdir('libclient')
subdir('recipes')
if with_programs
  event_dep = dependency('libevent_core', version: '>=2.1')
  event_threads_dep = dependency('libevent_pthreads', version: '>=2.1')
  subdir('daemon')
  subdir('tools')
  subdir('tools/deploy/install')
  # The simulator is installed, for `pando sim`, so it is built even without the tests.
  subdir(with_tests ? 'tests' : 'tests/sim')
endif
subdir('man')
