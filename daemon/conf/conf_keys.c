/* The table of keys, and finding a key in it.
 *
 * Where ZooKeeper has a key that pando has no use for, the row says why. What decides between
 * accepted and refused is what the administrator would lose if the line were skipped: speed, an old
 * habit, or a port that nobody uses yet may be lost with a notice; durability, secrecy or a check
 * of who the client is may not.
 *
 * I1: the first row that matches wins, so an exact name stands before the pattern that would cover
 * it.
 *
 * I2: every used row has a default that its own parser accepts (tested). */
#include "daemon/conf/conf_int.h"

#include <strings.h>

#include "daemon/base/limits.h"

#define TEXT_OF(number) #number
#define DEFAULT(limit) TEXT_OF(limit)
#define F(member) offsetof(struct run_conf, member)
#define INT_MAX64 INT64_C(2147483647)
#define HOUR_MS INT64_C(3600000)
#define USED(n, al, ty, fld, lo, hi, d)                                                            \
	{                                                                                          \
		.name = n, .aliases = al, .type = RUN_CONF_T_##ty, .class = RUN_CONF_USED,         \
		.field = F(fld), .min = lo, .max = hi, .def = d                                    \
	}
#define WORD(n, fld, d, w)                                                                         \
	{                                                                                          \
		.name = n, .type = RUN_CONF_T_WORD, .class = RUN_CONF_USED, .field = F(fld),       \
		.def = d, .words = w                                                               \
	}
#define PASSWORD(fld)                                                                              \
	.type = RUN_CONF_T_STRING, .class = RUN_CONF_USED, .field = F(fld), .def = "",             \
	.secret = true
#define ENTRY(n)                                                                                   \
	{                                                                                          \
		.name = n, .type = RUN_CONF_T_ENTRY, .class = RUN_CONF_USED, .def = ""             \
	}
/* w: the values that ask for nothing, and so need no notice and no refusal; NULL when there are
 * none. */
#define IDLE(n, al, w, tx)                                                                         \
	{                                                                                          \
		.name = n, .aliases = al, .type = RUN_CONF_T_STRING, .class = RUN_CONF_ACCEPTED,   \
		.words = w, .text = tx                                                             \
	}
#define NOT(n, al, w, tx)                                                                          \
	{                                                                                          \
		.name = n, .aliases = al, .type = RUN_CONF_T_STRING, .class = RUN_CONF_REFUSED,    \
		.words = w, .text = tx                                                             \
	}

#define OWN_WAY "pando's peer protocol has no such setting"
#define NO_SNAPSHOTS "pando updates its state file incrementally and writes no periodic snapshots"
#define NO_TICKET "pandod needs only its keytab, and has no ticket to renew"
#define JAVA "it tunes internals of ZooKeeper's Java server"

