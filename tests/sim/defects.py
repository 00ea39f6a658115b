#!/usr/bin/env python3
"""Do the simulators find what they are there for? Puts one defect after the other into a copy of a source file, and
runs the simulator until it fails: it has to.

    defects.py [--servers] [--only WORDS] [--seed SEED] [--count RUNS] [--minutes N] [--quick]
               [--source DIR] [--build DIR]

The defects of daemon/raft are for sim_raft; with --servers those of whole servers are for sim. Some of them the
simulator has found when nobody had put them there.

Everything else is linked from the build, which has to have made sim. --only takes the defects with these words in
their names, --seed the first run's; --minutes is for sim.

A defect is a piece of the source and what stands there instead. When the source changes so that the piece is gone,
this test says so: give the defect its new form. --quick leaves out those in RARE, which take thousands of runs.
"""
import argparse
import sys
import tempfile
import time

from plant import Defect, Planter, PlantError, add_options, run

# name, file, what stands there (once), what stands there instead
DEFECTS = [
    ("a vote for each who asks", "raft_elect.c",
     "granted = r->hs.vote == 0 || r->hs.vote == h->from + 1;", "granted = true;"),
    ("a vote for a log that is behind", "raft_elect.c",
     "h->term == r->hs.term && !behind", "h->term == r->hs.term"),
    ("a vote that a crash takes back", "raft_elect.c",
     "		if (r->vote_waits)\n			return; /* E1 */\n", ""),
    ("an election is over before the votes are on the disks", "raft_elect.c",
     "granted = !r->vote_waits; /* E4 */", "granted = true;"),
    ("a candidate gives up its votes when it asks for the next term", "raft_elect.c",
     "	if (r->role != RAFT_CANDIDATE) /* E4 */\n", ""),
    ("candidates on slow disks stay in lockstep", "raft_timing.c", "return range_ms > 0 ?", "return false ?"),
    ("what was common with one leader is taken for common with the next", "raft_elect.c",
     "	r->matched = r->committed; /*", "	/*"),
    ("half of the voters is a majority", "raft_members.c", "? v[n / 2]", "? v[(n - 1) / 2]"),
    ("a joint configuration asks the new voters only", "raft_members.c", "now < old ? now : old", "now"),
    ("a joint configuration ends before it is committed", "raft_members.c",
     "if (r->role != RAFT_LEADER || m->index > r->committed)", "if (r->role != RAFT_LEADER)"),
    ("voters change without a joint configuration", "raft_members.c",
     "return joint ? change_members(r, both, n, true) :",
     "return"),
    ("members stay when their entry is taken back", "raft_follow.c",
     "		members_truncate(r, n->first);\n", ""),
    ("entries are acknowledged before they are durable", "raft_follow.c",
     "r->matched < r->log.durable ? r->matched : r->log.durable, /* F3 */", "r->matched,"),
    ("a follower commits what is not the leader's", "raft_follow.c",
     "	if (index > r->matched)\n		index = r->matched;",
     "	if (index > r->log.last)\n		index = r->log.last;"),
    ("an append takes back entries that it has itself", "raft_follow.c",
     "(index <= r->committed || had == e.term))", "index <= r->committed)"),
    ("a write that was overtaken makes later entries durable", "raft_log.c",
     "		*last = *last < l->last ? *last : l->last;\n", "		(void)last;\n"),
    ("memory is let go while the log writes from it", "raft_log.c",
     "			drop(l, e->chunk);", "			raft_chunk_unref(e->chunk);"),
    ("a read does not ask whether the leader still is one", "raft_read.c",
     "q->round <= members_reached(r, members_now(r), round_of);", "q->round <= r->round;"),
    ("a new leader answers reads before it knows what is committed", "raft_read.c",
     "	if (r->committed < r->term_first)\n		return; /* Q2 */\n", ""),
    ("an earlier life's read is answered", "raft_read.c", "m->life != r->life || ", ""),
    ("an entry of an older term is committed by counting", "raft_lead.c",
     "index <= r->committed || index < r->term_first)", "index <= r->committed)"),
    ("entries are sent beyond the window", "raft_lead.c", " && p->flight_bytes < r->config.window_bytes", ""),
    ("a server that mends its log votes", "raft_elect.c", "!behind && r->hs.mend_index == 0 &&", "!behind &&"),
    ("fast path: the leader announces entries that are not on its disk", "raft_fast.c",
     "uint64_t index = r->log.durable;", "uint64_t index = r->log.last;"),
    ("fast path: a follower commits entries that are not on its disk", "raft_fast.c",
     "min_index(r->matched, r->log.durable)", "r->matched"),
    ("fast path: a follower commits an entry of an older term", "raft_fast.c",
     " && log_term(&r->log, index) == r->hs.term)", ")"),
    ("fast path: an announcement outlives its term", "raft_elect.c", "	r->leader_durable = 0;\n", ""),
    ("fast path: an announcement of an older term is accepted", "raft.c", "		RECEIVE(durable);\n",
     "if (h.term < r->hs.term && r->has_leader) { h.term = r->hs.term; h.from = r->leader - 1; } RECEIVE(durable);"),
    ("fast path: two of four voters are a quorum", "raft_fast.c", "#define VOTERS_MAX 3u", "#define VOTERS_MAX 4u"),
    ("fast path: a change of members does not suspend it", "raft_fast.c",
     "if (m->joint || m->index > r->committed)", "if (false)"),
    ("fast path: a learner counts", "raft_fast.c", " && follower_votes", ""),
    ("fast path: a leader without a vote counts", "raft_fast.c", " && leader_votes", ""),
    ("fast path: a follower under repair commits", "raft_fast.c",
     "if (under_repair(r) || r->installing)", "if (r->installing)"),
    ("fast path: a follower under repair confirms the leader", "raft_fast.c",
     "	if (under_repair(r))\n		return; /* A4 */\n", ""),
    ("fast path: a round's read index omits announced entries", "raft_read.c",
     "q->index = fast_read_index(r);", "q->index = r->committed;"),
    ("fast path: a follower's read index omits announced entries", "raft_fast.c",
     "p->answered.index = fast_read_index(r);", "p->answered.index = r->committed;"),
    ("fast path: a follower's read index covers only its own announcements", "raft_fast.c",
     "p->answered.index = fast_read_index(r);", "p->answered.index = max_index(r->committed, p->announced);"),
    ("fast path: a new leader answers before it knows what is committed", "raft_fast.c",
     "if (r->committed < r->term_first)", "if (false)"),
    ("fast path: any follower confirms the leader", "raft_fast.c", "p == NULL || !is_quorum_with(r, p))", "p == NULL)"),
    ("fast path: the leader gives out a read index that is not committed", "raft_read.c",
     " || q->index > r->committed)", ")"),
    ("fast path: a follower waits for an index that may never be committed", "raft_read.c",
     " && r->read_oldest.index <= r->committed)", ")"),
]


