# Programs that use libpando-recipes as others do.
recipes_programs = {
  'recipes': ['recipes.c'],
  'recipes_obvious': ['obvious.c', '../lib/c/relay.c'],
}
foreach name : ['candidate', 'cycle', 'line', 'member', 'mistakes', 'mutex', 'participant', 'refused', 'secrets',
    'semaphore', 'shard_workers', 'trouble']
  recipes_programs += {'recipes_' + name: [name + '.c']}
endforeach
foreach name, sources : recipes_programs
  executable(name, sources, dependencies: [recipes_dep, threads_dep], include_directories: root_inc,
    build_by_default: false)
endforeach

# Random programs.
executable('recipes_careless', 'careless/main.c', 'careless/steps.c', 'careless/client_actions.c',
  'careless/recipe_actions.c', '../lib/c/relay.c',
  dependencies: [recipes_dep, event_dep, threads_dep], include_directories: root_inc, build_by_default: false)

# With allocations that fail: only the recipes' own, so they are compiled anew.
recipes_memory_args = []
foreach name : ['malloc', 'calloc', 'realloc', 'strdup', 'strndup', 'asprintf']
  recipes_memory_args += '-D@0@=recipes_@0@'.format(name)
endforeach
recipes_memory_lib = static_library('recipes_memory', recipes_sources, secrets_sources, settings_sources,
  c_args: recipes_memory_args,
  include_directories: [root_inc, recipes_inc],
  dependencies: [locks_dep, services_dep, pando_dep, pki_dep, threads_dep],
  build_by_default: false)
executable('recipes_memory', 'memory.c', link_with: recipes_memory_lib,
  include_directories: [root_inc, recipes_inc], dependencies: [pando_dep, threads_dep], build_by_default: false)
