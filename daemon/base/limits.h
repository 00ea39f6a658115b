/* Every bound of the daemon, in one place: value, what happens there, and why it is what it is.
 *
 * First the limits: what clients can bring a server to hold or to wait for. Each is a key of pando.conf(5), whose
 * default stands here, and each has a metric of mntr that counts how often it bit (pandod(8), LIMITS). Then the sizes
 * of portions: how work is cut, so that nobody waits long for anybody; nothing is ever refused for them. */
#ifndef PANDO_BASE_LIMITS_H
#define PANDO_BASE_LIMITS_H

#include <stdint.h>

/* --- limits. The defaults are plain decimal numbers, which conf_keys.c turns into text. */

/* Key jute.maxbuffer: a request frame above it ends its connection (ZooKeeper: 0xfffff). */
#define LIMIT_FRAME_BYTES 1048575

/* Key maxReplyBytes: a reply above it becomes an error; what waits for one client above it ends that
 * connection. Requests' limit does not hold for replies: clients rely on large listings. */
#define LIMIT_REPLY_BYTES 67108864 /* 64 MiB */

/* Key maxUnreadBytes: replies waiting for a client that does not read; above it no more of its requests are looked
 * at. */
#define LIMIT_UNREAD_BYTES 1048576 /* 1 MiB */

/* Key closeTimeoutMs: how long a connection that is to be closed may take to read its last replies. */
#define LIMIT_CLOSE_MS 10000

/* Key maxOutstandingPerConnection: writes of one connection on their way; above it its requests wait. */
#define LIMIT_WRITES_IN_FLIGHT 1024

/* Key maxOutstandingBytesPerConnection: the bytes of these requests; above it (but for one) further ones wait. */
#define LIMIT_WRITE_BYTES_IN_FLIGHT 4194304 /* 4 MiB */

/* Key globalOutstandingLimit: writes of all connections on their way; above it their requests wait. */
#define LIMIT_WRITES_IN_FLIGHT_ALL 100000

/* Key maxPendingBytes: entries in memory that are not applied yet; above it shards hold their proposals back. */
#define LIMIT_PENDING_BYTES 268435456 /* 256 MiB */

/* Key maxPendingRows: changes that the state file does not have yet, those that are just being written to it included;
 * above it shards hold their writes back, and a little before that for a part of the time. With more nodes in the state
 * file as many may wait as it has. A start applies them again, at more than a million a second: so it takes as long as
 * the tree is large, whatever was written before. */
#define LIMIT_PENDING_ROWS 1000000

/* Key maxPendingLogBytes: log that the state file does not have yet, and that can therefore not be let go of; above it
 * shards hold their writes back, so that the data folder has a bound. So much is kept anyway (logRetainBytes). */
#define LIMIT_PENDING_LOG_BYTES 1073741824 /* 1 GiB */

/* Key maxWatchBytesPerConnection: memory of the watches of one connection, paths included; above it a request that
 * would leave one is refused. By default it follows the memory budget, and is at least this. */
#define LIMIT_WATCH_BYTES 33554432 /* 32 MiB */

/* Key maxIdentityBytesPerConnection, which can only be less: identities that one connection may gather with addauth;
 * what would pass it is refused. They go into every entry of its writes. */
#define LIMIT_IDENTITY_BYTES (8u << 10)

/* Key maxClientBytes: buffers and watches of all connections of all ports together; see pool.h. Else ten thousand
 * clients could each do what one may. */
#define LIMIT_CLIENT_BYTES 1073741824 /* 1 GiB */

/* Key memoryBudgetBytes, at least: node/node_budget.h divides it, and caps several of the other limits. */
#define LIMIT_BUDGET_MIN_BYTES (16 << 20)

/* Key maxSessions: with more, nobody is given a new one; those that are there go on. A session outlives its connection,
 * so that the limit of these does not bound them. */
#define LIMIT_SESSIONS 1000000

/* Key watchHistoryBytes: what happened to nodes lately, for clients that come back and register their watches again.
 * Whoever was away for longer gets less exact events. */
#define LIMIT_HISTORY_BYTES 33554432 /* 32 MiB */

/* Key keyHistoryBytes: past revisions of keyspaces. A read or watch that needs an older one is told that it is
 * compacted. */
