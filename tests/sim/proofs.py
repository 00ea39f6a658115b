#!/usr/bin/env python3
"""Shows that checks can fail: plants a defect for each, and requires that very check to report it.

    proofs.py regressions|invariants|defects|fit [--quick] [--only PATTERN] [--source DIR] [--build DIR]

regressions  puts back the bugs that random runs have found. The scripted test of each must fail.
invariants   breaks each invariant of invariants.md. Seeds are tried in order, and a run that another check ends
             first does not count. --quick breaks only those that every seed must show.
defects      plants the other defects of whole servers in defects.py. Any check of a random run may report one.
fit          only checks that every defect still fits the source, and that every invariant has a proof.

The build must have made the programs. --only selects by the names of defects.
"""
import argparse
import re
import sys
import tempfile
from typing import NamedTuple

import defects
from plant import Defect, Planter, PlantError, add_options, run

KNOWN = {defect.name: defect for defect in defects.all_defects(servers=False) + defects.all_defects(servers=True)}
SIM = "tests/sim/sim"
SEEDS = 1000


class Runs(NamedTuple):
    target: str
    arguments: list[list[str]]
    scripted: bool  # then all must fail; otherwise one


def seeds(first=1, step=1, options=()):
    return Runs(SIM, [[*options, "--seed", str(first + i * step)] for i in range(SEEDS)], False)


def scenario(name):
    return Runs(SIM, [["--scenario", name, "--seed", str(seed)] for seed in (1, 2, 3)], True)


def unit(name):
    return Runs("tests/unit/" + name, [[]], True)


BAD_DISKS = seeds(options=["--scenario", "bad-disks"])

# Some workloads go by the seed's remainder. Leaving out the other seeds only saves time.
ANY, KEYS, CONSUL, HISTORY = seeds(), seeds(5, 5), seeds(3, 5), seeds(3, 5)
TERMINATE, AUDIT, AUDITED_ACLS, BACKUPS = seeds(6, 8), seeds(1, 3), seeds(7, 12), seeds(2, 4)
RECIPES, RECONFIGS = seeds(options=["--scenario", "recipes"]), seeds(options=["--scenario", "reconfigs"])
RAFT = Runs("tests/sim/sim_raft", [["--from", str(1 + 20 * i), "--count", "20"] for i in range(SEEDS)], False)
ARCHIVE = seeds(5, 40, ["--scenario", "archived-keys"])
LOCKS, QUERIES = (seeds(first, 5, ["--scenario", "busy-keys"]) for first in (5, 3))
CONTENDER = "daemon/core/etcd/etcd_contender.c"
BROKEN_PROMISE = "still believes|could end session|forgotten its last reply"
EXPIRY = "daemon/core/node/node_sessions.c"
CALM = scenario("reconfigs")
# Replaces the captures from before an entry with new ones, whose data and zxid agree.
LATE_CAPTURE = """if (e->origin.reads_bytes > 0 && e->payload.p[0] == DISK_ENTRY_KIND_%s) {
    void state_capture(const struct state *, struct rt_slice, struct feed_origin, struct feed_batch *);
    state_capture(n->state, rt_slice_of(e->payload.p + e->payload.len, origin.reads_bytes), origin, fb);
    struct feed_results *all = &fb->results[origin.shard];
    all->count--;
    all->v[all->count - 2] = all->v[all->count];
}
"""

