state_sources = files(
  'state_access.c', 'state_purge.c',
  'state_acl.c', 'state_amend.c', 'state_guard.c',
  'state_apply.c', 'state_block.c', 'state_capture.c', 'state_clock.c', 'state_digest.c',
  'state_import.c', 'state_index.c', 'state_idempotency.c', 'state_ledger.c', 'state_load.c',
  'state_members.c', 'state_multi.c', 'state_ops.c', 'state_quota.c', 'state_seal.c',
  'state_logins.c', 'state_session.c', 'state_stub.c',
  'state_tree.c', 'state_ttl.c',
  'state_compare.c', 'state_txn.c', 'state_view.c', 'state_write.c',
  'op_table.c', 'state_cost.c', 'state_delegated.c', 'state_forecast.c', 'state_provenance.c',
  'keys/key_block.c', 'keys/key_index.c', 'keys/keyspace_call.c', 'keys/keyspace_deadline.c',
  'keys/keyspace_duplicates.c', 'keys/keyspace_lease.c', 'keys/keyspace_list.c', 'keys/keyspace_load.c',
  'keys/keyspace_put.c', 'keys/keyspace_range.c', 'keys/keyspace_request.c', 'keys/keyspace_span.c',
  'keys/keyspace_delete.c', 'keys/keyspace_prune.c', 'keys/keyspace_queue.c', 'keys/key_loan.c',
  'keys/keyspace_forecast.c', 'keys/keyspace_tree.c', 'keys/keyspace_txn.c', 'keys/keyspace_znode.c',
)
state_lib = static_library('pando_state', state_sources,
  include_directories: root_inc, dependencies: [base_dep, policy_dep, wire_dep, disk_dep, keys_dep, errors_dep],
  override_options: hot_code)
state_dep = declare_dependency(link_with: state_lib,
  dependencies: [base_dep, policy_dep, wire_dep, disk_dep, keys_dep, errors_dep])
