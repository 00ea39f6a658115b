# Apart from the rest, which aborts without memory, because libpando links it.
past_decode_lib = static_library('pando_past_decode', 'past_decode.c',
  include_directories: root_inc, dependencies: [text_dep, wire_dep])
past_decode_dep = declare_dependency(link_with: past_decode_lib, include_directories: root_inc,
  dependencies: [text_dep, wire_dep])

if not with_programs
  subdir_done()
endif
past_deps = [past_decode_dep, locks_dep, policy_dep, settings_dep, text_dep, values_dep]
past_lib = static_library('pando_past', 'node_class.c', 'past_changeset.c', 'past_authors.c', 'past_diff.c',
  'past_plan.c', 'past_point.c', 'past_restore.c', 'past_survey.c', 'past_tenure.c',
  'past_extent.c', 'past_halves.c', 'past_id.c', 'past_txn.c', 'past_undo.c', 'past_words.c',
  'past_access.c', 'past_began.c', 'past_contention.c', 'durations.c',
  'past_config.c', 'past_listing.c', 'past_moves.c', 'past_parts.c', 'past_rule.c', 'past_touched.c',
  dependencies: past_deps)
past_dep = declare_dependency(link_with: past_lib, dependencies: past_deps)