# What has to coincide for these is seldom drawn.
RARE = {
    "candidates on slow disks stay in lockstep",
    "members stay when their entry is taken back",
    "a vote that a crash takes back",
    "a joint configuration asks the new voters only",
    "a server that mends its log votes",
    "fast path: an announcement outlives its term",
    "fast path: an announcement of an older term is accepted",
    "fast path: a follower under repair commits",
    "fast path: a follower under repair confirms the leader",
}


# Likewise, of whole servers: the file with its folder.
SERVER_DEFECTS = [
    ("what a broken connection lost is not sent again", "daemon/node/node_forward.c",
     "	f->next = f->all.next; /* F3 */\n", ""),
    ("sessions end without a question to the other servers", "daemon/node/node_sessions.c",
     "s->shard == FEED_NO_SHARD ? open_questions(n, s) : 0;", "0;"),
    ("a server that was started again says that it heard nobody", "daemon/node/node_sessions.c",
     ".ago_ms = n->now_ms - heard_ms };", ".ago_ms = -1 };"),
    ("the leader forgets that who is cut off still answers", "daemon/node/node_sessions.c",
     "return heard_ms + timeout_ms / 3 + 1;", "return heard_ms;"),
    ("a server that is not heard believes in its leader", "daemon/raft/raft_follow.c",
     "	if (m->heard > r->contact_ms && m->heard <= r->now_ms)\n		r->contact_ms = m->heard;",
     "	r->contact_ms = r->now_ms;"),
    ("entries are acknowledged before they are durable", "daemon/raft/raft_follow.c",
     "r->matched < r->log.durable ? r->matched : r->log.durable, /* F3 */", "r->matched,"),
    ("fast path: a read index omits announced entries", "daemon/raft/raft_fast.c",
     "return max_index(r->committed, r->announced);", "return r->committed;"),
    ("a write that comes twice, or too early, is applied", "daemon/state/state_apply.c",
     "if (err == ZK_OK && q->number != x->number + 1)", "if (false)"),
    ("the results of numbered writes are not looked at", "daemon/state/state_apply.c",
     "	if (n->number <= l->last) {", "	if (false) {"),
    ("a session's first node survives it", "daemon/state/state_apply.c",
     "	for (size_t i = 0; i < count; i++) {\n		const struct znode *n = tree_at(s, all[i].handle);",
     "	for (size_t i = 1; i < count; i++) {\n		const struct znode *n = tree_at(s, all[i].handle);"),
    ("setData accepts a stale version", "daemon/state/state_ops.c",
     "if (!version_fits(q->version, znode_written(n).version))\n"
     "		return ZK_BAD_VERSION;\n	struct written",
     "if (q->version > znode_written(n).version)\n		return ZK_BAD_VERSION;\n	struct written"),
    ("delete accepts a stale version", "daemon/state/state_ops.c",
     "if (!version_fits(q->version, znode_written(n).version))\n"
     "		return ZK_BAD_VERSION;\n	int err",
     "if (q->version > znode_written(n).version)\n		return ZK_BAD_VERSION;\n	int err"),
    ("a check accepts a stale version", "daemon/state/state_ops.c",
     "return version_fits(q->version, znode_written(n).version) ?", "return q->version <= znode_written(n).version ?"),
    ("sequence numbers count deletions too", "daemon/state/state_ops.c",
     "k != NULL ? k->created : 0);", "k != NULL ? k->cversion : 0);"),
    ("cversion does not count deletions", "daemon/state/state_ops.c",
     "k->cversion = plus_one(k->cversion);", "k->cversion += came;"),
    ("a failed multi uses up sequence numbers", "daemon/state/state_ops.c",
     "	k->created = u->parent_created;\n", ""),
    ("a failed multi keeps its first operations", "daemon/state/state_multi.c",
     "txn_end(&c, &start, refused == count);", "txn_end(&c, &start, true);"),
    ("a failed multi reports success behind the failure", "daemon/state/state_multi.c",
     ": ZK_RUNTIME_INCONSISTENCY);", ": ZK_OK);"),
    ("a transaction ignores the level of its entry", "daemon/state/state_multi.c",
     "if (level < op_def(op.op)->level)", "if (false)"),
    ("a recursive delete goes by the order of siblings", "daemon/state/state_txn.c",
     "qsort(all, count, sizeof *all, newest_first);",
     "for (uint32_t i = 0; i < count / 2; i++) { struct subtree_node x = all[i]; all[i] = all[count - 1 - i]; "
     "all[count - 1 - i] = x; }"),
    ("a transaction's read of a missing node rolls it back", "daemon/state/state_txn.c",
     " && !(w->err == ZK_NO_NODE && op_def(w->op)->apply == OP_APPLY_READ);", ";"),
    ("replies have the creation time as mtime", "daemon/state/state_ops.c",
     ".mtime = st->mtime_ms,", ".mtime = st->ctime_ms,"),
    ("a jump of the wall clock counts as elapsed time", "daemon/node/node_time.c",
     "	t->unrecorded_ms = 0;\n	t->step_index = 0;", "	t->unrecorded_ms = 0;"),
    ("a TTL runs on the stored timestamp", "daemon/state/state_ttl.c",
     "	return elapsed_at(s, w.mzxid, w.mtime_ms);", "	return w.mtime_ms;"),
    ("a session's own member is not asked about it", "daemon/node/node_sessions.c",
     "n->members[i] == s->server_id", "n->members[i] != s->server_id"),
    ("a retried write loses its error code", "daemon/state/state_apply.c", "	r->err = v.err;\n", ""),
    ("a sync does not wait for the leader", "daemon/server/srv_sync.c",
     "	if (bytes <= c->barrier_bytes)", "	if (true)"),
    ("a silent client is not cut before its session ends", "daemon/server/srv_conn.c",
     "		conn_forget_session(s, c);\n		conn_cut(s, c);\n	}\n	return t;",
     "	}\n	return t;"),
    ("a client that comes back is told one event too few", "daemon/server/srv_renew.c",
     "srv_ring_after(q->s->config.ring, zxid);", "srv_ring_after(q->s->config.ring, zxid + 1);"),
    ("a replayed change finds only recursive watches", "daemon/server/srv_ring.c",
     "	find_parent(ret, rec.has_parent, r->hash_seed);", "	find_parent(ret, rec.has_parent, r->hash_seed + 1);"),
    ("who slept through its session is told of a lock that it had once", "recipes/grant.c",
     "	if (pando_session_left(g->client) == 0) {", "	if (false) {"),
    ("a waiter takes the lock when the two before it have gone, though there are more", "recipes/rc_claim.c",
     "k->more_ahead || replaced", "replaced"),
    ("a waiter takes the lock when one of the two before it has gone", "recipes/rc_claim.c",
     "k->ahead[0].name != NULL || k->ahead[1].name != NULL", "k->ahead[0].name != NULL"),
    ("the end of a connection is told after the answer about it", "daemon/server/srv_conn.c",
     "s->touches[i].generation == generation)", "false)"),
    ("a vote is not written to the log", "daemon/store/log/store_log.c",
     "	log_put(log, &r);\n	log->at.hard_state = *hs;", "	log->at.hard_state = *hs;"),
    ("the log is acknowledged before its sync", "daemon/store/log/store_log.c",
     "int rc = log->fs.ops->sync(log->fs.ctx, log->file);", "int rc = 0;"),
    ("the log goes on behind a new state as if it were the old one", "daemon/store/log/store_log.c",
     "	log_put(log, &r);\n	log->at.last_index = index;", "	log->at.last_index = index;"),
    ("a state file without the numbers of its sessions' writes", "daemon/store/db/store_fold.c",
     "	s->number = c->number;", "	s->number = 0;"),
    ("what a failed sync has left of the state file is believed", "daemon/store/db/store_db_vfs.c",
     "rc = wal_reload(f);", "(void)wal_reload;"),
    ("a state file without its sessions", "daemon/store/db/store_fold.c",
     "		fold_session(fold, c->kind, &c->session);\n", ""),
    ("a deposed leader's newest writes come before older ones", "daemon/node/node_forward.c",
     "	rt_list_move(&logged, &f->all);\n", ""),
    ("old words of a session are asked for again and again", "daemon/node/node_clock.c",
     "	if (due_ms >= now_ms - c->stalled_ms)\n		s->asked = 0;\n	return clock_due(c, s, now_ms);",
     "	if (clock_due(c, s, now_ms))\n		return true;\n	s->silent = 0;\n	s->asked = 0;\n	return false;"),
    ("a new leader writes entries for older programs", "daemon/node/node.c", "		keep_level(n);\n", ""),
    ("a watch of a tree is told of one node when it missed more", "libclient/core/cl_watch.c",
     "	if (cl->extended && h->zxid <= 0)\n", "	if (false)\n"),
    ("what a full disk did not take is forgotten when the file is cut", "daemon/store/db/store_db_vfs.c",
     "	if (rc != SQLITE_OK)\n		return rc; /* what has yet to be written stays */\n	f->flow.len = 0;\n",
     "	f->flow.len = 0;\n	if (rc != SQLITE_OK)\n		return rc;\n"),
    ("an event comes behind the answer that shows its change", "daemon/server/srv_feed.c",
     "if (!feed_changes(s, batch, r->zxid))", "if (!feed_changes(s, batch, r->zxid - 1))"),
    ("the check of a fenced write is skipped", "recipes/grant.c",
     "pando_multi_check(m, g->node, PANDO_ANY_VERSION);", "0;"),
    ("a torn end of the log is accepted", "daemon/store/log/store_log_batch.c",
     " || rec.crc != store_log_record_crc(*chain, p, rec.bytes)", ""),
    ("a state that comes has no sessions for the clock", "daemon/node/node.c",
     "	state_each_session(state, adopt_session, n);\n", ""),
    ("a new leader goes on with the deadlines that it had", "daemon/node/node_sessions.c",
     "	clock_begin(&n->clock, n->now_ms);\n", ""),
    ("who is given a state forgets whom it has heard", "daemon/node/node.c", "	n->knows_ms = n->now_ms;\n", ""),
    ("more writes are on their way than all clients may have", "daemon/server/srv_fair.c",
     " writes_without_renewals(s) < s->config.writes_in_flight_all &&", ""),
    ("a slow disk is asked for the same piece again and again", "daemon/raft/raft_snapshot_send.c",
     "if (p->wanted || ", "if ("),
    ("a snapshot chunk is sent again when its answer is late", "daemon/raft/raft_snapshot_send.c",
     "offset < s->sent && overtaken)", "offset < s->sent)"),
    ("the log is compacted during a snapshot transfer", "daemon/data/data_log.c",
     "upto = keep - 1;", "keep = 0;"),
    ("a slow leader stays", "daemon/node/node_speed.c", "	judge(n);\n", ""),
    ("a stranded joiner stays stranded", "daemon/node/node_admit.c",
     "a->empty_joiner = *ret_join;", "a->empty_joiner = false;"),
    ("a damaged log begins anew behind what is not durable", "daemon/data/data_start.c",
     "		o.before_mending = make_state_durable;\n", ""),
    ("the state file runs ahead of the durable log", "daemon/data/data_core.c",
     "(uint64_t)store_cut_mark(c->held->cut)->zxid > node_durable_index(r->node))", "false)"),
    ("a write stall never ends", "daemon/node/node_flow.c",
     "	if (checkpointed)\n		c->let_go_bytes = log_bytes;\n", ""),
    ("a disk that was full never has room again", "daemon/data/data_store.c",
     "	atomic_store(&r->gauges.disk_full, full);", "	atomic_store(&r->gauges.disk_full, full || was);"),
    ("the memory budget of other members is ignored", "daemon/node/node_memory.c",
     "if (p->tree_bytes != 0 &&", "if (false &&"),
    ("a member's larger memory budget is never noticed", "daemon/node/node_memory.c",
     "uint32_t i = place_of(m, h->from);", "uint32_t i = m->peer_count;"),
    ("a wiped server that joins votes at once", "daemon/node/node_admit.c",
     "*ret_join = a->answer == MEET_JOIN;", "*ret_join = false;"),
    ("a member that missed a change cannot answer the new leader", "daemon/node/node_admit.c",
     "		answer_stranger(a, fx->messages[i].to, now_ms);", "		continue;"),
    ("a wiped server founds a tree without waiting to be called", "daemon/node/node_meet.c",
     " || waited_ms < wait_ms", ""),
    ("a wiped server ignores a caller that its file does not name", "daemon/node/node_admit.c",
     "if (!formed || !h->lists_me || i == ADMIT_MEETING_MAX)", "if (true)"),
    ("a second tree is served on after the first has claimed its server", "daemon/node/node_claims.c",
     "		c->stopped = true; /* K1 */", "		return;"),
    ("an ensemble id is taken over for a second history", "daemon/node/node_admit.c",
     "s->counts_me = h->counts_me;", "s->counts_me = !formed;"),
    ("db.autocreate=false is not obeyed", "daemon/data/data_bootstrap.c",
     "return r->conf->db_autocreate || r->log != NULL ||", "return true ||"),
    ("a member that was away refuses one that was wiped meanwhile", "daemon/node/node_admit.c",
     "return h->members_index <= st.members_index;", "return true;"),
    ("a batch rewrites the block of the one before", "daemon/store/log/store_log.c",
     "options->format != 0 ? options->format : DISK_LOG_FORMAT", "1"),
    ("an orderly stop leaves the last batch unconfirmed", "daemon/store/log/store_log.c",
     "	if (rc != 0 || log->closed)\n		return rc;\n", "	return rc;\n"),
    ("the last mark shares its sector with what it confirms", "daemon/store/log/store_log.c",
     "rc = mark_apart(log);", "rc = store_log_mark(log);"),
    ("a restart or snapshot forgets the roles", "daemon/state/state_access.c",
     "	s->policy = policy_parse(znode_data(n), NULL);\n	return s->policy != NULL;", "	return true;"),
    ("a terminated session can be attached", "daemon/state/state_session.c", "!session_is_terminated(x) &&", ""),
    ("a terminated session expires after half its timeout", "daemon/node/node_sessions.c",
     "x->timeout_ms, before->shard", "x->timeout_ms / 2, before->shard"),
    ("a terminated session keeps its connection", "daemon/server/srv_feed.c", "		conn_terminate(s, c);\n", ""),
    ("grace: it begins when the server closes the connection, too", "daemon/server/srv_conn.c",
     "c->peer_closed ? c->grace_ms : 0", "c->grace_ms"),
    ("grace: the leader waits only half of it", "daemon/node/node_grace.c",
     "(int64_t)s->grace_ms + s->grace_ms / DRIFT_SHARE", "s->grace_ms / 2"),
    ("grace: the end of an earlier connection counts", "daemon/node/node_grace.c",
     " || s->generation != generation", ""),
    ("grace: it goes on after a reconnect", "daemon/node/node_clock.c",
     "	s->grace_ms = 0;\n	rt_heap_remove(&c->grace_queue, &s->grace_due);\n", ""),
    ("grace: it begins for an abandoned handshake that is applied late", "daemon/server/srv_handshake.c",
     "		/* nobody waits for it any more,",
     "		void *rt_realloc(void *, size_t);\n"
     "		s->touches = rt_realloc(s->touches, ++s->touch_cap * sizeof *s->touches);\n"
     "		if (c == NULL && r->err == ZK_OK && !opened)\n"
     "			s->touches[s->touch_count++] = (struct srv_touch){ .session_id = r->session.id,\n"
     "				.generation = r->session.generation, .grace_ms = 500 };\n"
     "		/* nobody waits for it any more,"),
    ("grace: the client counts from the answer to its ping", "libclient/core/cl_lease.c",
     "lease_extend(cl, cl->ping_ms);", "lease_extend(cl, cl->now_ms);"),
    ("grace: it cuts an older server's promise short", "libclient/core/cl_lease.c",
     "(same_session ? cl->timeout_ms : lease_length_ms(cl))", "lease_length_ms(cl)"),
    ("grace: a holder notices its end only while disconnected", "recipes/grant.c",
     "	g->times = 1;\n	watch_lease(g);", "	g->times = 1;"),
    ("grace: a lost lock's node stays in a session that survives", "recipes/grant.c",
     "	g->kind->drop(g); /* G1: also when the session turns out to live */", "	g->kind->expired(g);"),
    ("keys: a read does not wait for the leader", "daemon/server/srv_keys.c",
     "if (syncs && !sync_passed(s, c, frame_bytes))", "if (false)"),
    ("keys: a recent past is taken for the present", "daemon/server/srv_keys.c",
     "if (revision >= hold->info.revision ||", "if (revision + 2 >= hold->info.revision ||"),
    ("keys: a watch skips what the window has forgotten", "daemon/server/srv_keys_notice.c",
     "/* K3 */\n			return KEY_FORGOTTEN;",
     "return key_watch_rewind(w, (struct key_place){ floor + 1, 0 }), KEY_END;"),
    ("keys: a notice claims events that are still to come", "daemon/server/srv_keys_notice.c",
     "outcome == KEY_END ? hold->info.revision : draft.revision", "hold->info.revision"),
    ("keys: a watch repeats the revision before its start", "daemon/server/srv_keys_notice.c",
     "key_history_seek(history, id, w->next), true };",
     "key_history_seek(history, id, (struct key_place){ w->next.revision - (w->next.revision > "
     "hold_floor(hold) + 1), 0 }), true };"),
    ("keys: the window forgets without need", "daemon/server/srv_keys.c",
     "? key_history_floor(hold->s->config.key_history, hold->info.id) : 0", "? hold->info.revision : 0"),
    ("keys: a lease ends after half its time", "daemon/state/keys/keyspace_deadline.c",
     "now_ms + l->ttl_ms + 1", "now_ms + l->ttl_ms / 2"),
    ("keys: an expiry overrules a renewal before it", "daemon/state/keys/keyspace_lease.c",
     " || znode_created(tree_at(c->s, l->node)) != q->renewed_zxid", ""),
    ("keys: a lease never ends", "daemon/state/keys/keyspace_deadline.c",
     "now_ms + l->ttl_ms + 1", "now_ms + l->ttl_ms + 100000000"),
    ("history: a fold does not hide its last unknown state", "daemon/history/history_window.c",
     "fold_covers(&r->fold, w->zxid)", "fold_covers(&r->fold, w->zxid + 1)"),
    ("history: the state file does not wait for it", "daemon/data/data_core.c",
     "	if (taps_hold_cut(c))", "	if (false)"),
    ("history: a clock's step backwards is never noted", "daemon/history/history_queue.c",
     "if (last_ms == 0 || (time_ms >= last_ms &&", "if (time_ms < last_ms || last_ms == 0 || ("),
    ("history: a time in a flood means a later state", "daemon/history/history_time.c", " && !t.is_blurred", ""),
    ("history: folds that begin before the oldest zxid are overlooked", "daemon/history/history_index.c",
     "return position_after(0);", "return position_after(h->meta.oldest_zxid);"),
    ("consul: a lock is taken from its holder", "daemon/state/keys/keyspace_put.c",
     "p->old.lease != 0 && p->old.lease != q->lease ?", "false ?"),
    ("consul: any session can release a lock", "daemon/state/keys/keyspace_put.c",
     "q->lease != 0 && p->old.lease == q->lease", "p->old.lease != 0"),
    ("consul: LockIndex counts a holder twice", "daemon/state/keys/keyspace_put.c", "(p->old.lease == 0)", "1"),
    ("consul: a session that releases its locks expires early", "daemon/state/keys/keyspace_deadline.c",
     "now_ms + l->ttl_ms + 1", "now_ms + l->ttl_ms / (l->releases ? 2 : 1) + 1"),
    ("consul: a deleted key has no lock delay", "daemon/state/keys/keyspace_lease.c",
     "		if (l->lock_delay_ms > 0)\n", "		if (l->lock_delay_ms > 0 && l->releases)\n"),
    ("consul: a lock delay follows the wall clock", "daemon/state/keys/keyspace_lease.c",
     "!ttl_over(c->s, delay, c->elapsed_ms, 0)", "c->time_ms < delay->ctime_ms + ttl_of(delay)"),
    ("consul: a lock delay lasts until its znode is collected", "daemon/state/keys/keyspace_lease.c",
     " && !ttl_over(c->s, delay, c->elapsed_ms, 0)", ""),
    ("consul: a deletion does not raise a prefix's index", "daemon/state/keys/keyspace_span.c",
     "if (znode_kids(outer.v[i])->pzxid > zxid)", "if (is_single && znode_kids(outer.v[i])->pzxid > zxid)"),
    ("consul: a stale read runs ahead of the next index", "daemon/server/srv_keys_read.c",
     "int64_t last = keyspace_last_change(hold->ks, q->span);",
     "int64_t last = hold->space->flags & KEYS_SPACE_FLAG_STALE ? INT64_MAX "
     ": keyspace_last_change(hold->ks, q->span);"),
    ("consul: a deletion wakes no query", "daemon/server/srv_keys_watch.c",
     "!key_watch_wants(w, hit->deleted)",
     "!key_watch_wants(w, hit->deleted) || (hit->deleted && (w->flags & KEYS_WATCH_FLAG_SIGNAL))"),
    ("recipes: a semaphore has one lease too many", "common/locks/lock_queue.c",
     "(semaphore ? blockers.leases : 1)", "(semaphore ? blockers.leases + 1 : 1)"),
    ("recipes: a lease has its gate's token", "recipes/grant_semaphore.c",
     "&s->grant, k->fence", "&s->grant, s->gate.fence"),
    ("recipes: a writer does not wait for readers", "recipes/grant_line.c",
     "line_of(g)->write = true;", "line_of(g)->write = line_of(g)->claim.shared = true;"),
    ("recipes: a downgrade lets a writer in", "recipes/grant_line.c",
     "	rc_claim_ask(&l->turned);", "	rc_claim_ask(&l->turned); rc_claim_drop(&l->claim);"),
    ("recipes: a set of locks is held with its first", "recipes/grant_all.c", "++a->had < a->count", "false"),
    ("recipes: a set of locks is asked for in any order", "recipes/grant_all.c",
     "	qsort(parts, count, sizeof *parts, by_path);\n", ""),
    ("recipes: an old token is current", "recipes/grant_look.c", ".fence == fence)", ".fence != 0)"),
    ("recipes: a holder is listed as waiting", "recipes/grant_look.c", "	k->all->held += held;\n", ""),
    ("recipes: every holder is asked to let go", "recipes/rc_claim.c", "k->revoked = revocation(reply);",
     "k->revoked = k->shared || revocation(reply);"),
    ("recipes: an item is taken without a claim", "recipes/queue.c",
     "		pando_multi_create(m, t->item->taken, &node);\n", ""),
    ("recipes: an item is given back from a later session", "recipes/queue.c",
     "if (pando_session_id(c) != i->session)", "if (false)"),
    ("recipes: a delayed item is queued twice", "recipes/queue.c",
     "		pando_multi_delete(m, t->moving, PANDO_ANY_VERSION);\n", ""),
    ("recipes: a delayed item is lost", "recipes/queue.c", "		pando_multi_create(m, path, &node);\n", ""),
    ("recipes: a delayed item comes at once", "recipes/queue.c", "} else if (wait_ms <= 0) {",
     "} else if (t->moving != NULL) {"),
    ("recipes: the last free item is taken first", "recipes/queue.c", "t->scan.free[t->free_at++]",
     "t->scan.free[t->scan.free_count - ++t->free_at]"),
    ("recipes: a consumer sleeps through the creation of its queue", "recipes/queue.c",
     "	if (page->result != PANDO_NO_NODE)\n", "	if (true)\n"),
    ("recipes: a barrier's waiter passes at any event", "recipes/barrier.c",
     "l->czxid != 0 && l->czxid != reply->stat->czxid", "true"),
    ("recipes: a double barrier opens for one member too few", "recipes/barrier.c",
     "count >= s->barrier->count", "count + 1 >= s->barrier->count"),
    ("recipes: a member leaves a double barrier without waiting", "recipes/barrier.c",
     "} else if (in.count == 0) {", "} else if (in.count <= 1) {"),
    ("recipes: the end of an old round hits the next one", "recipes/barrier.c",
     "pando_multi_if(m, ready, PANDO_FIELD_MZXID, PANDO_EQUAL, s->stale_mzxid);", ""),
    ("recipes: an addition overwrites another", "recipes/counter.c", "reply->stat->version,", "PANDO_ANY_VERSION,"),
    ("recipes: a swap expects nothing", "recipes/counter.c",
     "		return PANDO_BAD_VERSION;", "		(void)old;"),
    ("recipes: a cache misses new data", "recipes/cache.c",
     "		want(k, event->path, false);",
     "		if (event->type == PANDO_EVENT_CREATED) want(k, event->path, false);"),
    ("recipes: a cache changes without an event", "recipes/cache.c", "	else if (!same)", "	else if (is_new)"),
    ("recipes: a member does not notice the loss of its node", "recipes/member.c",
     "o->path, m->watch,", "o->path, NULL,"),
    ("recipes: settings miss a change", "recipes/settings.c", "s->paths[i], s->watches[i],", "s->paths[i], NULL,"),
    ("recipes: a disabled instance is offered", "recipes/service.c", " && !s.face.disabled", ""),
]


