# What other projects need to build with the client libraries: static archives, and a package for CMake.

# What a program must link besides the archives.
archive_libs = ['-lssl', '-lcrypto'] + (with_sasl ? ['-lsasl2', '-lgssapi_krb5', '-ldl'] : []) + ['-pthread']

# A partial link takes only the flags that choose the target. It must yield machine code even under link-time
# optimisation, since objcopy cannot hide the names in a compiler's intermediate code.
partial_link = cc.cmd_array() + (get_option('b_lto') ? ['-flto'] : [])
foreach arg : get_option('c_args')
  if arg.startswith('-m') or arg.startswith('-flto') or arg.startswith('--target=')
    partial_link += arg
  endif
endforeach
if cc.get_id() == 'gcc'
  partial_link += '-flinker-output=nolto-rel'
endif
archive_options = {
  'command': [python, files('make_archive.py'), '@OUTPUT@', '@INPUT@', '--compiler', partial_link],
  'install': true, 'install_dir': get_option('libdir'), 'install_tag': 'devel',
}

cmake_values = {
  'version': lib_version,
  'pointer_size': cc.sizeof('void *'),
  'include_from_lib': run_command(relative_path, get_option('prefix') / get_option('includedir'),
    get_option('prefix') / get_option('libdir'), check: true).stdout().strip(),
  'with_shared': with_shared.to_int(),
  'with_archives': with_archives.to_int(),
  'archive_libs': ';'.join(archive_libs),
}
foreach name : ['pando-config.cmake', 'pando-config-version.cmake']
  configure_file(input: name + '.in', output: name, configuration: cmake_values,
    install_dir: get_option('libdir') / 'cmake/pando', install_tag: 'devel')
endforeach
