# What the pando command and the HTTP API derive from a history. libpando compiles past_decode.c itself.
past_inc = [root_inc, include_directories('../include')]
past_lib = static_library('pando_past', 'past_decode.c', 'past_diff.c', 'past_plan.c', 'past_point.c',
  'past_tenure.c', 'past_words.c', '../../recipes/rc_places.c',
  include_directories: past_inc, dependencies: [rt_dep, wire_dep])
past_dep = declare_dependency(link_with: past_lib, include_directories: past_inc, dependencies: [rt_dep, wire_dep])
