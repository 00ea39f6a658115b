# Compiler and linker hardening. A flag that the toolchain or the target lacks is left out, and CFLAGS and LDFLAGS come
# later on the command line, so a distribution's choices win. PIE is b_pie, among the project's default options.
hardening_args = cc.get_supported_arguments(
  ['-fstack-protector-strong'] +
  {'x86_64': ['-fcf-protection=full'], 'aarch64': ['-mbranch-protection=standard']}.get(host_machine.cpu_family(), []))
# gcc refuses this when it is tried alone, without -Wformat.
hardening_args += '-Werror=format-security'
# On some targets clang accepts this flag and then warns that it is unused.
if cc.has_multi_arguments('-Werror', '-fstack-clash-protection')
  hardening_args += '-fstack-clash-protection'
endif

# The C library's checked functions need the optimiser, and they hide calls from the sanitizers.
fortify = get_option('optimization') not in ['0', 'plain'] and get_option('b_sanitize') == 'none'
foreach arg : get_option('c_args')
  if arg == '-O0' or arg.contains('_FORTIFY_SOURCE') or arg.startswith('-fsanitize=')
    fortify = false
  endif
endforeach
if fortify
  has_level_3 = cc.compiles('#include <features.h>\n#if __USE_FORTIFY_LEVEL < 3\n#error\n#endif\nint unused;',
    args: ['-O2', '-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3'], name: '_FORTIFY_SOURCE=3')
  hardening_args += ['-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=' + (has_level_3 ? '3' : '2')]
endif

add_project_arguments(hardening_args, language: 'c')
add_project_link_arguments(cc.get_supported_link_arguments('-Wl,-z,relro', '-Wl,-z,now', '-Wl,-z,noexecstack'),
  language: 'c')
