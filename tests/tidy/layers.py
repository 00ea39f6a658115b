"""What the tidy test holds the sources against, as data: who may include what, which symbols pure code may
use, and the exceptions, each with its reason."""

# What any code may use: it touches nothing outside of memory.
PURE_HEADERS = {"limits.h", "stdarg.h", "stdbool.h", "stdcountof.h", "stddef.h", "stdint.h", "string.h"}
# The same and <stdlib.h>, for memory and qsort; the symbols are checked besides, so nothing else comes with it.
PURE_HEADERS_AND_STDLIB = PURE_HEADERS | {"stdlib.h"}

RUNTIME = ["schema/runtime/", "schema/errors_gen.h"]
FLOOR = RUNTIME + ["common/"]
WIRE, DISK, PEER = "schema/wire_gen.h", "schema/disk_gen.h", "schema/peer_gen.h"
KEYS, KEYSPACE = "schema/keys_gen.h", "daemon/core/state/keys/keyspace.h"
ARCHIVE = "schema/archive_gen.h"
LOAN = "daemon/core/state/keys/key_loan.h"
CAPTURE = "daemon/core/state/state_capture.h"
STORE = ["daemon/disk/store/store_file.h", "daemon/disk/store/store_ids.h"]
# A feature's thread is one file in its directory, and the only one there that may know of threads and clocks.
THREAD = FLOOR + ["daemon/base/", "daemon/conf/conf.h", "daemon/disk/data/data.h", "daemon/os/"]
THREADS = ["daemon/%s/%s_thread.%s" % (folder, folder.split("/")[-1], kind)
           for folder in ("archive", "audit", "net/auth", "backup", "history")
           for kind in "ch"] + ["daemon/admin/admin_monitor.h"]
ANY_SYSTEM = None
# The command has three floors: its frame, its library, and the families of commands, which do not know one another.
FRAME = FLOOR + ["tools/pando/cli/", "tools/config_file/config_file.h", "pando/", "libclient/tls/", "config.h", KEYS]
LIB = "tools/pando/lib/"
LIBRARY = FRAME + [LIB]
# The library's directories and loose files, lowest first. None may include a later one.
LIB_ORDER = ["plan/", "copy/", "wire/", "four_code.", "four.", "cons.", "config_author.", "setup/", "job/", "secrets/",
             "tree/", "history/", "keyspace/", "access/", "dispatch."]

