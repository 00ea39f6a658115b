# -Dstatic=true, for tools/package --archive: programs that load no code from the host.
static_dep = declare_dependency()
if get_option('static')
  if get_option('tests') or not get_option('sasl').disabled() or not get_option('prefer_static')
    error('static=true needs -Dtests=false -Dsasl=disabled -Dprefer_static=true')
  endif
  static_dep = declare_dependency(sources: files('static_host.c'), link_args: ['-static-pie',
    '-lstdc++', '-lmd', # for Snappy and libedit, whose pkg-config files omit them
    '-Wl,--wrap=dlopen,--wrap=__libc_dlopen_mode,--wrap=X509_get_default_cert_file'])
endif
