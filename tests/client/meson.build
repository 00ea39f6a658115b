# Programs that use libpando as others do: through the shared library and its header.
foreach name, deps : {
  'calls': [pando_dep, event_dep],
  'guest': [recipes_dep],
  'history': [pando_dep],
  'holder': [recipes_dep],
  'memory': [pando_dep],
  'once': [pando_dep],
  'pipeline': [pando_dep],
  'steady': [pando_dep],
  'tls': [pando_dep, event_dep],
  'transactions': [pando_dep],
  'versions': [recipes_dep],
}
  executable('client_' + name, name + '.c', dependencies: deps + threads_dep, include_directories: root_inc,
    build_by_default: false)
endforeach

# Names with several addresses, and name servers that fail.
shared_module('fake_names', 'fake_names.c', name_prefix: '', override_options: ['b_sanitize=none'],
  dependencies: cc.find_library('dl', required: false), build_by_default: false)