#define LIMIT_KEY_HISTORY_BYTES 67108864 /* 64 MiB */

/* The pairs that a read of keys sorts by something other than their keys, which it does in one go. */
#define LIMIT_KEY_SORT_BYTES (8u << 20)

/* Different events of one kind that get a line of their own in the audit log within audit.aggregateMs, a quarter of
 * them for one address; further ones are only counted. Successful logins have more, for clients that all reconnect at
 * once. (Lines that wait to be written are bounded by the key audit.bufferBytes.) */
#define LIMIT_AUDIT_EVENTS 256u
#define LIMIT_AUDIT_LOGINS 2048u

/* HTTP adds at most this part of the memory budget to the pool, and half as much if it only serves monitoring. */
#define LIMIT_HTTP_BUDGET_FRACTION 8u
/* Connections to an HTTP port above its limits, on which only probes and monitoring are served. */
#define LIMIT_HTTP_EXTRA_CONNECTIONS 32u

/* I/O threads, see the key ioThreads; more never help before the core thread is the bottleneck. */
#define LIMIT_IO_THREADS 8u

/* Of the open files that the system permits, those that no client's connection gets, or a quarter when that is less:
 * for the log's next segment, the state file and other servers. */
#define LIMIT_FILES_KEPT 256u

/* Passwords longer than this in a handshake are wrong without a look at them; ours have 16 bytes. Part of the
 * formats, as is what all servers have to judge alike: see schema/disk.def. */
#define LIMIT_PASSWD_BYTES 16u

/* What the server adds to a request frame in its entry: session, number, identities. A log segment holds the
 * largest entry: the configuration sees to it. */
#define LIMIT_ENTRY_EXTRA_BYTES (16u << 10)

/* Children that one multiRead lists in all. It is answered under one hold of the tree's lock. */
#define LIMIT_MULTI_READ_CHILDREN 1000000u

/* --- portions */

/* Reads that a shard serves, and bytes of replies that it makes, before it lets the tree go (some 200 us). */
#define LIMIT_TURN_READS 1024u
#define LIMIT_TURN_REPLY_BYTES (256u << 10)
/* Connections that take more of that queue among themselves, so a light reader waits for one of them, not for all. */
#define LIMIT_LIGHT_TURN_BYTES (16u << 10)

/* Children of a node that a listing passes under one hold of the tree's lock (some 200 us). */
#define LIMIT_SLICE_CHILDREN 2048u
/* What may be created and deleted below a node while it is listed in slices; above it the rest is read at once. */
#define LIMIT_LISTING_CHANGES_BYTES (1u << 20)

/* A page of children: how many it has, how many are examined for it, and the bytes of its names and details. */
#define LIMIT_PAGE_CHILDREN 2048u
#define LIMIT_PAGE_SCAN_CHILDREN 4096u
#define LIMIT_PAGE_PEEK_CHILDREN 64u
#define LIMIT_PAGE_BYTES (1u << 20)
#define LIMIT_INTERNAL_PAGE_CHILDREN 10000u /* for the HTTP API */
/* Children that are added to a new index under one hold of the tree's lock. */
#define LIMIT_INDEX_SLICE_CHILDREN 128u
/* Indexes of one znode that have only the children with certain marks. Other marks are found by a scan. */
#define LIMIT_FILTERED_INDEXES 4u
/* An index that nobody reads lasts for as many changes as it had children, plus so many. One that is half built lasts
 * for far more, or busy writers would keep it from being finished. */
#define LIMIT_INDEX_IDLE_CHANGES 1024u
#define LIMIT_INDEX_BUILD_CHANGES (1u << 20)
/* It also goes once it has been unread for a whole period, and for one more for so many children. Building it takes
 * about a hundredth of that time, which is all that readers can gain by waiting for it to go. */
#define LIMIT_INDEX_PERIOD_MS 60000
#define LIMIT_INDEX_PERIOD_CHILDREN 500000u
/* Once all indexes take so much, small directories and lists of marks get no new ones. */
#define LIMIT_INDEX_BYTES (1u << 20)
#define LIMIT_INDEX_BYTES_PER_NODE 16u