# A proof is the runs, a pattern for their report, and a defect: its name in defects.py, or all its fields.
REGRESSIONS = [
    (unit("test_readiness"), "not ok.*saturated_disks", "disks: no patience while no other member is fit",
     "daemon/core/node/node_fitness.c", "if (has_report(n, i) &&", "if (fitness_is_fit(n, i, 0) &&"),
    (scenario("rejected-member"), BROKEN_PROMISE, "a refused connection passes for a dead member"),
    (scenario("replaced-member"), BROKEN_PROMISE, "a replacement takes its predecessor for dead"),
    (scenario("shorter-timeout"), BROKEN_PROMISE, "a handshake shortens its session's timeout",
     "daemon/core/node/node.c", "\ttimeouts_propose(n, payload, bytes);\n", ""),
    (scenario("late-handshake"), BROKEN_PROMISE, "a member forgets its answers on an earlier connection",
     "daemon/core/node/node_sessions.c", "if (before != NULL) /* S8 */", "if (false)"),
    (scenario("missed-move"), BROKEN_PROMISE, "a leader does not ask the member that a session has left",
     "daemon/core/node/node_sessions.c", "before->former |= bit_of(before->server_id);", ""),
    (scenario("stalled-holder"), "is not told", "a holder is told of its loss only once its connection fails"),
    (scenario("deaf-former-member"), "a takeover takes", "expiry: a new connection repeats no question",
     EXPIRY, "s->owing & reconnected", "0"),
    (scenario("late-restart"), "a takeover takes", "expiry: a predecessor counts from the restart",
     EXPIRY, "p.predecessor_ms", "n->now_ms"),
    (scenario("rebooted-host"), "a takeover takes", "expiry: a start counts as contact",
     EXPIRY, " && t->ago_ms < admitted_ago_ms", ""),
    (scenario("orderly-restart"), "a takeover takes", "expiry: a stop reports no client",
     "daemon/core/replica/replica_shard.c", "\tsrv_release_sessions(sh->srv);\n", ""),
    (unit("test_node_sessions"), "not ok.*without_end", "expiry: a member that never answers keeps its contact",
     EXPIRY, "if (open >> i & 1)", "if (false)"),
    (unit("test_node_sessions"), "not ok.*only_claims", "expiry: a member that only claims keeps its contact",
     EXPIRY, "if (open >> i & 1)", "if ((open & s->owing) >> i & 1)"),
    (unit("test_node_sessions"), "not ok.*process_that_returns", "expiry: a copy's answer stands",
     EXPIRY, "(s->silent & ~s->owing)", "s->silent"),
    (scenario("paused-waiter"), "gets the lock after", "who slept through its session is told of a lock that it had",
     "recipes/grant.c", "\tif (pando_session_left(g->client) == 0) {", "\tif (false) {"),
    (scenario("stalled-links"), "net_has_stall", "a connection is trusted while its peer is heard"),
    (Runs("tests/sim/sim_table", [["late_removal"]], True), "late_removal",
     "recipes: the end of an old round hits the next one", "recipes/barrier.c",
     "pando_multi_if(m, s->barrier->ready, PANDO_FIELD_MZXID, PANDO_EQUAL, s->stale_mzxid);", ""),
    (unit("test_raft_duel"), "not ok.*do_not_overtake", "candidates on slow disks stay in lockstep"),
    (Runs("tests/golden/golden_raft", [["tests/golden/raft/resync_is_durable.txt"]], True), "no quorum",
     "a resync is reported as finished before that is durable", "daemon/core/raft/raft_follow.c",
     "return under_repair(r) ?", "return r->hs.mend_index != 0 ?"),
    (unit("test_raft_snapshot"), "not ok.*begins_a_resync", "a resync restarts a snapshot",
     "daemon/core/raft/raft_lead.c",
     "if (p->progress != RAFT_NEEDS_STATE) /* a snapshot goes on", "/*"),
    (unit("test_meet"), "not ok.*gives_no_founder_a_majority", "a wiped server follows a founder that was cut off",
     "daemon/core/node/members/node_meet.c", "s->counts_me && self->may_found", "s->counts_me"),
    (unit("test_founding"), "not ok.*start_may_found", "a full disk costs the right to found",
     "daemon/disk/data/data_bootstrap.c", "if (!r->join && !r->conf->db_autocreate)", "if (false)"),
    (unit("test_history_detail"), "not ok.*before_the_oldest_zxid",
     "history: folds that begin before the oldest zxid are overlooked"),
    (unit("test_server_bounds"), "not ok.*take_turns_at_the_room", "the first connections always get to write",
     "daemon/core/server/admit/srv_fair.c", "rt_list_append(&f->want_room,",
     "rt_list_append(c->slot < 2 ? f->want_room.next : &f->want_room,"),
    (unit("test_node_ensemble"), "not ok.*raised_level", "a feature version is offered before it is committed",
     "daemon/core/node/node.c", "n->level : n->applied_level;", "n->level : n->level;"),
    (unit("test_node_ensemble"), "not ok.*raised_level", "an idle ensemble never commits its feature version",
     "daemon/core/node/members/node_members.c", "\tlog_level(n);\n", ""),
    (unit("test_server_bounds"), "not ok.*outcome_of_a_reconfig", "a reconfig's outcome exceeds the limit on writes",
     "daemon/core/server/admit/srv_fair.c", " || reconfig_is_answered(c)", ""),
    # The simulator's own bugs, for which it blamed the server.
    (unit("test_sim_disk"), "not ok.*outlives_its_name", "an open file loses its inode", "tests/lib/c/sim_disk.c",
     "d->inodes[i].held || ", ""),
    (unit("test_sim_disk"), "not ok.*undo_corruption", "a crash undoes corruption", "tests/lib/c/sim_disk.c",
     "w->bytes[at - w->offset] = f->now[at];", ";"),
    (scenario("lost-first-write"), "history is replaced", "a sole voter has a history before its first write",
     "tests/sim/sim_server.c", "bool tentative = leads &&", "bool tentative = false &&"),
    (scenario("founder-joins-its-joiner"), "do not become one ensemble", "the operator leaves joiners stranded",
     "tests/sim/sim_operator.c", "if (are_all_stranded(sim))", "if (false)"),
    (scenario("backdated-snapshot"), "only one clock", "a snapshot is taken to have its last entry's time",
     "tests/sim/sim_past.c", " || is_stamped_early(q, zxid, time_ms)", ""),
]

