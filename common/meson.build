# What more than one of the server, the libraries and the command need.
install_headers('include/pando/types.h', 'include/pando/history_types.h', subdir: 'pando')

subdir('text')
subdir('pki')
subdir('locks')
subdir('services')
subdir('secrets')
subdir('settings')
if with_programs
  subdir('policy')
endif
subdir('history')
if with_programs
  subdir('files')
  subdir('lock_guard')
  subdir('write_guard')
  subdir('unpack')
  subdir('audit')
  subdir('backup')
  subdir('accounts')
endif