# Folder: what it may include of the project (a folder ends in /) beside itself, and of the system. The most
# special folder counts. A name in QUOTES without a folder is looked for beside the file.
LAYERS = {
    "schema/": (RUNTIME, PURE_HEADERS),  # kind.h, and what the generator makes
    "schema/runtime/": (["schema/runtime/"], PURE_HEADERS_AND_STDLIB | {"sys/auxv.h"}),  # CPU features, for CRC-32C
    "common/": (["schema/", "common/", "pando/types.h", "pando/history_types.h"], ANY_SYSTEM),
    "daemon/base/": (FLOOR, PURE_HEADERS),
    "daemon/core/raft/": (FLOOR + ["daemon/base/", DISK, PEER], PURE_HEADERS),
    "daemon/core/state/": (FLOOR + ["daemon/base/", "daemon/core/state/", WIRE, DISK, KEYS], PURE_HEADERS_AND_STDLIB),
    "daemon/core/recent/": (FLOOR + ["daemon/base/", "daemon/core/state/view.h", KEYSPACE, KEYS, DISK, ARCHIVE],
                            PURE_HEADERS_AND_STDLIB),
    "daemon/core/server/": (FLOOR + ["common/locks/rc_places.h", "daemon/base/", "daemon/core/recent/",
                                     "daemon/core/state/view.h", "daemon/core/state/op_table.def", WIRE, DISK,
                                KEYS, KEYSPACE, LOAN, CAPTURE],
                       PURE_HEADERS),
    "daemon/core/etcd/": (FLOOR + [WIRE, KEYS], PURE_HEADERS),
    "daemon/core/consul/": (FLOOR + [WIRE, KEYS], PURE_HEADERS),
    "daemon/core/node/": (
        FLOOR + ["daemon/base/", "daemon/core/raft/", "daemon/core/state/", "daemon/core/server/srv.h",
                 "daemon/core/server/srv_message.h", WIRE, DISK, PEER],
        PURE_HEADERS,
    ),
    "daemon/core/replica/": (FLOOR + ["daemon/base/", "daemon/core/"], PURE_HEADERS | {"stdatomic.h"}),
    "daemon/os/": (FLOOR + ["daemon/base/letter.h"], ANY_SYSTEM),
    "daemon/conf/": (FLOOR + ["daemon/base/", "daemon/os/os_say.h", "schema/keys_gen.h"], ANY_SYSTEM),
    "daemon/net/auth/": (FLOOR, ANY_SYSTEM),
    "daemon/net/auth/srv_throttle.": (FLOOR, PURE_HEADERS),
    "daemon/net/socket/": (["daemon/base/", "daemon/os/os_socket.h"], PURE_HEADERS),
    "daemon/net/tls/": (FLOOR + ["daemon/base/", "daemon/os/"], ANY_SYSTEM),
    "daemon/disk/store/": (FLOOR, ANY_SYSTEM),
    "daemon/disk/store/log/": (FLOOR + STORE + ["daemon/base/limits.h", DISK], ANY_SYSTEM),
    "daemon/disk/store/db/": (FLOOR + STORE + ["daemon/base/", "daemon/os/os_json.h", DISK], ANY_SYSTEM),
    "daemon/history/": (FLOOR + ["daemon/base/", "daemon/core/state/view.h", KEYSPACE, WIRE, DISK], ANY_SYSTEM),
    "daemon/audit/": (
        FLOOR + ["daemon/base/", "daemon/net/auth/auth_digest.h", "daemon/os/os_json.h", "daemon/core/state/view.h",
                 WIRE, DISK],
        ANY_SYSTEM,
    ),
    "daemon/disk/data/": (
        FLOOR + ["daemon/base/", "daemon/conf/conf.h", "daemon/os/", "daemon/disk/store/", "daemon/core/node/",
                 "daemon/core/recent/srv_key_history.h", "daemon/core/recent/srv_ring.h", DISK],
        ANY_SYSTEM,
    ),
    "daemon/offline/zookeeper/": (FLOOR + STORE + ["daemon/base/", "daemon/core/state/",
                                                   "schema/zookeeper_gen.h"], ANY_SYSTEM),
    "daemon/offline/": (
        ["daemon/offline/zookeeper/zk_data.h", "daemon/archive/archive.h"] +
        FLOOR + ["daemon/base/", "daemon/conf/conf.h", "daemon/disk/data/data.h", "daemon/os/", "daemon/disk/store/",
                 DISK],
        ANY_SYSTEM,
    ),
    "daemon/net/transport/": (FLOOR + ["daemon/base/", "daemon/os/os_clock.h", "daemon/os/os_socket.h",
                                       "daemon/net/socket/", "daemon/net/tls/", "daemon/core/server/srv.h"],
                          ANY_SYSTEM),
    "daemon/admin/": (
        FLOOR + ["daemon/base/", "daemon/conf/conf.h", "daemon/os/", "daemon/core/node/node.h",
                 "daemon/core/server/srv.h", "daemon/core/server/srv_watchers.h",
                 "daemon/audit/audit_stats.h", "daemon/history/history_stats.h",
                 "daemon/front/etcd/etcd_stats.h", "daemon/net/http/http_stats.h", "daemon/net/tls/tls_stats.h",
                 "config.h"],
        ANY_SYSTEM,
    ),
    "daemon/net/http/": (
        FLOOR + ["daemon/base/audit_event.h", "daemon/base/limits.h", "daemon/os/", "daemon/base/srv_gate.h",
                 "daemon/base/minmax.h", "daemon/base/pool.h", "daemon/net/socket/", "daemon/net/tls/"], ANY_SYSTEM),
    "daemon/front/port/channel/": (FLOOR + ["daemon/core/server/srv.h", LOAN], ANY_SYSTEM),
    "daemon/front/port/": (FLOOR + ["daemon/front/port/channel/", "daemon/net/http/http.h", "daemon/os/os_json.h",
                                    "daemon/os/os_clock.h", "daemon/os/os_say.h",
                                    WIRE, "schema/keys_gen.h", LOAN], ANY_SYSTEM),
    "daemon/front/etcd/": (
        ["daemon/core/etcd/"] +
        FLOOR + ["daemon/front/port/", "daemon/net/http/http.h", "daemon/net/http/http_service.h",
                 "daemon/os/os_clock.h", "daemon/os/os_say.h",
                 "daemon/os/os_json.h", "schema/keys_gen.h"],
        ANY_SYSTEM,
    ),
    "daemon/front/consul/": (
        ["daemon/core/consul/"] +
        FLOOR + ["daemon/front/port/", "daemon/net/http/http.h", "daemon/net/http/http_service.h",
                 "daemon/os/os_json.h",
                 "schema/keys_gen.h"],
        ANY_SYSTEM,
    ),
    "daemon/front/v1/": (
        FLOOR + ["daemon/front/port/", "daemon/net/http/http.h", "daemon/os/os_json.h", "daemon/core/state/view.h",
                 "daemon/os/os_clock.h", WIRE, KEYS, DISK],
        ANY_SYSTEM,
    ),
    "daemon/archive/": (FLOOR + STORE + ["daemon/base/", "daemon/core/recent/key_page.h", KEYSPACE, KEYS, DISK,
                                         ARCHIVE, PEER, "daemon/disk/data/data.h"], ANY_SYSTEM),
    "daemon/archive/archive_thread.": (THREAD + ["daemon/core/recent/key_page.h"], ANY_SYSTEM),
    "daemon/audit/audit_thread.": (THREAD + ["config.h"], ANY_SYSTEM),
    "daemon/net/auth/auth_thread.": (THREAD + ["daemon/core/server/srv.h"], ANY_SYSTEM),
    "daemon/backup/": (THREAD, ANY_SYSTEM),
    "daemon/history/history_thread.": (THREAD + ["daemon/net/auth/auth_digest.h"], ANY_SYSTEM),
    "daemon/admin/admin_monitor.": (THREAD + ["daemon/net/http/http_server.h", DISK], ANY_SYSTEM),
    "daemon/admin/admin_stream.": (FLOOR + ["daemon/net/http/http.h"], ANY_SYSTEM),
    "daemon/front/page/": (FLOOR + ["daemon/net/http/http.h"], PURE_HEADERS),
    "daemon/run/": (FLOOR + ["daemon/", WIRE, DISK, PEER, "config.h"], ANY_SYSTEM),
    "libclient/include/": (["pando/"], PURE_HEADERS_AND_STDLIB | {"event2/event.h"}),
    "libclient/core/": (FLOOR + ["pando/pando.h", "pando/history.h", WIRE, KEYS], PURE_HEADERS_AND_STDLIB),
    "libclient/tls/": (["common/", "pando/pando.h"], ANY_SYSTEM),
    "libclient/loop/": (FLOOR + ["pando/pando.h", "libclient/core/", "libclient/tls/", WIRE], ANY_SYSTEM),
    "libclient/sync/": (FLOOR + ["pando/pando.h", "libclient/core/", "libclient/loop/"], ANY_SYSTEM),
    "recipes/": (["common/", "pando/", "libclient/sync/sy_guard.h"], ANY_SYSTEM),
    "tools/config_file/": (FLOOR + ["tools/pando/cli/text.h"], ANY_SYSTEM),
    "tools/pando/cli/": (FRAME, ANY_SYSTEM),
    "tools/pando/lib/plan/": (RUNTIME, PURE_HEADERS),
    "tools/pando/lib/copy/": (RUNTIME, PURE_HEADERS),
    # The system's headers give only pid_t and the signals' numbers.
    "tools/pando/lib/job/core/": (RUNTIME, PURE_HEADERS | {"signal.h", "stdatomic.h", "sys/types.h"}),
    "tools/pando/lib/wire/": (FRAME + [WIRE, "libclient/loop/lp_sasl.h"], ANY_SYSTEM),
    "tools/": (LIBRARY, ANY_SYSTEM),
}

