# libpando-recipes: locks, elections and the rest, on <pando/pando.h> alone.
recipes_inc = include_directories('include')
recipes_headers = []
foreach name : ['barrier', 'cache', 'counter', 'grant', 'member', 'mutex', 'queue', 'recipe', 'service', 'settings',
    'shards']
  recipes_headers += 'include/pando' / name + '.h'
endforeach
recipes_headers_files = files(recipes_headers)
install_headers(recipes_headers_files, subdir: 'pando')

recipes_map = files('libpando-recipes.map')
# The simulator has its own rc_system.c.
recipes_simulated_sources = files(
  'barrier.c', 'barrier_single.c', 'barrier_tally.c', 'cache.c', 'cache_set.c', 'counter.c',
  'grant.c', 'grant_all.c', 'grant_callback.c',
  'grant_line.c', 'grant_look.c', 'grant_mixed.c', 'grant_release.c', 'grant_revoke.c',
  'grant_semaphore.c', 'grant_shard.c', 'grant_write.c', 'member.c', 'observer.c', 'queue.c', 'queue_dirs.c',
  'queue_scan.c', 'shards.c',
  'rc_base.c', 'rc_claim.c', 'rc_foreign.c', 'rc_life.c', 'rc_op.c', 'rc_path.c', 'rc_sweep.c', 'rc_turn.c',
  'rc_write.c', 'service.c', 'settings/settings.c', 'settings/settings_past.c',
  'settings/settings_protect.c', 'settings/settings_prune.c')
recipes_sources = recipes_simulated_sources + files('mutex.c', 'rc_system.c')
recipes_system_deps = [pki_deps, threads_dep]
recipes_code_lib = static_library('pando_recipes', recipes_sources,
  include_directories: [root_inc, recipes_inc, client_inc], dependencies: recipes_system_deps)
recipes_parts = [settings_lib, secrets_lib, pki_lib, locks_lib, services_lib]

if with_shared
  recipes_lib = shared_library('pando-recipes', link_whole: recipes_code_lib, link_with: recipes_parts,
    include_directories: recipes_inc, dependencies: [pando_dep, recipes_system_deps],
    version: lib_version, soversion: '0',
    install: true, install_rpath: lib_rpath, link_depends: recipes_map,
    # replies to a freed object may still call into it after a dlclose
    link_args: ['-Wl,--version-script=' + meson.current_source_dir() / 'libpando-recipes.map', '-Wl,-z,nodelete'])
  recipes_dep = declare_dependency(link_with: recipes_lib, include_directories: recipes_inc, dependencies: pando_dep)
  meson.override_dependency('libpando-recipes', recipes_dep, static: false)
endif
if with_archives
  recipes_archive = custom_target(input: [recipes_code_lib, recipes_parts], output: 'libpando-recipes.a',
    kwargs: archive_options)
  recipes_static_dep = declare_dependency(link_with: recipes_archive, include_directories: recipes_inc,
    dependencies: pando_static_dep)
  meson.override_dependency('libpando-recipes', recipes_static_dep, static: true)
  recipes_dep = with_shared ? recipes_dep : recipes_static_dep
endif

import('pkgconfig').generate(libraries: with_shared ? recipes_lib : recipes_archive, requires: 'libpando',
  version: meson.project_version(),
  name: 'libpando-recipes', filebase: 'libpando-recipes',
  description: 'Locks, elections, queues and other recipes for pando and Apache ZooKeeper')

subdir('examples')