EARLY_EXPIRY = Defect("sessions have a quarter of their timeout", "daemon/core/node/node_clock.c",
                      "\ts->timeout_ms = timeout_ms;", "\ts->timeout_ms = timeout_ms /= 4;")

# By the words with which invariants.md begins each.
INVARIANTS = {
    "No TTL node": [
        (scenario("clock-jump"), "expires /.* ms to live", "a jump of the wall clock counts as elapsed time"),
        (scenario("clock-jump"), "TTL node does not expire", "no node expires", "daemon/core/state/state_ttl.c",
         "bool over = end_ms <= elapsed_ms;", "bool over = false; end_ms = elapsed_ms + AGAIN_MS;"),
    ],
    "A term has one leader": [
        (RAFT, "and so did server", "half of the voters is a majority"),
        (RAFT, "are committed|elected without it", "a vote for a log that is behind"),
        (CALM, "not the log that others have", "a follower changes what it logs", "daemon/core/raft/raft_follow.c",
         "\t\tto += e.payload.len;", "\t\tto[DISK_ENTRY_HEADER_BYTES - 1] ^= 1; to += e.payload.len;"),
    ],
    "After a crash": [
        (seeds(options=["--scenario", "power-failure"]), "had synced", "the log is acknowledged before its sync"),
        (ANY, "state file has entry", "the state file runs ahead of the durable log"),
    ],
    "All servers apply": [
        (RAFT, "applies another entry", "a follower commits what is not the leader's"),
        (CALM, "has another state", "one member has another digest", "daemon/core/node/node.c",
         "\tfb->mark.term = n->last_term;", "\tfb->mark.term = n->last_term; fb->mark.digest += n->leads;"),
    ],
    "An acknowledged write": [
        (ANY, "that entry is not this write", "a write is acknowledged with the zxid before it",
         "daemon/core/server/srv_feed.c", "\treply_write(s, c, r, one.xid);",
         "struct result x = *r; x.reply_zxid--; reply_write(s, c, &x, one.xid);"),
        (ANY, "in the model it does not", "a set is applied twice", "daemon/core/state/state_apply.c",
         "\t\twrite_run(c, &w);\n\tr->err",
         "{ if (op == WIRE_OP_SET_DATA) write_run(c, &w); write_run(c, &w); } r->err"),
        (ANY, "applied, and refused|was applied, and answered", "an applied write is reported as refused",
         "daemon/core/server/srv_feed.c", "\treply_write(s, c, r, one.xid);",
         "struct result x = *r; if (!c->extended && x.op == WIRE_OP_SET_DATA) x.err = ZK_SYSTEM_ERROR; "
         "reply_write(s, c, &x, one.xid);"),
    ],
    "A read shows its connection's": [
        (ANY, "an earlier reply had that zxid", f"a read sees its own later write, which is a {kind}",
         "daemon/core/node/node.c", "\t\tn->last_term = rc == 0 ?",
         LATE_CAPTURE % kind + "\t\tn->last_term = rc == 0 ?")
        for kind in ("REQUEST", "NUMBERED_REQUEST")
    ],
    "A session's writes": [
        (ANY, "is applied after its write", "what a broken connection lost is not sent again"),
    ],
    "Every entry changes the tree": [
        (ANY, "in the model it does not", "setData accepts a stale version"),
        (ANY, "bytes differ from the model's", "replies have the creation time as mtime"),
    ],
    "The log holds each write": [
        (ANY, "not the write that libpando was given", "libpando sets any version", "libclient/core/cl_request.c",
         "wire_set_data_request b = { .version = version }", "wire_set_data_request b = { .version = -1 }"),
        (ANY, "what libpando reports", "libpando mixes up a Stat", "libclient/core/cl_reply.c",
         "s->version, s->cversion,", "s->cversion, s->version,"),
    ],
    "A full disk or memory budget": [
        (seeds(options=["--scenario", "full-disk"]), "needs no disk space", "a full disk refuses every write",
         "daemon/core/server/srv_write.c", "return w->survey.grows &&", "return"),
        (ANY, "all disks have room", "growth is always refused", "daemon/core/server/srv_write.c",
         "(full_refuses_growth(&s->given) &&", "(true &&"),
        (scenario("small-member"), "memory budget of server", "the memory budget of other members is ignored"),
    ],
    "A read shows the tree": [
        (ANY, "after a sync that stands for|a linearizable read is as of", "a sync does not wait for the leader"),
        (ANY, "has read index", "fast path: a read index omits announced entries"),
    ],
    "A client receives every change": [
        (ANY, "but not of the", "an event comes behind the answer that shows its change"),
        (ANY, "is due|but not of the event", "a client that comes back is told nothing",
         "daemon/core/server/srv_renew.c", "srv_ring_after(q->s->config.ring, zxid);",
         "srv_ring_after(q->s->config.ring, q->s->zxid);"),
    ],
    "No watch event waits": [
        (scenario("recipes"), "has not woken", "a watching shard is not woken", "daemon/core/replica/replica_core.c",
         "atomic_load(&sh->watching)", "false"),
    ],
    "A session does not expire before its timeout": [
        (seeds(options=["--scenario", "handshakes"]), "still believes", "a lease counts from the answer to a handshake",
         "libclient/core/cl_session.c", "cl->spoke_ms = attempt->since_ms;", "cl->spoke_ms = cl->now_ms;"),
        (ANY, "although it was heard", *EARLY_EXPIRY),
        (ANY, "still believes in it", *EARLY_EXPIRY),
        (ANY, "in the model (it changes it|event)", "the end of a session hides its deletions",
         "daemon/core/state/state_apply.c", "\top_remove_node(c, handle, rt_slice_of(path, len));",
         "uint32_t told = c->fb->change_count; op_remove_node(c, handle, rt_slice_of(path, len)); "
         "c->fb->change_count = told;"),
    ],
    "Each reply promises": [
        (scenario("resynced-holder"), "forgotten its last reply", "expiry: a snapshot loses the last contact",
         "daemon/core/server/srv_feed.c", "\t\t\tconn_forget_session(s, c);",
         "{ c->heard_ms = 0; conn_forget_session(s, c); }"),
        (ANY, "would deny session", "expiry: a member forgets an open connection",
         EXPIRY, "if (!t->here || t->silent)", "if (true)"),
        (ANY, "could end session", "a session's own member is not asked about it"),
    ],
    "A client takes anything": [
        (ANY, "without contact", "contact is checked only when a turn begins", "daemon/core/replica/replica_shard.c",
         "\tsrv_check_contact(sh->srv, r->hooks.now_us(r->arg), atomic_load(&r->contact_ms));\n", ""),
    ],
    "The leader proposes a session's expiry": [
        (scenario("lost-answers"), "outlasts its client", "expiry: heartbeats alone renew a member's contact",
         "daemon/core/raft/raft_contact.c", "!is_late && r->now_ms >= p->denied_until_ms", "true"),
    ],
    "The same holds for a session": [
        (TERMINATE, "before the promise", "a terminated session expires after half its timeout"),
        (TERMINATE, "although the super user ended", "a terminated session keeps its connection"),
    ],
    "A client that is told it holds the lock": [
        (ANY, "gets the lock that client", "a waiter takes the lock when one of the two before it has gone"),
        (ANY, "gets the lock with number", "all holders have one token", "recipes/grant.c",
         "\tg->fence = fence;", "\tg->fence = 1;"),
        (ANY, "writes with fencing number", "the check of a fenced write is skipped"),
        (ANY, "is not told that|before client . is told", "a holder does not watch its session's time",
         "recipes/grant.c", "pando_timer_start(g->timer, may_shrink &&", "(void)(may_shrink &&"),
    ],
    "Servers redial": [
        (ANY, "never redialled", "a stalled connection is never redialled"),
        (ANY, "gives up a sound connection", "a connection is redialled every half minute",
         "daemon/core/node/node_links.c",
         "n->now_ms - l->heard_ms >= patience_ms;", "n->now_ms % 30000 < 1000;"),
    ],
    "A member whose log or state file hangs": [
        (seeds(options=["--scenario", "hung-followers"]), "has been frozen", "a member never falls behind",
         "daemon/core/node/node_readiness.c", "if (y->current && has_fallen_behind(n))", "if (false)"),
        (scenario("hung-state-files"), "server 4 has waited", "disks: an observer ignores its hung state file",
         "daemon/core/node/node_readiness.c", "!n->leads && i <", "!n->leads && n->votes && i <"),
        (scenario("hung-state-files"), "has waited", "disks: a leader insists on a successor whose log hangs",
         "daemon/core/node/node_transfer.c", "return progress_of(n, a", "return false && progress_of(n, a"),
        (scenario("saturated-disks"), "only busy", "disks: no patience for saturated disks",
         "daemon/core/node/node_readiness.c", "#define BUSY_SYNCS 8", "#define BUSY_SYNCS 0"),
        (BAD_DISKS, "no election can end", "disks: a stalled leader goes without a successor",
         "daemon/core/node/node_transfer.c", "	if (!log->hangs)\n",
         "	if (log->hangs && n->now_ms - log->synced_ms > 2000) raft_abstain(n->raft);\nif (!log->hangs)\n"),
        (scenario("all-stall"), "no other would", "disks: a member ignores that nobody commits",
         "daemon/core/node/node_readiness.c", "if (h->term != n->now.term)", "if (true)"),
    ],
    "A semaphore never": [
        (RECIPES, "holders share", "recipes: a semaphore has one lease too many"),
        (RECIPES, "read-write lock: it gets a lock", "recipes: a writer does not wait for readers"),
        (RECIPES, "set of locks: ", "recipes: a set of locks is held with its first"),
    ],
    "A queue's item": [
        (RECIPES, "loses or copies", "recipes: a delayed item is lost"),
        (RECIPES, "not its own", "recipes: an item is taken without a claim"),
        (RECIPES, "comes too early", "recipes: a delayed item comes at once"),
        (RECIPES, "is free", "recipes: the last free item is taken first"),
    ],
    "Nobody passes a barrier": [
        (RECIPES, "never lifted", "recipes: a barrier's waiter passes at any event"),
        (RECIPES, "were never there", "recipes: a double barrier opens for one member too few"),
        (RECIPES, "works in round", "recipes: a member leaves a double barrier without waiting"),
    ],
    "An addition to a counter": [
        (RECIPES, "its sum is|has had 0 effects", "recipes: an addition overwrites another"),
        (RECIPES, "did not expect", "recipes: a swap expects nothing"),
        (RECIPES, "its cache has", "recipes: a cache changes without an event"),
        (RECIPES, "half a change", "recipes: a change of settings leaves out a layer",
         "recipes/settings/settings_past.c",
         "good = l->touched ?", 'good = l->touched && strcmp(l->name, "web") == 0 ?'),
        (RECIPES, "not the record", "recipes: a change of settings has the wrong number",
         "recipes/settings/settings_past.c",
         "w->number = number_of(reply", "w->number = 1 + number_of(reply"),
    ],
    "Once the faults are repaired, every recipe": [
        (RECIPES, "is stuck at the", "recipes: a cache misses new data"),
    ],
    "In one run of five": [
        (HISTORY, "than it had|is not listed|was not there", "history: folds hide nothing",
         "daemon/history/history_overlay.c", "fold_covers(&r->fold, w->zxid)", "false"),
        (HISTORY, "history.*without a reason", "history: it is pruned without a bound",
         "daemon/history/history_prune.c", "(h->options.max_age_ms > 0 && head", "(head"),
        (HISTORY, "keeps no history", "history: it never resumes", "daemon/history/history_prune.c",
         "\t\thistory_resume(h);", "\t\t;"),
    ],
    "In one run of three, every server keeps an audit log": [
        (scenario("narrow-snapshot"), "has left out a change", "audit: creations make no line",
         "daemon/audit/audit_entry.c", '? "create"', "? NULL"),
        (AUDIT, "is not the next", "audit: a replay repeats the beginning of an entry",
         "daemon/audit/audit_queue.c",
         "? before.more : all;", "? all : all;"),
        (AUDIT, "names another session", "audit: lines have no session", "daemon/audit/audit_entry.c",
         "\taudit_put_session(out, entry->session_id);\n", ""),
        (AUDIT, "audit log has a gap", "history: the state file does not wait for it"),
        (AUDITED_ACLS, "missing from the audit log", "audit: a refused read has no path",
         "daemon/core/server/srv_audit.c",
         "event.path = first;", ";"),
    ],
    "A client's reconfig": [
        (CALM, "does not show its change", "a reconfig is answered at once", "daemon/core/server/srv_reconfig.c",
         "write_number);\n\t\t\treturn WAIT_ANSWER;", "write_number); c->reconfig.err = q.config_version != -1 ? "
         "ZK_BAD_VERSION : denied ? ZK_NO_AUTH : ZK_OK;"),
        (RECONFIGS, "had to be refused", "anybody may reconfigure", "daemon/core/server/srv_reconfig.c",
         "denied ? SRV_RECONFIG_DENIED : write_number", "write_number"),
        (CALM, "refused without a reason", "nobody may reconfigure", "daemon/core/server/srv_reconfig.c",
         "denied ? SRV_RECONFIG_DENIED : write_number", "SRV_RECONFIG_DENIED"),
    ],
    "A backup": [
        (BACKUPS, "backup lacks", "backup: it does not wait for the state file", "daemon/disk/data/data_backup.c",
         "return st.written_index < t->request->index;", "return false;"),
        (BACKUPS, "backup is not its state", "backup: checkpoints overwrite it", "daemon/disk/store/db/store_copy.c",
         "if (c->places[page] == 0)", "if (false)"),
        (BACKUPS, "who may take a backup", "backup: anybody may take one", "daemon/core/server/srv_backup.c",
         "if (s->config.backup_access == SRV_BACKUP_LOOPBACK && c->peer.loopback)", "if (true)"),
    ],
    "Nobody founds a second ensemble": [
        (scenario("wiped-founder"), "founds a second", "a wiped server founds a tree without waiting to be called"),
        (scenario("second-tree"), "serves a second tree",
         "a second tree is served on after the first has claimed its server"),
    ],
    "Unless a fault disturbs a snapshot": [
        (scenario("narrow-snapshot"), "again, though none was lost", "every acknowledgement rewinds a snapshot",
         "daemon/core/raft/raft_snapshot_send.c", "else if (offset < s->sent && overtaken)", "if (offset < s->sent)"),
        (scenario("narrow-snapshot"), r"queues \d+ ms of a snapshot", "a snapshot ignores its window",
         "daemon/core/raft/raft_snapshot_send.c", "min_u64(s->arrived + s->window_bytes, s->limit);",
         "min_u64(s->sent + s->window_bytes, s->limit);"),
        (scenario("narrow-snapshot"), "has compacted the log", "the log is compacted during a snapshot transfer"),
    ],
    "A member frees its tree": [
        (scenario("failed-snapshot"), "beside its old tree", "a snapshot is loaded at once",
         "daemon/disk/data/data_core.c", "? INSTALL_FLUSH : INSTALL_LOAD", "? INSTALL_LOAD : INSTALL_LOAD"),
        (scenario("failed-snapshot"), "votes without a tree", "a member votes while it loads a snapshot",
         "daemon/core/raft/raft_elect.c", "  !r->installing;", "  true;"),
    ],
    "Every queue stays": [
        (ANY, "most->writes_in_flight_all", "more writes are on their way than all clients may have"),
        (RAFT, "flight_bytes|window_bytes", "entries are sent beyond the window"),
        (scenario("narrow-snapshot"), "pile up", "a slow disk is asked for the same piece again and again"),
    ],
    "A run frees": [
        (CALM, "blocks of memory leak", "a reconfig leaks", "daemon/core/server/srv_reconfig.c",
         "\trt_buf_done(&detail);\n", ""),
    ],
    "No two clients believe": [
        # The checks below catch any fault of a server first, so this one is the simulated client's.
        (CONSUL, "both believe", "consul: a client outstays its TTL", "tests/sim/sim_consul.c",
         "s->renewed_us + safe_ms * MS", "INT64_MAX"),
    ],
    "A session does not expire before its TTL": [
        (CONSUL, "of its TTL", "consul: a session that releases its locks expires early"),
    ],
    "Nobody acquires a key": [
        (CONSUL, "of its lock delay", "consul: a deleted key has no lock delay"),
        (CONSUL, "but the model", "consul: a lock delay lasts until its znode is collected"),
    ],
    "Keys and replies follow": [
        (CONSUL, "but the model", "consul: a lock is taken from its holder"),
        (CONSUL, "LockIndex does not count", "consul: LockIndex counts a holder twice"),
    ],
    "A query's index": [
        (CONSUL, "index is older|index has gone back", "consul: a deletion does not raise a prefix's index"),
        (CONSUL, "consistent read misses", "consul: a consistent read does not wait for the leader"),
        (QUERIES, "older than the index", "consul: a stale query does not catch up",
         "daemon/core/consul/consul_query.c", "!q->allows_stale || q->catches_up", "true"),
        (CONSUL, "sleeps through|is not woken", "consul: a deletion wakes no query"),
    ],
    "Once the faults are repaired, sessions": [
        (CONSUL, "session of Consul's does not expire", "keys: a lease never ends"),
    ],
    "Writes, and reads that are not serializable": [
        (KEYS, "linearizable read misses", "keys: a read does not wait for the leader"),
        (KEYS, "read is not the model's", "keys: a recent past is taken for the present"),
    ],
    "A watch gets each": [
        (KEYS, "another event than the next", "keys: a watch repeats the revision before its start"),
    ],
    "A revision is called compacted": [
        (ARCHIVE, "compacted without a reason", "keys: the state file overtakes the archive"),
    ],
    "No lease ends early": [
        (KEYS, "after its renewal", "keys: a lease ends after half its time"),
        (scenario("renewal-at-new-leader"), "acknowledged renewal", "renewal: before the term's first entry",
         "daemon/core/node/node_renewals.c", "n->last_term != n->now.term", "false"),
        (scenario("renewal-at-old-leader"), "acknowledged renewal", "renewal: without a majority",
         "daemon/core/node/node_renewals.c", "p->round <= confirmed && ", ""),
        (scenario("renewal-in-stall"), "acknowledged renewal", "renewal: after the expiry is proposed",
         "daemon/core/state/keys/keyspace_deadline.c", "l == NULL || l->is_expiring", "l == NULL"),
        (scenario("renewal-after-revocation"), "after its end", "renewal: ahead of a revocation",
         "daemon/core/node/node_renewals.c", "revocations[i].id == id", "revocations[i].id == 0"),
        (KEYS, "a lease does not expire", "keys: a lease never ends"),
    ],
    "Only the oldest contender": [
        (LOCKS, "not first in its queue", "dialect: a contender whose key has gone holds the lock", CONTENDER,
         "ahead.succeeded ? CONTENDER_HOLDING : CONTENDER_EXPIRED", "CONTENDER_HOLDING"),
        (LOCKS, "loses its lock", "dialect: a late clean-up deletes the key of a later call", CONTENDER,
         "KEYS_TARGET_MOD_REVISION, queued", "KEYS_TARGET_CREATE_REVISION, queued"),
        (LOCKS, "loses its lock", "dialect: a holder's repeated call leaves the queue", CONTENDER,
         "c->must_leave = own.succeeded", "c->must_leave = true"),
        (LOCKS, "is not woken", "dialect: a waiter watches only from now on", CONTENDER, "c->looked + 1", "0"),
    ],
    "The servers become one ensemble": [
        (ANY, "nobody leads|do not become one", "nobody votes", "daemon/core/raft/raft_elect.c",
         "h->term == r->hs.term && !behind", "false"),
    ],
    "Every member catches up": [
        (ANY, "does not catch up", "no snapshot is sent", "daemon/core/raft/raft_snapshot_send.c", "if (p->wanted || ",
         "if (true || "),
        (ANY, "no answer", "no write is admitted", "daemon/core/server/admit/srv_fair.c",
         "return !s->given.stop_writes &&", "return false &&"),
    ],
    "The sessions of dead clients": [
        (ANY, "sessions live on", "no session expires", *EARLY_EXPIRY[1:3],
         "\ts->timeout_ms = timeout_ms = 100000000;"),
    ],
    "A leader that is far slower": [
        (scenario("slow-leader"), "far slower than the others", "a slow leader stays"),
        (scenario("all-slow"), "no slower than the others", "every leader takes itself for slow",
         "daemon/core/node/node_transfer.c", "NODE_NOT_SLOW, .to", "NODE_SLOW_DISK, .to"),
    ],
}