# Who looks up a name may not hold up a server.
PEERS = ["daemon/net/transport/pr_name.c", "daemon/net/transport/pr_int.h"]
BENCH = ["tools/pando/bench/"]  # its own threads and sockets

# Libraries that only some of the folders with ANY_SYSTEM may know: header's beginning, folders.
LIBRARIES = {
    "snappy-c.h": ["daemon/offline/zookeeper/"],
    "yaml.h": ["tools/config_file/"],
    "sqlite3.h": ["daemon/disk/store/db/", "daemon/history/history_file.c"],
    "nghttp2/": ["daemon/front/etcd/"],
    "protobuf-c/": ["daemon/front/etcd/"],
    "event2/": ["daemon/front/v1/", "daemon/front/port/", "daemon/front/etcd/", "daemon/front/consul/",
                "daemon/net/http/", "daemon/run/run_http.c", "daemon/admin/admin_monitor.c",
                "daemon/net/transport/", "libclient/include/"],
    "zstd.h": ["common/backup/", "common/unpack/", "daemon/history/history_block.c",
               "daemon/history/history_delta.h"],
    "openssl/": ["common/accounts/",
                 "common/pki/", "common/audit/", "common/backup/", "common/text/base64.c", "daemon/front/v1/",
                 "daemon/net/http/",
                 "daemon/front/port/",
                 "common/secrets/", "common/settings/",
                 "libclient/tls/", "tools/pando/lib/setup/cert.c", "tools/pando/lib/setup/cert.h",
                 "tools/pando/lib/setup/setup_record.c",
                 "tools/pando/access/cert_check.c", "tools/pando/lib/setup/cert_issue.c",
                 "tools/pando/lib/setup/crl_file.c",
                 "daemon/net/auth/", "daemon/net/tls/", "libclient/loop/", "libclient/sync/"],
    "jansson.h": ["daemon/front/v1/", "daemon/front/consul/",
                  "daemon/net/http/",
                  "daemon/os/", "daemon/admin/", "tools/"],
    "pthread.h": ["daemon/front/port/channel/", "daemon/front/etcd/etcd_hasher.c", "daemon/net/http/http_int.h",
                  "libclient/tls/tls_config.c", "common/pki/file_task.c",
                  "daemon/disk/data/data_load.c", "daemon/os/", "daemon/net/tls/",
                  "daemon/run/", "libclient/loop/", "libclient/sync/", "recipes/"] + PEERS + BENCH + THREADS,
    "stdatomic.h": ["daemon/front/etcd/etcd_call.c", "daemon/front/etcd/etcd_hasher.c",
                    "daemon/core/replica/", "recipes/examples/",
                    "daemon/disk/data/", "daemon/os/", "daemon/run/", "daemon/net/tls/",
                    "libclient/loop/", "libclient/sync/", "tools/pando/lib/job/"] + PEERS + BENCH + THREADS,
}

