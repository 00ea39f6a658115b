# Complete small programs: to read, to copy, and run by the test suite.
foreach name : ['greeter', 'scheduler', 'workers']
  executable('example_' + name, name + '.c', dependencies: [recipes_dep, threads_dep],
    build_by_default: false)
endforeach
install_data('greeter.c', 'scheduler.c', 'workers.c', install_dir: get_option('datadir') / 'doc/pando/examples')