static const struct run_conf_key table[] = {
	/* Where things are. */
	USED("dataDir", NULL, PATH, data_dir, 0, 0, "pando-data"),
	USED("dataLogDir", NULL, PATH, data_log_dir, 0, 0, ""),
	USED("datadir.autocreate", NULL, BOOL, data_dir_autocreate, 0, 0, "true"),
	USED("db.autocreate", NULL, BOOL, db_autocreate, 0, 0, "true"),
	USED("ignoreZooKeeperData", NULL, BOOL, ignore_zookeeper_data, 0, 0, "false"),
	USED("bootstrapWaitMs", NULL, MS, bootstrap_wait_ms, 0, 3600000, "3000"),
	USED("clientPort", NULL, INT, client_port, 0, 65535, "2181"),
	USED("clientPortAddress", NULL, STRING, client_addr, 0, 0, "127.0.0.1"),
	USED("listenBacklog", "clientPortListenBacklog", INT, listen_backlog, -1, 65535, "1024"),
	USED("serverId", "myid", INT, server_id, 0, 255, "0"),
	USED("initialZxid", "testingonly.initialZxid", INT, initial_zxid, 0,
		INT64_C(0x3fffffffffffffff), "0"),

	/* The ensemble. */
	{ .name = "server.N",
		.type = RUN_CONF_T_SERVER,
		.class = RUN_CONF_USED,
		.def = "" },
	USED("entryLevel", NULL, INT, entry_level, 11, 13, "13"),
	USED("heartbeatIntervalMs", NULL, MS, heartbeat_interval_ms, 10, 10000, "100"),
	USED("electionTimeoutMs", NULL, MS, election_timeout_ms, 50, 60000, "500"),
	USED("dynamicConfigFile", NULL, PATH, dynamic_file, 0, 0, ""),
	USED("leaderPriority", NULL, INT, leader_priority, 0, 1000, "0"),
	USED("quorumListenOnAllIPs", NULL, BOOL, peers_everywhere, 0, 0, "no"),
	USED("standaloneEnabled", NULL, BOOL, standalone, 0, 0, "yes"),
	USED("readonlymode.enabled", NULL, BOOL, read_only_mode, 0, 0, "no"),

	/* Sessions. */
	USED("tickTime", NULL, MS, tick_time_ms, 1, 107374182, "2000"),
	USED("minSessionTimeout", NULL, MS, min_session_timeout_ms, 1, INT_MAX64, "-1"),
	USED("maxSessionTimeout", NULL, MS, max_session_timeout_ms, 1, INT_MAX64, "-1"),
	USED("handshakeTimeoutMs", "nio.sessionlessCnxnTimeout", MS, handshake_timeout_ms, 1,
		HOUR_MS, "10000"),

	/* Limits. */
	USED("maxClientCnxns", NULL, INT, max_client_cnxns, 0, INT_MAX64, "0"),
	USED("maxCnxns", NULL, INT, max_cnxns, 0, INT_MAX64, "0"),
	USED("maxSessions", NULL, INT, max_sessions, 1, INT_MAX64, DEFAULT(LIMIT_SESSIONS)),
	USED("globalOutstandingLimit", NULL, INT, global_outstanding_limit, 1, INT_MAX64,
		DEFAULT(LIMIT_WRITES_IN_FLIGHT_ALL)),
	USED("maxOutstandingPerConnection", NULL, INT, max_outstanding_per_connection, 1, 1000000,
		DEFAULT(LIMIT_WRITES_IN_FLIGHT)),
	USED("jute.maxbuffer", NULL, BYTES, jute_maxbuffer_bytes, 1024, 128 << 20,
		DEFAULT(LIMIT_FRAME_BYTES)),
	USED("maxReplyBytes", NULL, BYTES, max_reply_bytes, 1 << 20, 1 << 30,
		DEFAULT(LIMIT_REPLY_BYTES)),
	USED("maxClientBytes", NULL, BYTES, max_client_bytes, 16 << 20, INT64_C(1) << 44,
		DEFAULT(LIMIT_CLIENT_BYTES)),
	USED("maxUnreadBytes", NULL, BYTES, max_unread_bytes, 4096, 1 << 30,
		DEFAULT(LIMIT_UNREAD_BYTES)),
	USED("maxOutstandingBytesPerConnection", NULL, BYTES, max_outstanding_bytes, 4096, 1 << 30,
		DEFAULT(LIMIT_WRITE_BYTES_IN_FLIGHT)),
	USED("maxWatchBytesPerConnection", NULL, BYTES, max_watch_bytes, 4096, 1 << 30,
		DEFAULT(LIMIT_WATCH_BYTES)),
	USED("maxIdentityBytesPerConnection", NULL, BYTES, max_identity_bytes, 256, 8192, "8192"),
	USED("memoryBudgetBytes", NULL, BYTES, memory_budget_bytes, 0, INT64_C(1) << 50, "0"),
	USED("maxPendingBytes", NULL, BYTES, max_pending_bytes, 1 << 20, INT64_C(1) << 40,
		DEFAULT(LIMIT_PENDING_BYTES)),
	USED("maxPendingRows", NULL, INT, max_pending_rows, 1000, INT_MAX64,
		DEFAULT(LIMIT_PENDING_ROWS)),
	USED("maxPendingLogBytes", NULL, BYTES, max_pending_log_bytes, 1 << 20, INT64_C(1) << 40,
		DEFAULT(LIMIT_PENDING_LOG_BYTES)),
	USED("closeTimeoutMs", NULL, MS, close_timeout_ms, 1, HOUR_MS, DEFAULT(LIMIT_CLOSE_MS)),
	USED("watchHistoryBytes", NULL, BYTES, watch_history_bytes, 0, INT64_C(1) << 36,
		DEFAULT(LIMIT_HISTORY_BYTES)),
	USED("keyHistoryBytes", NULL, BYTES, key_history_bytes, 1 << 20, INT64_C(1) << 36,
		DEFAULT(LIMIT_KEY_HISTORY_BYTES)),
	USED("keyArchiveBytes", NULL, BYTES, key_archive_bytes, 0, INT64_C(1) << 36, "1073741824"),
	USED("watchEventZxid", NULL, BOOL, watch_event_zxid, 0, 0, "yes"),

	/* Access. */
	USED("4lw.commands.whitelist", NULL, LIST, four_letter_words, 0, 0,
		"conf,cons,crst,dirs,dump,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,stmk,wchs"),
	USED("reconfigEnabled", NULL, BOOL, reconfig_enabled, 0, 0, "no"),
	USED("enforceQuota", NULL, BOOL, enforce_quota, 0, 0, "yes"),
	USED("existsNeedsRead", NULL, BOOL, exists_needs_read, 0, 0, "yes"),
	USED("skipACL", NULL, BOOL, skip_acl, 0, 0, "no"),
	{ .name = "DigestAuthenticationProvider.superDigest",
		.type = RUN_CONF_T_STRING,
		.class = RUN_CONF_USED,
		.field = F(super_digest),
		.def = "",
		.secret = true },

	/* HTTP. */
	USED("httpAddress", NULL, STRING, http.address, 0, 0, ""),
	USED("httpsAddress", NULL, STRING, http.tls_address, 0, 0, ""),
	WORD("httpsClientAuth", http.client_auth, "inherit", "inherit|none|want|need"),
	USED("httpAllowedHosts", NULL, LIST, http.allowed_hosts, 0, 0, ""),
	USED("httpAllowedOrigins", NULL, LIST, http.allowed_origins, 0, 0, ""),
	USED("httpMaxConnections", NULL, INT, http.max_connections, 1, INT_MAX64, "16384"),
	USED("httpMaxConnectionsPerAddress", NULL, INT, http.max_connections_per_address, -1,
		INT_MAX64, "-1"),
	USED("httpMaxHeaderBytes", NULL, BYTES, http.max_header_bytes, 1024, 1 << 20, "131072"),
	USED("httpMaxBodyBytes", NULL, BYTES, http.max_body_bytes, 1024, 256 << 20, "4194304"),
	USED("httpMaxBufferBytes", NULL, BYTES, http.max_buffer_bytes, 1 << 20, 1 << 30, "67108864"),
	USED("httpTimeoutMs", NULL, MS, http.timeout_ms, 1, HOUR_MS, "10000"),
	USED("httpIdleTimeoutMs", NULL, MS, http.idle_timeout_ms, 1, HOUR_MS, "120000"),
	USED("httpKeyring", NULL, PATH, http.keyring, 0, 0, ""),
	USED("httpDecryptRoots", NULL, LIST, http.decrypt_roots, 0, 0, ""),
	USED("etcdAddress", NULL, STRING, http.etcd.port.address, 0, 0, ""),
	USED("etcdRoot", NULL, STRING, http.etcd.port.root, 0, 0, "/etcd"),
	USED("etcdOwner", NULL, STRING, http.etcd.port.owner, 0, 0, ""),
	USED("etcdTls", NULL, BOOL, http.etcd.port.tls, 0, 0, "false"),
	WORD("etcdClientAuth", http.etcd.port.client_auth, "inherit", "inherit|none|want|need"),
	USED("etcdAdvertise", NULL, LIST, http.etcd.advertise, 0, 0, ""),
	USED("etcdVersion", NULL, STRING, http.etcd.version, 0, 0, "3.7.4"),
	USED("etcdProgressIntervalMs", NULL, MS, http.etcd.progress_interval_ms, 100, HOUR_MS,
		"600000"),
	USED("consulAddress", NULL, STRING, http.consul.port.address, 0, 0, ""),
	USED("consulRoot", NULL, STRING, http.consul.port.root, 0, 0, "/consul"),
	USED("consulOwner", NULL, STRING, http.consul.port.owner, 0, 0, ""),
	USED("consulTls", NULL, BOOL, http.consul.port.tls, 0, 0, "false"),
	WORD("consulClientAuth", http.consul.port.client_auth, "inherit", "inherit|none|want|need"),
	USED("consulDatacenter", NULL, STRING, http.consul.datacenter, 0, 0, "dc1"),
	USED("admin.enableServer", NULL, BOOL, http.admin_enabled, 0, 0, "true"),
	USED("admin.serverPort", NULL, INT, http.admin_port, 0, 65535, "-1"),
	USED("admin.serverAddress", NULL, STRING, http.admin_host, 0, 0, ""),
	USED("admin.forceHttps", NULL, BOOL, http.admin_tls, 0, 0, "false"),
	USED("admin.needClientAuth", NULL, BOOL, http.admin_needs_certificate, 0, 0, "false"),
	USED("metricsProvider.httpPort", NULL, INT, http.metrics_port, 0, 65535, "-1"),
	USED("metricsProvider.httpHost", NULL, STRING, http.metrics_host, 0, 0, ""),

	/* TLS for clients. */
	USED("secureClientPort", NULL, INT, secure_port, 0, 65535, "0"),
	USED("secureClientPortAddress", NULL, STRING, secure_addr, 0, 0, ""),
	USED("client.portUnification", NULL, BOOL, client_port_unification, 0, 0, "false"),
	WORD("ssl.clientAuth", client_tls.client_auth, "need", "none|want|need"),
	USED("X509AuthenticationProvider.superUser", NULL, STRING, x509_super_user, 0, 0, ""),
	USED("ssl.keyStore.location", "ssl.certFile", PATH, client_tls.key_store.path, 0, 0, ""),
	USED("ssl.keyFile", NULL, PATH, client_tls.key_file, 0, 0, ""),
	{ .name = "ssl.keyStore.password", PASSWORD(client_tls.key_store.password) },
	USED("ssl.trustStore.location", "ssl.caFile", PATH, client_tls.trust_store.path, 0, 0, ""),
	{ .name = "ssl.trustStore.password", PASSWORD(client_tls.trust_store.password) },
	USED("ssl.server.trustStore.location", NULL, PATH, client_tls.server_trust_store.path, 0, 0,
		""),
	{ .name = "ssl.server.trustStore.password", PASSWORD(client_tls.server_trust_store.password) },
	USED("ssl.crlFile", NULL, PATH, client_tls.crl_file, 0, 0, ""),
	USED("ssl.protocol", NULL, STRING, client_tls.protocol, 0, 0, ""),
	USED("ssl.enabledProtocols", NULL, STRING, client_tls.enabled_protocols, 0, 0, ""),
	USED("ssl.ciphersuites", NULL, STRING, client_tls.cipher_suites, 0, 0, ""),

	/* TLS between members. */
	USED("sslQuorum", NULL, BOOL, ssl_quorum, 0, 0, "false"),
	USED("portUnification", NULL, BOOL, peer_port_unification, 0, 0, "false"),
	USED("ssl.quorum.secretFile", NULL, PATH, peer_tls.secret_file, 0, 0, ""),
	USED("ssl.quorum.hostnameVerification", NULL, BOOL, peer_tls.verify_names, 0, 0, "true"),
	USED("ssl.quorum.keyStore.location", "ssl.quorum.certFile", PATH, peer_tls.key_store.path,
		0, 0, ""),
	USED("ssl.quorum.keyFile", NULL, PATH, peer_tls.key_file, 0, 0, ""),
	{ .name = "ssl.quorum.keyStore.password", PASSWORD(peer_tls.key_store.password) },
	USED("ssl.quorum.trustStore.location", "ssl.quorum.caFile", PATH, peer_tls.trust_store.path,
		0, 0, ""),
	{ .name = "ssl.quorum.trustStore.password", PASSWORD(peer_tls.trust_store.password) },
	USED("ssl.quorum.client.keyStore.location", NULL, PATH, peer_tls.client_key_store.path, 0, 0,
		""),
	{ .name = "ssl.quorum.client.keyStore.password", PASSWORD(peer_tls.client_key_store.password) },
	USED("ssl.quorum.server.trustStore.location", NULL, PATH, peer_tls.server_trust_store.path, 0,
		0, ""),
	{ .name = "ssl.quorum.server.trustStore.password",
		PASSWORD(peer_tls.server_trust_store.password) },
	USED("ssl.quorum.crlFile", NULL, PATH, peer_tls.crl_file, 0, 0, ""),
	USED("ssl.quorum.protocol", NULL, STRING, peer_tls.protocol, 0, 0, ""),
	USED("ssl.quorum.enabledProtocols", NULL, STRING, peer_tls.enabled_protocols, 0, 0, ""),
	USED("ssl.quorum.ciphersuites", NULL, STRING, peer_tls.cipher_suites, 0, 0, ""),

	/* TLS keys that have no effect, and those that ask for what pando does not do. */
	IDLE("ssl.keyStore.type",
		"ssl.trustStore.type ssl.quorum.keyStore.type ssl.quorum.trustStore.type "
		"ssl.server.trustStore.type ssl.quorum.server.trustStore.type "
		"ssl.quorum.client.keyStore.type",
		"PEM|PKCS12|JKS", "the format of a store is told from its contents"),
	IDLE("ssl.client.keyStore.*", NULL, NULL, "only clients present that certificate"),
	IDLE("ssl.hostnameVerification", NULL, "true|false",
		"as in ZooKeeper, the server does not check the host names of clients"),
	IDLE("ssl.quorum.clientAuth", "ssl.quorum.clientHostnameVerification", "need|true",
		"members always authenticate each other in both directions"),
	IDLE("ssl.allowReverseDnsLookup", "ssl.quorum.allowReverseDnsLookup", "false",
		"certificates are compared with the server.N lines, never with reverse DNS"),
	IDLE("ssl.handshakeDetectionTimeoutMillis",
		"ssl.quorum.handshakeDetectionTimeoutMillis ssl.sslProvider ssl.quorum.sslProvider",
		NULL, JAVA),
	IDLE("sslQuorumReloadCertFiles", "client.certReload", "true",
		"certificates are always reloaded when their files change"),
	NOT("ssl.crl", "ssl.quorum.crl ssl.ocsp ssl.quorum.ocsp", "false",
		"pandod does not fetch revocation data from the network; keep the CRLs in "
		"ssl.crlFile or ssl.quorum.crlFile, and then set this to false"),
	NOT("ssl.authProvider", NULL, "x509",
		"every certificate from a trusted CA gives an x509 identity; once ACLs or roles "
		"admit only the right ones, set this to x509"),
	NOT("ssl.clientHostnameVerification", NULL, "false",
		"the host names of clients are not checked; once the CA or the roles admit only the "
		"right ones, set this to false"),
	NOT("ssl.*", NULL, NULL,
		"ignoring an unknown TLS key could weaken security; check its spelling, or find the "
		"setting that replaces it, in pando.conf(5)"),

	/* Logins. */
	USED("java.security.auth.login.config", NULL, PATH, auth.jaas_path, 0, 0, ""),
	USED("sasl.serverconfig", NULL, STRING, auth.jaas_section, 0, 0, "Server"),
	USED("java.security.krb5.conf", NULL, PATH, auth.krb5_conf, 0, 0, ""),
	USED("kerberos.removeHostFromPrincipal", NULL, BOOL, auth.remove_host, 0, 0, "false"),
	USED("kerberos.removeRealmFromPrincipal", NULL, BOOL, auth.remove_realm, 0, 0, "false"),
	USED("security.auth_to_local", NULL, STRING, auth.auth_to_local, 0, 0, "DEFAULT"),
	ENTRY("authProvider.*"),
	ENTRY("superUser"),
	ENTRY("superUser.*"),
	{ .name = "SASLAuthenticationProvider.superPassword",
		.type = RUN_CONF_T_STRING,
		.class = RUN_CONF_USED,
		.field = F(auth.super_password),
		.def = "",
		.secret = true },
	USED("allowSaslFailedClients", NULL, BOOL, auth.allow_failed_sasl, 0, 0, "false"),
	USED("sessionRequireClientSASLAuth", NULL, BOOL, auth.require_sasl, 0, 0, "false"),
	USED("enforce.auth.enabled", NULL, BOOL, auth.enforce, 0, 0, "false"),
	USED("enforce.auth.schemes", NULL, STRING, auth.enforced_schemes, 0, 0, ""),
	USED("ensembleAuthName", NULL, STRING, auth.ensemble_names, 0, 0, ""),
	USED("DigestAuthenticationProvider.enabled", NULL, BOOL, auth.digest_enabled, 0, 0, "true"),
	WORD("DigestAuthenticationProvider.digestAlg", auth.digest_algorithm, "SHA1",
		RUN_CONF_DIGEST_ALGORITHMS),
	USED("loginFailureDelayMs", NULL, MS, auth.failure_delay_ms, 0, 60000, "1000"),
	USED("quorum.auth.enableSasl", NULL, BOOL, auth.quorum_sasl, 0, 0, "false"),
	USED("quorum.auth.learnerRequireSasl", NULL, BOOL, auth.quorum_learner_sasl, 0, 0, "false"),
	USED("quorum.auth.serverRequireSasl", NULL, BOOL, auth.quorum_server_sasl, 0, 0, "false"),

	/* Backups. */
	USED("backupFromLoopback", NULL, BOOL, backup_from_loopback, 0, 0, "false"),
	USED("backupIdleTimeoutMs", NULL, MS, backup_idle_timeout_ms, 100, HOUR_MS, "30000"),
	USED("backupDir", NULL, PATH, backup_dir, 0, 0, ""),
	USED("backupRetainCount", NULL, INT, backup_retain_count, 1, 100000, "24"),
	USED("backupIntervalMs", NULL, MS, backup_interval_ms, 1000, 744 * HOUR_MS, "3600000"),
	USED("backupKeyFile", NULL, PATH, backup_key_file, 0, 0, ""),
	{ .name = "backupCommand",
		.type = RUN_CONF_T_STRING,
		.class = RUN_CONF_USED,
		.field = F(backup_command),
		.def = "",
		.secret = true },

	/* The history. */
	USED("history.enable", NULL, BOOL, history_enabled, 0, 0, "true"),
	USED("history.maxBytes", NULL, BYTES, history_max_bytes, 1 << 20, INT64_C(1) << 40,
		"268435456"),
	USED("history.maxAgeMs", NULL, MS, history_max_age_ms, 0, 87840 * HOUR_MS, "604800000"),
	USED("history.exclude", NULL, LIST, history_exclude, 0, 0, ""),

	/* The audit log. */
	USED("audit.enable", NULL, BOOL, audit.enabled, 0, 0, "false"),
	USED("audit.keyFile", NULL, PATH, audit.key_file, 0, 0, ""),
	WORD("audit.output", audit.output, "file", "file|stderr"),
	USED("audit.dir", NULL, PATH, audit.dir, 0, 0, ""),
	USED("audit.fileBytes", NULL, BYTES, audit.file_bytes, 4096, INT64_C(1) << 40, "104857600"),
	USED("audit.retainCount", NULL, INT, audit.retain_count, 1, 100000, "10"),
	USED("audit.bufferBytes", NULL, BYTES, audit.buffer_bytes, 65536, INT64_C(1) << 30,
		"67108864"),
	USED("audit.aggregateMs", NULL, MS, audit.aggregate_ms, 100, HOUR_MS, "60000"),

	/* Containers and TTL nodes. */
	USED("extendedTypesEnabled", NULL, BOOL, ttl_nodes, 0, 0, "yes"),
	USED("znode.container.checkIntervalMs", NULL, MS, container_check_interval_ms, 0, INT_MAX64,
		"60000"),
	USED("znode.container.maxPerMinute", NULL, INT, container_max_per_minute, 0, INT_MAX64,
		"0"),
	USED("znode.container.maxNeverUsedIntervalMs", NULL, MS, container_max_never_used_ms, 0,
		INT64_MAX, "0"),

	/* The machine. */
	USED("ioThreads", NULL, INT, io_threads, 0, 64, "0"),
	USED("logSegmentBytes", NULL, BYTES, log_segment_bytes, 1 << 20, 1 << 30, "67108864"),
	USED("logRetainBytes", NULL, BYTES, log_retain_bytes, 0, INT64_C(1) << 40, "1073741824"),
	USED("stateIntervalMs", NULL, MS, state_interval_ms, 10, 3600000, "2000"),
	USED("diskReserveBytes", NULL, BYTES, disk_reserve_bytes, 0, INT64_C(1) << 40, "0"),
	USED("unsafeNoFsync", NULL, BOOL, unsafe_no_fsync, 0, 0, "no"),
	USED("clientTcpKeepAlive", NULL, BOOL, client_tcp_keep_alive, 0, 0, "no"),

	/* What is said. */
	WORD("logLevel", log_level, "info", "error|warn|info|debug"),
	WORD("logFormat", log_format, "text", "text|json"),
	USED("slowFsyncMs", "fsync.warningthresholdms", MS, slow_fsync_ms, 0, HOUR_MS, "1000"),
	USED("slowTurnMs", NULL, MS, slow_turn_ms, 0, HOUR_MS, "100"),
	USED("slowApplyMs", NULL, MS, slow_apply_ms, 0, HOUR_MS, "100"),
	USED("slowLockMs", NULL, MS, slow_lock_ms, 0, HOUR_MS, "100"),

	/* Refused: who the client is, and who may listen in. */
	NOT("letAnySaslUserDoX", NULL, NULL,
		"no sasl entry matches every user; name the users in the ACL, or use world:anyone "
		"with sessionRequireClientSASLAuth=true"),

	/* Refused: durability, and majorities that would not be those that were asked for. */
	NOT("forceSync", NULL, "yes|true",
		"the log is always synced before a write is acknowledged; for tests that may "
		"lose data, use unsafeNoFsync=yes"),
	NOT("group.N", NULL, NULL,
		"pando has majority quorums, not hierarchical ones; remove the group and weight "
		"keys, and make non-voting members observers"),
	NOT("weight.N", NULL, "1",
		"each participant has one vote; remove the key, and make non-voting members observers"),

	/* Accepted: peers. */
	IDLE("peerType", NULL, "participant", "a member's role is set in its server.N line"),
	IDLE("version", NULL, NULL,
		"the members store the current configuration version themselves"),
	IDLE("initLimit", NULL, NULL, "a lagging member may take as long as it needs to catch up"),
	IDLE("syncLimit", NULL, NULL,
		"a leader that is silent for a second is replaced, and a slow follower does not "
		"block the others"),
	IDLE("connectToLearnerMasterLimit", NULL, NULL, OWN_WAY),
	IDLE("electionAlg", NULL, "3", "leaders are always elected with Raft"),
	IDLE("electionPortBindRetry", NULL, NULL, "all peer traffic uses one port"),
	IDLE("leaderServes", NULL, "yes", "the leader always serves clients"),
	IDLE("cnxTimeout", NULL, NULL, OWN_WAY),
	IDLE("quorumCnxnTimeoutMs", NULL, NULL, OWN_WAY),
	IDLE("quorum.cnxn.threads.size", NULL, NULL, OWN_WAY),
	IDLE("leaderConnectDelayDuringRetryMs", NULL, NULL, OWN_WAY),
	IDLE("maxTimeToWaitForEpoch", NULL, NULL, OWN_WAY),
	IDLE("maxConcurrentSnapSyncs", NULL, NULL, OWN_WAY),
	IDLE("maxConcurrentDiffSyncs", NULL, NULL, OWN_WAY),
	IDLE("maxConcurrentSnapshots", NULL, NULL, OWN_WAY),
	IDLE("leader.*", NULL, NULL, OWN_WAY),
	IDLE("learner.*", NULL, NULL, OWN_WAY),
	IDLE("follower.*", NULL, NULL, OWN_WAY),
	IDLE("fastleader.*", NULL, NULL, OWN_WAY),
	IDLE("observer.*", NULL, NULL, OWN_WAY),
	IDLE("observerMaster.*", NULL, NULL, OWN_WAY),
	IDLE("observerMasterPort", NULL, NULL, OWN_WAY),
	IDLE("syncEnabled", NULL, NULL, "observers always write their data to disk"),
	IDLE("multiAddress.*", NULL, NULL, "each member has one peer address"),
	IDLE("messageTracker.*", NULL, NULL, OWN_WAY),
	IDLE("tcpKeepAlive", NULL, "true",
		"peer connections always use keepalive; for clients, set clientTcpKeepAlive"),
	IDLE("request.timeout", NULL, NULL, OWN_WAY),
	IDLE("forward_learner_requests_to_commit_processor_disabled", NULL, NULL, OWN_WAY),
	IDLE("localSessionsEnabled", NULL, "false", "all sessions are global and durable"),
	IDLE("localSessionsUpgradingEnabled", NULL, NULL, "all sessions are global and durable"),
	IDLE("ipReachableTimeout", NULL, NULL, "each member has one peer address"),
	IDLE("quorum.auth.*", NULL, NULL,
		"members authenticate each other with TLS; see sslQuorum"),

	/* Accepted: the disk. */
	IDLE("snapCount", NULL, NULL, NO_SNAPSHOTS),
	IDLE("snapSizeLimitInKb", NULL, NULL, NO_SNAPSHOTS),
	IDLE("snapshotSizeFactor", NULL, NULL, NO_SNAPSHOTS),
	IDLE("snapshot.*", NULL, NULL, NO_SNAPSHOTS),
	IDLE("forceSnapshotSync", NULL, NULL, NO_SNAPSHOTS),
	IDLE("autopurge.snapRetainCount", NULL, NULL, NO_SNAPSHOTS ", so there are none to purge"),
	IDLE("autopurge.purgeInterval", NULL, "0", NO_SNAPSHOTS ", so there are none to purge"),
	IDLE("preAllocSize", NULL, NULL,
		"log segments have a fixed size; set it with logSegmentBytes"),
	IDLE("txnLogSizeLimitInKb", NULL, NULL,
		"log segments have a fixed size; set it with logSegmentBytes"),
	IDLE("commitLogCount", NULL, NULL,
		"use logRetainBytes to set how much log is kept for lagging members"),
	IDLE("flushDelay", NULL, "0", "group commit is automatic and adds no delay"),
	IDLE("maxWriteQueuePollTime", NULL, NULL, "group commit is automatic"),
	IDLE("maxBatchSize", NULL, NULL, "group commit is automatic"),
	IDLE("digest.enabled", NULL, NULL, "checksums and state digests are always on"),
	IDLE("serializeLastProcessedZxid.enabled", NULL, NULL, NO_SNAPSHOTS),
	IDLE("closeSessionTxn.enabled", NULL, NULL,
		"closing a session is always a single log entry"),

	/* Accepted: nodes. */
	IDLE("emulate353TTLNodes", NULL, "false", "pando does not read ZooKeeper 3.5.3 data files"),
	IDLE("jute.maxbuffer.extrasize", NULL, NULL,
		"space for record overhead is reserved automatically"),
	IDLE("enableEagerACLCheck", NULL, NULL, "ACLs are checked once, when the write is applied"),

	/* Accepted: who the client is, as far as it asks for nothing more. */
	IDLE("requireClientAuthScheme", NULL, NULL,
		"ZooKeeper ignores it too; to require a login, set sessionRequireClientSASLAuth=true"),
	IDLE("jaasLoginRenew", NULL, NULL, NO_TICKET),
	IDLE("requireKerberosConfig", NULL, "true", "Kerberos logins always need a default realm"),
	IDLE("kerberos.*", NULL, NULL, NO_TICKET),
	IDLE("kinit", NULL, NULL, NO_TICKET),
	IDLE("sasl.*", NULL, NULL, "it is a setting of Java clients"),
	IDLE("audit.impl.class", NULL, NULL, "the audit log is always JSON; see audit.output"),

	/* Accepted: watching the server. */
	IDLE("admin.*", NULL, NULL,
		"the commands are read-only and always at /commands; the http keys set the limits"),
	IDLE("metricsProvider.httpsPort", "metricsProvider.ssl.*", NULL,
		"that port stays closed; httpsAddress serves the metrics over TLS, with the ssl. keys"),
	IDLE("metricsProvider.*", NULL, NULL,
		"Prometheus metrics are built in; metricsProvider.httpPort or httpAddress serves them"),
	IDLE("pathStats.*", NULL, NULL, "pando keeps no per-path statistics"),
	IDLE("jvm.pause.*", NULL, NULL, "there is no JVM; slowTurnMs reports stalls"),

	/* Accepted: threads, queues and caches of the Java program. */
	IDLE("serverCnxnFactory", NULL, NULL, "pando has a single network implementation"),
	IDLE("nio.*", NULL, NULL, JAVA "; use ioThreads to set the number of threads"),
	IDLE("netty.*", NULL, NULL, JAVA),
	IDLE("advancedFlowControlEnabled", NULL, NULL, JAVA),
	IDLE("outstandingHandshake.limit", NULL, NULL, JAVA),
	IDLE("commitProcessor.*", NULL, NULL, JAVA),
	IDLE("watchManagerName", "watchManaggerName", NULL, JAVA),
	IDLE("watcherClean*", NULL, NULL, JAVA),
	IDLE("maxInProcessingDeadWatchers", NULL, NULL, JAVA),
	IDLE("bitHashCacheSize", NULL, NULL, JAVA),
	IDLE("maxResponseCacheSize", NULL, NULL, JAVA),
	IDLE("maxGetChildrenResponseCacheSize", NULL, NULL, JAVA),
	IDLE("intBufferStartingSizeBytes", NULL, NULL, JAVA),
	IDLE("multiRead.maxOps", NULL, NULL, "maxReplyBytes limits a multiRead"),
	IDLE("multiRead.maxResponseBytes", NULL, NULL, "maxReplyBytes limits a multiRead"),
	IDLE("largeRequestMaxBytes", NULL, NULL,
		"requests in flight are limited by globalOutstandingLimit and "
		"maxOutstandingPerConnection"),
	IDLE("largeRequestThreshold", NULL, "-1",
		"requests in flight are limited by globalOutstandingLimit and "
		"maxOutstandingPerConnection"),
	IDLE("connection_throttle_*",
		"connectionMaxTokens connectionTokenFillTime connectionTokenFillCount "
		"connectionFreezeTime connectionDropIncrease connectionDropDecrease "
		"connectionDecreaseRatio",
		NULL,
		"new connections are not throttled; limit them with maxCnxns or maxClientCnxns"),
	IDLE("request_throttle*",
		"requestThrottleLimit requestThrottleStallTime requestThrottleDropStale "
		"throttledOpWaitTime throttled_op_wait_time",
		NULL,
		"requests in flight are limited by globalOutstandingLimit and "
		"maxOutstandingPerConnection"),
	IDLE("request_stale_*", "requestStaleLatencyCheck requestStaleConnectionCheck", NULL,
		"requests are never dropped for being stale"),
};