def all_defects(servers):
    if servers:
        return [Defect(*fields) for fields in SERVER_DEFECTS]
    return [Defect(name, "daemon/raft/" + file, old, new) for name, file, old, new in DEFECTS]


def main():
    parser = argparse.ArgumentParser()
    add_options(parser)
    parser.add_argument("--count", type=int, default=100000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--minutes", type=int, default=0)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--servers", action="store_true")
    args = parser.parse_args()
    runs = ["--from", str(args.seed)]
    if args.servers:
        runs = ["--seed", str(args.seed), "--minutes", str(args.minutes)]
    target = "tests/sim/sim" if args.servers else "tests/sim/sim_raft"
    missed = 0
    with tempfile.TemporaryDirectory() as folder:
        planter = Planter(args, folder)
        for defect in all_defects(args.servers):
            if args.only not in defect.name or (args.quick and defect.name in RARE):
                continue
            begin = time.time()
            try:
                program = planter.plant(defect, target)
            except PlantError as error:
                print("not ok - %s: %s" % (defect.name, error))
                missed += 1
                continue
            ended = run([program, "--count", str(args.count)] + runs)
            found = ended.returncode != 0
            missed += not found
            said = next((line for line in ended.stdout.split("\n") if "failed" in line), ended.stdout.strip())
            print("%s - %s (%.1f s): %s" % ("ok" if found else "not ok", defect.name, time.time() - begin,
                                            said), flush=True)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