/* Connections that are read in one turn of a loop; the others in the next. Each takes a buffer until it is served, and
 * its socket is still in the processor's cache when the answer leaves. */
#define LIMIT_TURN_CONNS 256u

/* Bytes read from one connection in one turn of its loop; a larger frame is read over several turns. */
#define LIMIT_READ_BYTES (64u << 10)

/* Bytes of watch events that a shard makes before they are sent, in the middle of a change if need be: thousands may
 * watch one, and its path may be long. */
#define LIMIT_TURN_EVENT_BYTES (16u << 20)

/* The reads of one connection that its later writes may pass (server/srv_defer.c): the nodes that they name, and the
 * expected size of their replies. */
#define LIMIT_DEFERRED_NODES 4096u
#define LIMIT_DEFERRED_BYTES (4u << 20)
/* Those of a shard. Beyond it, each connection may have LIMIT_TURN_REPLY_BYTES. */
#define LIMIT_DEFERRED_BYTES_ALL (8u << 20)

/* Bytes that a shard proposes in one turn; above it requests wait for the next. */
#define LIMIT_TURN_PROPOSAL_BYTES (8u << 20)

/* Fair admission of writes (server/srv_fair.c). A write costs its bytes and this overhead. */
#define LIMIT_WRITE_OVERHEAD_BYTES 512u
/* The allowance of a connection: what it may have in flight without waiting for its share. */
#define LIMIT_ALLOWANCE_WRITES 4u
#define LIMIT_ALLOWANCE_BYTES (16u << 10)
/* Writes within their allowance that a shard may have in flight while others are throttled. */
#define LIMIT_EXPRESS_WRITES 4u
/* Renewals of leases that a connection, and a shard, may have in flight. A connection's first needs no room. */
#define LIMIT_LEASE_RENEWALS 64u
#define LIMIT_LEASE_RENEWALS_ALL 1024u
/* Cost that a connection may propose before the next one has its turn. */
#define LIMIT_FAIR_QUANTUM_BYTES (32 << 10)

/* Changes of the past that are looked at, and watches that are registered again, for one connection before others have
 * their turn (some 100 us). */
#define LIMIT_RENEW_STEPS 1024u

/* Keys and past changes of a keyspace that one read, and all watches together, look at under one hold of the tree's
 * lock (some 200 us). */
#define LIMIT_KEY_STEPS 4096u

/* Entries, bytes of entries and changes applied under one hold of the tree's lock (well under 1 ms), and in one
 * batch of the feed. One entry is applied whole, however large. */
#define LIMIT_APPLY_ENTRIES 256u
#define LIMIT_APPLY_BYTES (256u << 10)
#define LIMIT_APPLY_CHANGES 4096u

/* A transaction can do more than its size shows, up to the bounds in schema/wire.def. In the limits on bytes, each node
 * that it touches unnamed counts as much as an operation that names one. How much it reads or deletes is known only
 * when it is applied, and is rarely the most that it could be: while it is in flight, that counts with a discount. */
#define LIMIT_TXN_NODE_WEIGHT 64u
#define LIMIT_TXN_DISCOUNT 8u
/* An operation of a multi takes some 800 bytes while it is applied, however short it is. It counts as so many against
 * the memory budget, which allows for six copies of a write. */
#define LIMIT_PART_WEIGHT 128u

/* What a thread does in the place of a core that sleeps (some 20 us): bytes of proposals that it hands to raft, and
 * entries that it applies. */
#define LIMIT_STAND_IN_BYTES (16u << 10)
#define LIMIT_STAND_IN_ENTRIES 4u

/* Containers and nodes with a time to live whose end is proposed in one step of the core. */
#define LIMIT_EXPIRE_STEP 256u

/* Batches of the feed that a shard may be behind before apply waits for it, and their feed_bytes. */
#define LIMIT_FEED_BATCHES 32u
#define LIMIT_FEED_BYTES (16u << 20)
/* The events that those batches could become at one shard, some 50 ms of work. */
#define LIMIT_FEED_EVENTS (1u << 19)

/* Between the servers of an ensemble. How often a leader is heard, and how long the others wait for it, up to twice
 * that at random: a few lost heartbeats are no reason for an election, and a client hardly notices one. */