#define TABLE_LEN (sizeof table / sizeof table[0])
_Static_assert(TABLE_LEN <= RUN_CONF_KEYS_MAX, "run_conf.set_at has one place for each key");

const struct run_conf_key *run_conf_keys(size_t *ret_n)
{
	*ret_n = TABLE_LEN;
	return table;
}

/* Whether a name of the table, which may be a pattern, covers the len bytes at name. */
static bool covers(const char *pattern, size_t plen, const char *name, size_t len)
{
	if (plen > 1 && pattern[plen - 1] == '*')
		return len >= plen && memcmp(pattern, name, plen - 1) == 0;
	if (plen > 2 && pattern[plen - 1] == 'N' && pattern[plen - 2] == '.') {
		if (len < plen || memcmp(pattern, name, plen - 1) != 0)
			return false;
		for (size_t i = plen - 1; i < len; i++)
			if (name[i] < '0' || name[i] > '9')
				return false;
		return true;
	}
	return plen == len && memcmp(pattern, name, len) == 0;
}

/* Takes the next word off a list separated by blanks; false at its end. */
static bool next_alias(const char **list, const char **ret_word, size_t *ret_len)
{
	const char *p = *list;
	if (p == NULL || *p == '\0')
		return false;
	size_t len = strcspn(p, " ");
	*ret_word = p;
	*ret_len = len;
	*list = p[len] == ' ' ? p + len + 1 : p + len;
	return true;
}

