# libpando, the client library: core (pure), loop (sockets, timers, names), tls, sync (threads, blocking calls).
client_inc = include_directories('include', '../common/include')
install_headers('include/pando/pando.h', 'include/pando/history.h', 'include/pando/libevent.h', subdir: 'pando')

# The machine alone: what a simulator needs.
client_core_lib = static_library('pando_client_core',
  'core/cl.c', 'core/cl_copy.c', 'core/cl_due.c', 'core/cl_mem.c', 'core/cl_multi.c', 'core/cl_reply.c',
  'core/cl_lease.c', 'core/cl_window.c',
  'core/cl_dial.c', 'core/cl_handshake.c',
  'core/cl_login.c', 'core/cl_request.c', 'core/cl_session.c', 'core/cl_timer.c', 'core/cl_watch.c',
  'core/cl_page.c', 'core/cl_history.c', 'core/cl_keys.c', 'core/cl_command.c',
  include_directories: [root_inc, client_inc], dependencies: [keys_dep, past_decode_dep, rt_dep, wire_dep])
client_core_dep = declare_dependency(link_with: client_core_lib, include_directories: [root_inc, client_inc],
  dependencies: [keys_dep, past_decode_dep, rt_dep, wire_dep])

# Also linked into the pando command, which opens some sockets itself.
client_tls_deps = [pki_dep, threads_dep]
client_tls_lib = static_library('pando_client_tls', 'tls/tls_config.c', 'tls/tls_connect.c',
  include_directories: [root_inc, client_inc], dependencies: client_tls_deps)
client_tls_dep = declare_dependency(link_with: client_tls_lib, include_directories: [root_inc, client_inc],
  dependencies: client_tls_deps)

client_map = files('libpando.map')
client_sources = files(
  'loop/lp.c', 'loop/lp_ask.c', 'loop/lp_job.c', 'loop/lp_names.c', 'loop/lp_rotation.c',
  'loop/lp_secret.c', 'loop/lp_servers.c',
  'loop/lp_login.c', 'loop/lp_sasl.c', with_sasl ? 'loop/lp_cyrus.c' : 'loop/lp_cyrus_none.c', 'sync/sy_login.c',
  'sync/sy.c', 'sync/sy_calls.c', 'sync/sy_listen.c', 'sync/sy_post.c', 'sync/sy_text.c', 'sync/sy_tls.c',
  'sync/sy_guard.c', 'sync/sy_history.c', 'sync/sy_log.c')
client_system_deps = [pki_deps, threads_dep,
  with_sasl ? [cyrus_dep, kerberos_deps[0], cc.find_library('dl', required: false)] : []]
client_code_lib = static_library('pando_client', client_sources, link_whole: client_core_lib,
  dependencies: [client_core_dep, client_tls_dep, client_system_deps])
client_parts = [client_tls_lib, pki_lib, past_decode_lib, text_lib, schema_libs['wire'], schema_libs['keys'],
  errors_lib, rt_lib]

if with_shared
  client_lib = shared_library('pando', link_whole: client_code_lib, link_with: client_parts,
    include_directories: client_inc, dependencies: client_system_deps,
    version: lib_version, soversion: '0', install: true, link_depends: client_map,
    # its threads may outlive a dlclose by the time of a name's look-up
    link_args: ['-Wl,--version-script=' + meson.current_source_dir() / 'libpando.map', '-Wl,-z,nodelete'])
  # What tools, recipes and tests are linked with: the same library that is installed.
  pando_dep = declare_dependency(link_with: client_lib, include_directories: client_inc)
  meson.override_dependency('libpando', pando_dep, static: false)
endif
if with_archives
  client_archive = custom_target(input: [client_code_lib, client_parts], output: 'libpando.a', kwargs: archive_options)
  pando_static_dep = declare_dependency(link_with: client_archive, include_directories: client_inc,
    dependencies: client_system_deps)
  meson.override_dependency('libpando', pando_static_dep, static: true)
  pando_dep = with_shared ? pando_dep : pando_static_dep
endif

# With Requires.private, pkg-config would demand those libraries' headers from users of the shared library too.
import('pkgconfig').generate(libraries: [with_shared ? client_lib : [client_archive, archive_libs], pkgconfig_rpath],
  libraries_private: archive_libs, version: meson.project_version(),
  name: 'libpando', filebase: 'libpando', description: 'Client of pando and of Apache ZooKeeper')