# X_int.h is for its own folder only. These modules include their subdirectories, which share it:
PRIVATE_SUFFIX = "_int.h"
WITH_SUBDIRECTORIES = ["daemon/core/node/", "daemon/core/server/", "recipes/"]

# Libraries of pure modules: name of the archive, archives whose symbols it may use.
PURE_ARCHIVES = {
    "rt": [],
    "errors": [],
    "wire": ["rt", "errors"],
    "disk": ["rt", "errors"],
    "peer": ["rt", "errors"],
    "keys": ["rt", "errors"],
    "text": ["rt"],
    "plan": ["rt"],
    "job_core": ["rt"],
    "copy_plan": ["rt"],
    "policy": ["rt", "text", "disk"],
    "past_decode": ["rt", "text", "wire"],
    "base": ["rt", "text"],
    "raft": ["rt", "base", "disk", "peer", "errors"],
    "state": ["rt", "text", "policy", "base", "wire", "disk", "keys", "errors"],
    "recent": ["rt", "text", "base", "state"],
    "server": ["rt", "text", "policy", "base", "wire", "disk", "keys", "errors", "state", "recent"],
    "etcd_core": ["rt", "wire", "keys"],
    "consul_core": ["rt", "wire", "keys"],
    "node": ["rt", "text", "policy", "base", "wire", "disk", "peer", "errors", "raft", "state", "server"],
    "replica": ["rt", "base", "raft", "state", "recent", "server", "node"],
    "client_core": ["rt", "text", "past_decode", "wire", "keys", "errors"],
}
# Of that archive's symbols only those that these headers declare.
FACES = {("server", "state"): ["daemon/core/state/view.h", "daemon/core/state/op_table.h", KEYSPACE, LOAN, CAPTURE]}
FACES["recent", "state"] = FACES["server", "state"]