static void strip_prefix(const char **name, size_t *len)
{
	static const char prefix[] = "zookeeper.";
	size_t n = sizeof prefix - 1;
	if (*len > n && memcmp(*name, prefix, n) == 0) {
		*name += n;
		*len -= n;
	}
}

struct run_conf_match run_conf_lookup(const char *name, size_t len)
{
	strip_prefix(&name, &len);
	for (size_t i = 0; i < TABLE_LEN; i++) {
		if (covers(table[i].name, strlen(table[i].name), name, len))
			return (struct run_conf_match){ &table[i], i };
		const char *list = table[i].aliases;
		const char *word;
		size_t wlen;
		while (next_alias(&list, &word, &wlen))
			if (covers(word, wlen, name, len))
				return (struct run_conf_match){ &table[i], i };
	}
	return (struct run_conf_match){ NULL, 0 };
}

const struct run_conf_key *run_conf_find(const char *name)
{
	return run_conf_lookup(name, strlen(name)).row;
}

size_t run_conf_place(const char *name)
{
	for (size_t i = 0; i < TABLE_LEN; i++)
		if (strcmp(table[i].name, name) == 0)
			return i;
	UNREACHABLE("name of a row");
}

enum { NEAR_LEN_MAX = 64 };

static char lower(char c) { return c >= 'A' && c <= 'Z' ? (char)(c + 32) : c; }

