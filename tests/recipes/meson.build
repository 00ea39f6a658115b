# libpando-recipes as programs have it, against real servers.
recipes_exe = executable('recipes', 'recipes.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_trouble_exe = executable('recipes_trouble', 'trouble.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_mutex_exe = executable('recipes_mutex', 'mutex.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_refused_exe = executable('recipes_refused', 'refused.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_secrets_exe = executable('recipes_secrets', 'secrets.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_semaphore_exe = executable('recipes_semaphore', 'semaphore.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_candidate_exe = executable('recipes_candidate', 'candidate.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_mistakes_exe = executable('recipes_mistakes', 'mistakes.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_obvious_exe = executable('recipes_obvious', 'obvious.c', '../lib/c/relay.c',
  dependencies: [recipes_dep, threads_dep], include_directories: root_inc, build_by_default: false)
recipes_calls = [files('../client/test_calls.py'), recipes_exe, recipes_trouble_exe, recipes_mutex_exe,
  recipes_refused_exe, recipes_secrets_exe, recipes_semaphore_exe, recipes_candidate_exe, recipes_mistakes_exe,
  recipes_obvious_exe]
recipes_env = environment({'PANDO_PANDOD': pandod_exe.full_path()})
test('recipes', debian_python, args: recipes_calls, env: recipes_env, depends: pandod_exe,
  suite: ['quick', 'fast', 'recipes', 'tsan'], timeout: 900)
# Long, since ZooKeeper lets a client whose session was ended elsewhere wait for its ping to fail.
test('recipes-zookeeper', debian_python, args: recipes_calls + '--zookeeper', env: recipes_env,
  suite: ['long', 'recipes', 'interop'], timeout: 900)
test('recipes-exports', python, suite: ['fast', 'recipes'],
  args: [files('../client/test_exports.py', '../../recipes/libpando-recipes.map'), recipes_lib, recipes_headers_files])

# Random programs. A test in the suite `threads` runs under both sanitizers.
recipes_careless_exe = executable('recipes_careless', 'careless/main.c', 'careless/steps.c',
  'careless/client_actions.c', 'careless/recipe_actions.c', '../lib/c/relay.c',
  dependencies: [recipes_dep, event_dep, threads_dep], include_directories: root_inc, build_by_default: false)
recipes_careless = [files('test_careless.py'), recipes_careless_exe]
test('recipes-careless', debian_python, args: recipes_careless, env: recipes_env, depends: pandod_exe,
  suite: ['fast', 'recipes', 'threads', 'asan'], timeout: 600)
test('recipes-careless-long', debian_python, args: recipes_careless + ['--count', '1000'], env: recipes_env,
  depends: pandod_exe, suite: ['long', 'recipes'], timeout: 7200)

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
recipes_memory_exe = executable('recipes_memory', 'memory.c', link_with: recipes_memory_lib,
  include_directories: [root_inc, recipes_inc], dependencies: [pando_dep, threads_dep], build_by_default: false)
test('recipes-memory', debian_python, args: [files('../client/test_calls.py'), recipes_memory_exe], env: recipes_env,
  depends: pandod_exe, suite: ['fast', 'recipes'], timeout: 600)

# The example programs, as a user would try them.
test('recipes-examples', debian_python, args: [files('test_examples.py')] + recipes_examples, env: recipes_env,
  depends: pandod_exe, suite: ['quick', 'fast', 'recipes', 'big'], timeout: 600)

# A grace period, with the scheduler example.
test('recipes-takeover', debian_python, args: [files('test_takeover.py'), recipes_examples[1]], env: recipes_env,
  depends: pandod_exe, suite: ['fast', 'recipes'], timeout: 600)

recipes_member_exe = executable('recipes_member', 'member.c', dependencies: recipes_dep, build_by_default: false)

# Every recipe under every misfortune.
recipes_cycle_exe = executable('recipes_cycle', 'cycle.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_matrix = [files('test_matrix.py'), recipes_cycle_exe]
recipes_tool_env = {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()}
test('recipes-matrix', debian_python, args: recipes_matrix, env: recipes_tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'recipes'], timeout: 600)
test('recipes-matrix-zookeeper', debian_python, args: recipes_matrix + '--zookeeper', env: recipes_tool_env,
  depends: pando_exe, suite: ['fast', 'recipes', 'interop'], timeout: 600)
recipes_sessions = [files('test_matrix_sessions.py'), recipes_cycle_exe]
test('recipes-sessions', debian_python, args: recipes_sessions, env: recipes_tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'recipes'], timeout: 600)
test('recipes-sessions-zookeeper', debian_python, args: recipes_sessions + '--zookeeper', env: recipes_tool_env,
  depends: pando_exe, suite: ['fast', 'recipes', 'interop'], timeout: 600)
recipes_sizes = [files('test_matrix_size.py'), executable('recipes_participant', 'participant.c',
  dependencies: [recipes_dep, threads_dep], include_directories: root_inc, build_by_default: false)]
test('recipes-sizes', debian_python, args: recipes_sizes, env: recipes_tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'recipes', 'big'], timeout: 600)
test('recipes-sizes-zookeeper', debian_python, args: recipes_sizes + '--zookeeper', env: recipes_tool_env,
  depends: pando_exe, suite: ['fast', 'recipes', 'interop'], timeout: 600)
test('recipes-daily', debian_python, args: [files('test_daily_use.py'), recipes_cycle_exe], env: recipes_tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'recipes'], timeout: 600)

# A cache reads nothing twice.
test('recipes-requests', debian_python, args: [files('test_requests.py'), recipes_member_exe],
  env: recipes_env, depends: pandod_exe, suite: ['fast', 'recipes', 'big'], timeout: 600)

# What a step costs the server does not depend on the length of the line.
recipes_line_exe = executable('recipes_line', 'line.c', dependencies: [recipes_dep, threads_dep],
  include_directories: root_inc, build_by_default: false)
recipes_line = [files('test_line.py'), recipes_line_exe]
test('recipes-line', debian_python, args: recipes_line, env: recipes_tool_env, depends: [pandod_exe, pando_exe],
  suite: ['fast', 'recipes', 'big', 'slow'], timeout: 900)
test('recipes-line-zookeeper', debian_python, args: recipes_line + '--zookeeper', env: recipes_tool_env,
  depends: pando_exe, suite: ['long', 'recipes', 'interop'], timeout: 900)

# Twenty processes, of which some are killed and stopped.
recipes_crowd = [files('test_crowd.py'), recipes_member_exe]
test('recipes-crowd', debian_python, args: recipes_crowd, env: recipes_env, depends: pandod_exe,
  suite: ['fast', 'recipes'], timeout: 900)
test('recipes-crowd-long', debian_python, args: recipes_crowd + ['--actions', '1000'], env: recipes_env,
  depends: pandod_exe, suite: ['long', 'recipes'], timeout: 14400)
test('recipes-crowd-each', debian_python, args: recipes_crowd + ['--actions', '100', '--each'], env: recipes_env,
  depends: pandod_exe, suite: ['long', 'recipes'], timeout: 14400)

# Beside Apache Curator and kazoo.
recipes_env.set('PANDO_TOOL', pando_exe.full_path())
recipes_env.set('PANDO_RECIPES', recipes_lib.full_path())
test('recipes-mixed', debian_python, args: [files('../interop/test_recipes_mixed.py'), recipes_member_exe],
  env: recipes_env,
  depends: [pandod_exe, pando_exe, recipes_lib], suite: ['fast', 'recipes', 'interop', 'jars'], timeout: 900)
test('recipes-shared-paths', debian_python, args: files('../interop/test_recipes_shared_paths.py'), env: recipes_env,
  depends: [pandod_exe, pando_exe, recipes_lib], suite: ['fast', 'recipes', 'interop', 'jars', 'slow'], timeout: 900)
test('recipes-shared-paths-zookeeper', debian_python, args: [files('../interop/test_recipes_shared_paths.py'),
  '--zookeeper'],
  env: recipes_env, depends: [pando_exe, recipes_lib], suite: ['long', 'recipes', 'interop', 'jars'], timeout: 900)

# The end of ZooKeeper's sequence counter, and its lack of conditional transactions.
test('recipes-limits', debian_python, args: files('../interop/test_recipes_zookeeper_limits.py'), env: recipes_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'recipes'], timeout: 600)
test('recipes-limits-zookeeper', debian_python, args: [files('../interop/test_recipes_zookeeper_limits.py'),
  '--zookeeper'],
  env: recipes_env, depends: pando_exe, suite: ['recipes', 'interop', 'jars', 'slow'], timeout: 600)
