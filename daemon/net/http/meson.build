http_deps = [values_dep, os_dep, socket_dep, tls_dep, server_dep, event_dep, dependency('openssl')]
http_lib = static_library('pando_http',
  'http_conn.c', 'http_dispatch.c', 'http_io.c', 'http_message.c', 'http_parse.c', 'http_request.c', 'http_server.c',
  'http_identities.c', 'http_memory.c', 'http_port.c', 'http_takeover.c', 'http_tls.c',
  include_directories: root_inc, dependencies: http_deps)
http_dep = declare_dependency(link_with: http_lib, dependencies: http_deps)