/* Edits (insert, delete, replace, swap of neighbours) from a to b, letters of either case being
 * equal. Both are at most NEAR_LEN_MAX long. */
static size_t edits(const char *a, size_t alen, const char *b, size_t blen)
{
	size_t rows[3][NEAR_LEN_MAX + 1];
	size_t *before = rows[0], *last = rows[1], *now = rows[2];
	for (size_t j = 0; j <= blen; j++)
		last[j] = j;
	for (size_t i = 1; i <= alen; i++) {
		now[0] = i;
		for (size_t j = 1; j <= blen; j++) {
			bool same = lower(a[i - 1]) == lower(b[j - 1]);
			size_t best = last[j - 1] + (same ? 0 : 1);
			if (last[j] + 1 < best)
				best = last[j] + 1;
			if (now[j - 1] + 1 < best)
				best = now[j - 1] + 1;
			if (i > 1 && j > 1 && lower(a[i - 1]) == lower(b[j - 2]) &&
				lower(a[i - 2]) == lower(b[j - 1]) && before[j - 2] + 1 < best)
				best = before[j - 2] + 1;
			now[j] = best;
		}
		size_t *t = before;
		before = last;
		last = now;
		now = t;
	}
	return last[blen];
}

struct rt_slice run_conf_nearest(const char *name, size_t len)
{
	strip_prefix(&name, &len);
	if (len == 0 || len > NEAR_LEN_MAX)
		return (struct rt_slice){ NULL, 0 };
	struct rt_slice found = { NULL, 0 };
	size_t limit = (len < 6 ? 2 : len * 2 / 5) + 1; /* further away it is another word */
	for (size_t i = 0; i < TABLE_LEN; i++) {
		const char *list = table[i].aliases;
		const char *word = table[i].name;
		size_t wlen = strlen(word);
		do {
			size_t apart = wlen > len ? wlen - len : len - wlen;
			if (wlen > NEAR_LEN_MAX || apart >= limit)
				continue;
			size_t n = edits(name, len, word, wlen);
			if (n < limit) {
				limit = n;
				found = rt_slice_of(word, wlen);
			}
		} while (next_alias(&list, &word, &wlen));
	}
	return found;
}