PURE_SYMBOLS = set(
    """memcpy memmove memset memcmp memchr memrchr memmem strlen strnlen strcmp strncmp strchr strcspn strspn
    malloc calloc realloc aligned_alloc free qsort bsearch abort __stack_chk_fail _GLOBAL_OFFSET_TABLE_
    bcmp __tls_get_addr getauxval""".split()
)
# Compilers put calls of these in; the long ones are those of the sanitizers and of coverage.
PURE_SYMBOL_PREFIXES = ("__asan_", "__ubsan_", "__tsan_", "__sanitizer_", "__sancov_", "__gcov_", "__odr_asan",
                        "__udiv", "__umod", "__div", "__mod", "__mul", "__popcount", "__cpu_", "__llvm_", "__start_",
                        "__stop_")

# What the daemon never calls: a regular expression for the name, and what to take instead.
BANNED_CALLS = {
    "strcpy|stpcpy|strncpy": "memcpy with a checked length, or rt_buf_str",
    "strcat|strncat": "rt_buf_str",
    "sprintf|vsprintf": "rt_buf_fmt",
    "strtok|strtok_r": "strcspn, or rt_reader",
    "gets": "read",
    "atoi|atol|atoll|atof": "a parser that refuses what is no number (conf_parse.c)",
    "alloca": "an array of fixed size, or rt_alloc",
    "rand|srand|random|srandom|drand48": "rt_rand (reproducible) or getrandom (secret)",
    "sleep|usleep|nanosleep": "wait for what is to happen: a letter (os_mail.h) or an event",
    "localtime|gmtime|ctime|asctime": "the _r functions",
    "strerror_r": "strerror",
    "strdup|strndup": "rt_alloc",
    "setlocale": "nothing: no behaviour depends on a locale",
    "printf|fprintf|vprintf|vfprintf|dprintf|vdprintf|puts|putchar|fputs|fputc|perror|snprintf|vsnprintf":
        "rt_buf_fmt, and os_say.h to tell people",
}
# The recipes stand on libpando and libc alone: what the project has of its own is not theirs to take.
LIBC_ALONE = {names for names in BANNED_CALLS if "strdup" in names or "snprintf" in names}
# (file, name): why it may. What stands here without need is reported.
ALLOWED_CALLS = {
    ("libclient/sync/sy_log.c", "vsnprintf"): "rt_buf aborts without memory, which a library may not",
    ("common/pki/tls_error.c", "vsnprintf"): "rt_buf aborts without memory, which a library may not",
    ("common/services/service_record.c", "strndup"): "rt_alloc aborts without memory, which a library may not",
    ("daemon/run/run_main.c", "printf"): "--version, --check and the start's one line are standard output",
    ("daemon/run/run_main.c", "fprintf"): "errors before there is a log",
    ("daemon/run/run_inspect.c", "printf"): "the login of --inspect is standard output",
    ("daemon/run/run_main.c", "fputs"): "--help",
    ("daemon/offline/offline_check.c", "printf"): "what --check-data and --dump-data have to say is standard output",
    ("daemon/offline/offline_check.c", "putchar"): "likewise",
    ("daemon/offline/offline_check.c", "fprintf"): "what goes wrong with a dump must not stand in it",
    ("daemon/offline/offline_aside.c", "printf"): "what --set-aside and --new-ensemble did is standard output",
    ("daemon/offline/offline_aside.c", "fprintf"): "and what went wrong is not",
    ("daemon/offline/offline_restore.c", "fprintf"): "why --restore failed is standard error",
    ("daemon/offline/offline_import.c", "printf"): "what --import-zookeeper took is standard output",
    ("daemon/offline/offline_import.c", "fprintf"): "and what went wrong is not",
    ("daemon/offline/offline_export.c", "printf"): "likewise for --export-zookeeper",
    ("daemon/offline/offline_export.c", "fprintf"): "likewise",
    ("daemon/offline/offline_zookeeper.c", "printf"): "the lines that both print",
    ("daemon/os/os_say.c", "dprintf"): "one line on the log's own behalf, when it could not be written",
    ("daemon/run/run_disk.c", "usleep"): "the pace between two slices of a checkpoint",
    ("daemon/run/run_io.c", "usleep"): "the very end: a shard that is done waits for the last of the others, which "
                                       "may still have a write in flight; nothing is served any more",
}