# Random runs seldom find these defects of defects.py.
SCRIPTED = [
    (Runs("tests/golden/golden_raft", [["tests/golden/raft/contact.txt"]], True), "expected",
     "a server that is not heard believes in its leader"),
    (unit("test_db"), "not ok.*restart_after_a_failed_sync",
     "what a failed sync has left of the state file is believed"),
    (unit("test_forward"), "not ok.*old_writes_before_new", "a deposed leader's newest writes come before older ones"),
    (unit("test_node_sessions"), "not ok.*while_no_client_can_connect",
     "a new leader goes on with the deadlines that it had"),
    (unit("test_node_sessions"), "not ok.*keeps_what_was_heard", "who is given a state forgets whom it has heard"),
    (unit("test_replica"), "not ok.*not_dated_before_a_pause", "a request is dated before a pause"),
    (unit("test_node_ensemble"), "not ok.*keeps_the_level", "a new leader writes entries for older programs"),
    (unit("test_admit_restart"), "not ok.*another_directory",
     "a member that was away refuses one that was wiped meanwhile"),
    (unit("test_server"), "not ok.*cut_when_asked_about", "a silent client is not cut before its session ends"),
    (unit("test_log"), "not ok.*mark_once", "an orderly stop leaves the last batch unconfirmed"),
    (unit("test_log"), "not ok.*lost_end", "the last mark shares its sector with what it confirms"),
    (unit("test_log_blocks"), "not ok.*every_step_of_recovery", "a torn end of the log is accepted"),
    (unit("test_founding"), "not ok.*only_with_its_initialize_file", "db.autocreate=false is not obeyed"),
    (unit("test_server_grace"), "not ok.*close_by_the_server",
     "grace: it begins when the server closes the connection, too"),
    (unit("test_client_grace"), "not ok.*longer_lease", "grace: it cuts an older server's promise short"),
    (scenario("stalled-holder"), "is not told", "grace: a holder notices its end only while disconnected"),
    (Runs("tests/sim/sim_table", [["consumer"]], True), "is_served",
     "recipes: a consumer sleeps through the creation of its queue"),
    (Runs("tests/sim/sim_table", [["waiters_give_up"]], True), "pando_grant_held",
     "a waiter takes the lock when the two before it have gone, though there are more"),
    (Runs("tests/golden/golden_raft", [["tests/golden/raft/state_over_entries.txt"]], True), "expected",
     "entries are acknowledged before they are durable"),
    (Runs("tests/golden/golden_state", [["tests/golden/state/session.txt"]], True), "expected",
     "a write that comes twice, or too early, is applied"),
    (unit("test_node_sessions"), "not ok.*says_what_it_remembers",
     "a server that was started again says that it heard nobody"),
    (unit("test_node_sessions"), "not ok.*predecessor_is_kept", "the leader forgets that who is cut off still answers"),
    (unit("test_txn"), "not ok.*newest_node_first", "a recursive delete goes by the order of siblings"),
    (unit("test_log_read"), "not ok.*are_read_back", "the log goes on behind a new state as if it were the old one"),
    (unit("test_db_space"), "not ok.*outlives_a_truncation",
     "what a full disk did not take is forgotten when the file is cut"),
    (unit("test_flow"), "not ok.*only_a_checkpoint_frees_log", "a write stall never ends"),
    (unit("test_admit_restart"), "not ok.*stranded_joiner", "a stranded joiner stays stranded"),
    (unit("test_admit_restart"), "not ok.*added_while_it_was_away",
     "a member that missed a change cannot answer the new leader"),
    (unit("test_admit_restart"), "not ok.*file_does_not_name",
     "a wiped server ignores a caller that its file does not name"),
    (unit("test_admit_meet"), "not ok.*process_that_it_counted", "an ensemble id is taken over for a second history"),
    (unit("test_client_grace"), "not ok.*sending_of_an_answered_ping",
     "grace: the client counts from the answer to its ping"),
]