/* Besides the refused keys, these must not be ignored because of a typing error. */
static bool is_guard(const struct run_conf_key *row)
{
	return row->class == RUN_CONF_REFUSED ||
	       run_conf_is_word(
		       "db.autocreate|dataDir|dataLogDir|datadir.autocreate|initialZxid|dynamicConfigFile|"
		       "server.N|serverId|standaloneEnabled|entryLevel|unsafeNoFsync|"
		       "etcdOwner|consulOwner|history.enable|audit.enable|audit.dir|audit.retainCount|"
		       "backupCommand|backupDir|backupKeyFile|backupRetainCount|"
		       "secureClientPort|secureClientPortAddress|client.portUnification|sslQuorum|"
		       "portUnification|X509AuthenticationProvider.superUser|"
		       "clientPortAddress|quorumListenOnAllIPs|4lw.commands.whitelist|"
		       "java.security.auth.login.config|authProvider.*|superUser|ensembleAuthName|"
		       "sessionRequireClientSASLAuth|enforce.auth.enabled|"
		       "SASLAuthenticationProvider.superPassword|DigestAuthenticationProvider.enabled|"
		       "DigestAuthenticationProvider.digestAlg|quorum.auth.enableSasl|"
		       "quorum.auth.learnerRequireSasl|quorum.auth.serverRequireSasl|"
		       "reconfigEnabled|existsNeedsRead|skipACL|DigestAuthenticationProvider.superDigest",
		       row->name, NULL);
}