# Sizes: the norms, and what is above them today. Such a file or function may shrink, never grow.
FILE_LINES = 1000
FUNCTION_LINES = 70
LINE_COLUMNS = 120
LONG_FILES = {
    "tests/proc/store/test_state.py": (1400, "one fixture, and what it is used for"),
    "tests/unit/client/test_client.c": (1200, "one fixture, and what it is used for"),
    "tests/unit/store/test_log.c": (1300, "likewise"),
    "schema/gen.py": (1110, "one program whose parts (parser, C of each kind) read best in a row"),
}
LONG_FUNCTIONS = {
    ("tests/unit/store/test_db.c", "test_dump"): (73, "one list of what has to stand in it"),
    ("tests/unit/store/test_log.c", "test_gap_to_the_state_file"): (80, "a table of cases and what each is told"),
}
# A picture that stands beside its legend.
LONG_LINES = {}

# Declarations in headers that may stand without a comment: they mean what they mean everywhere.
SELF_EXPLAINING = r"_(init|done|new|free|ref|unref|clear|encode|decode|size|dump|check)$"
# Header: names that have no contract comment yet. They may get one; no name may be added.
UNCOMMENTED = {
    "schema/runtime/rt_buf.h": {"rt_buf_char", "rt_buf_u64", "rt_buf_i64"},
    "schema/runtime/rt_mem.h": {"rt_alloc"},
    "schema/runtime/rt_rand.h": {"rt_rand_seed", "rt_rand_u64"},
    "daemon/core/state/state_int.h": {"state_stat_of"},
    "daemon/core/state/view.h": {"state_node_stat"},
    "daemon/disk/store/log/store_log_int.h": {"store_log_id_zero"},
}

# Words of architecture.md's vocabulary that have no ordinary technical meaning, and what a new name has in their place.
PRIVATE_WORDS = {
    "anew": "again, reinitialise",
    "aside": "quarantine, reserve",
    "damaged?": "corrupt",
    "folders?": "directory",
    "gives?_way": "yield",
    "hurry": "urgent, unthrottle",
    "judge[sd]?": "check, validate",
    "lets?_go": "release, disconnect, compact",
    "mend(s|ing)?": "repair, resync",
    "pokes?": "wake",
    "puts?_off": "defer",
    "room": "space, capacity",
    "says?|said|tells?|told": "log, send, notify",
    "stands?_in": "inline",
    "strange": "invalid",
    "takes?_back": "roll back, truncate",
    "vouch(es|ed)?": "confirm, lease",
    "wish(es)?": "request",
}