#define LIMIT_HEARTBEAT_MS 100
#define LIMIT_ELECTION_MS 500
/* Those are the defaults of heartbeatIntervalMs and electionTimeoutMs. On a slow network the election timeout lengthens
 * by itself, up to this. */
#define LIMIT_ELECTION_MAX_MS 30000

/* Entries in one message to another server, and on their way to it; above that the rest waits. The window is what
 * a gigabit link with 30 ms of delay holds. */
#define LIMIT_APPEND_BYTES (256u << 10)
#define LIMIT_APPEND_WINDOW_BYTES (4u << 20)

/* An entry of this size takes long to send: it is never a probe, and extends the election timeout. */
#define LIMIT_LARGE_ENTRY_BYTES (2u << 20)

/* The largest message between servers, whatever their settings: a batch of entries that ends with one of the largest
 * jute.maxbuffer there can be. */
#define LIMIT_FRAME_BYTES_MAX (128u << 20)
#define LIMIT_PEER_MESSAGE_BYTES (LIMIT_FRAME_BYTES_MAX + (4u << 20))

/* Of a snapshot, that are read at once and may go in one message; the window of chunks in flight is at most that of
 * entries. A message is no longer than what the smallest log segment holds, which is a mebibyte. */
#define LIMIT_STATE_PIECE_BYTES (768u << 10)

/* Applied entries that a leader keeps in memory for servers which lack them; others are read from the log. */
#define LIMIT_ENTRY_CACHE_BYTES (64u << 20)
/* What each takes besides its bytes: its place in the ring, and its part of the message that proposed it. The
 * headers of a message to a follower count as much against the window. */
#define LIMIT_ENTRY_OVERHEAD_BYTES 128u

/* Rows that wait for the state file's next transaction; above it the transaction does not wait for its time. Some
 * pages of the file are written for each row, and fewer the more rows go together. */
#define LIMIT_FOLD_ROWS 100000u

/* Segments of log that a transaction, and a checkpoint, of the state file may lag behind; then it is due whatever
 * else says so, and the log can be recycled. */
#define LIMIT_CUT_SEGMENTS 2u

/* The history. Its memory, unless the budget has less: a quarter serves queries of past trees, and the rest
 * queues records. A nearly empty queue of any size takes an entry with LIMIT_HISTORY_ENTRY_BYTES of them. */
#define LIMIT_HISTORY_MEMORY_BYTES (96u << 20)
#define LIMIT_HISTORY_ENTRY_BYTES (4u << 20)
/* Records, before compression, that it takes in full for long (some 60,000 small changes a second), and in a burst.
 * More is a flood, and is folded. */
#define LIMIT_HISTORY_BYTES_PER_MS (32 << 10)
#define LIMIT_HISTORY_BURST_BYTES (16 << 20)
/* Gaps of subtrees that it keeps apart, and the longest path of one; paths in history.exclude. */
#define LIMIT_HISTORY_SUBTREE_GAPS 256u
#define LIMIT_HISTORY_GAP_PATH_BYTES 256u
#define LIMIT_HISTORY_EXCLUDED 64u
/* Jumps of the leaders' clocks that it tells apart. */
#define LIMIT_HISTORY_STEPS 256u
/* The least disk space that it keeps a file in, and how long it waits before it replaces one that keeps failing. */
#define LIMIT_HISTORY_MIN_BYTES (1u << 20)
#define LIMIT_HISTORY_RETRY_MS 5000
/* Gaps that it remembers; what is older than those is pruned. */
#define LIMIT_HISTORY_GAPS 256u
/* One request reads this much of records (some 10 ms), and looks at so many live nodes. */
#define LIMIT_HISTORY_WORK_BYTES (8u << 20)
#define LIMIT_HISTORY_WALK_NODES 2048u
/* The paths from a query's top down to its cursor, which every page carries: depth times length. */
#define LIMIT_HISTORY_ANCESTOR_BYTES (4u << 20)
/* Queries of one shard that the recorder has, and their memory. More are refused with THROTTLED_OP. */
#define LIMIT_HISTORY_QUERIES 1024u
#define LIMIT_HISTORY_QUERY_BYTES (8u << 20)

#endif