/* The edits from a name to a word of the table, or SIZE_MAX if they are too many for a misspelling.
 * Stricter than run_conf_nearest, because a match stops the server. */
static size_t misspelling(const char *name, size_t len, const char *word, size_t wlen)
{
	bool pattern = wlen > 2 && word[wlen - 2] == '.';
	const char *dot = memchr(name, '.', len);
	if (pattern) {
		/* ssl.* and server.N: compare the stems. A name without a dot loses its number. */
		wlen -= 2;
		if (dot != NULL)
			len = (size_t)(dot - name);
		while (len > 0 && name[len - 1] >= '0' && name[len - 1] <= '9')
			len--;
	}
	size_t limit = wlen < 7 ? 1 : wlen < 15 ? 2 : wlen / 5;
	if (len > NEAR_LEN_MAX || wlen > NEAR_LEN_MAX)
		return SIZE_MAX;
	size_t apart = wlen > len ? wlen - len : len - wlen;
	size_t n = apart > limit ? apart : edits(name, len, word, wlen);
	if (n <= limit)
		return n;
	/* dataDirectory, skipACLChecks */
	return !pattern && len > wlen && strncasecmp(name, word, wlen) == 0 ? len - wlen : SIZE_MAX;
}

const struct run_conf_key *run_conf_guard_near(const char *name, size_t len)
{
	strip_prefix(&name, &len);
	const struct run_conf_key *found = NULL;
	size_t least = SIZE_MAX;
	for (size_t i = 0; i < TABLE_LEN; i++) {
		const char *list = table[i].aliases;
		const char *word = table[i].name;
		size_t wlen = strlen(word);
		if (!is_guard(&table[i]))
			continue;
		do {
			size_t n = misspelling(name, len, word, wlen);
			if (n < least) {
				least = n;
				found = &table[i];
			}
		} while (next_alias(&list, &word, &wlen));
	}
	return found;
}