def remaining_proofs():
    """For the defects of whole servers that prove no regression test or invariant."""
    named = {proof[2] for some in (REGRESSIONS, SCRIPTED, *INVARIANTS.values()) for proof in some}
    workloads = {"keys": KEYS, "consul": CONSUL, "history": HISTORY, "recipes": RECIPES}
    any_seeds = seeds(1, 10, ["--count", "10"])
    yield from SCRIPTED
    for name, *_ in defects.SERVER_DEFECTS:
        if name not in named:
            yield workloads.get(name.split(":")[0], any_seeds), "failed", name


def check_lists(planter):
    """Counts the page's bullets without a proof, the reverse, and what no longer fits the source."""
    page = (planter.source / "docs/internals/invariants.md").read_text().partition("\n## Faults")[0]
    bullets = [" ".join(text.split()) for text in re.findall(r"^- (.*(?:\n  .*)*)", page, re.M)]
    faults = ["no proof for: " + text[:80] for text in bullets if not text.startswith(tuple(INVARIANTS))]
    faults += ["not in the manual: " + words for words in INVARIANTS if not any(b.startswith(words) for b in bullets)]
    own = [Defect(*proof[2:]) for some in (REGRESSIONS, SCRIPTED, *INVARIANTS.values()) for proof in some if proof[3:]]
    for defect in *KNOWN.values(), *own:
        try:
            planter.text_with(defect)
        except PlantError as error:
            faults.append(f"{defect.name}: {error}")
    for fault in faults:
        print("not ok - " + fault)
    return len(faults)


def prove(planter, runs, pattern, defect, limit):
    """Returns whether the check has reported the defect, and the report or what came instead."""
    program = planter.plant(defect, runs.target)
    instead = "nothing fails"
    for arguments in runs.arguments[:limit]:
        ended = run([program, *arguments], cwd=planter.source)
        lines = ended.stdout.splitlines() if ended.returncode != 0 else []
        report = next((line for line in lines if re.search(pattern, line)), None)
        if lines and report is None:
            instead = next((line for line in lines if re.search("failed|not ok", line)), lines[-1])
        if (report is None) == runs.scripted:
            break
    # No other test runs most of these seeds, so one may fail by itself.
    seed = report and not runs.scripted and runs.target == SIM and re.match(r"seed (\d+)", report)
    if seed and run([str(planter.build / SIM), *arguments, "--seed", seed[1], "--count", "1"]).returncode != 0:
        return False, "this fails without the defect too: " + report
    return report is not None, report or instead


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["regressions", "invariants", "defects", "fit"])
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--count", type=int, default=SEEDS, help="of runs for one proof, at most")
    add_options(parser)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        planter = Planter(args, scratch)
        if args.what == "fit":
            return 1 if check_lists(planter) else 0
        proofs, failures = REGRESSIONS, 0
        if args.what == "invariants":
            proofs = [proof for some in INVARIANTS.values() for proof in some]
        elif args.what == "defects":
            proofs = remaining_proofs()
        for runs, pattern, name, *fields in proofs:
            if not re.search(args.only, name) or (args.quick and not runs.scripted):
                continue
            defect = Defect(name, *fields) if fields else KNOWN[name]
            try:
                proven, report = prove(planter, runs, pattern, defect, args.count)
            except PlantError as error:
                proven, report = False, error
            failures += not proven
            print(f"{'ok' if proven else 'not ok'} - {name}: {report}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
