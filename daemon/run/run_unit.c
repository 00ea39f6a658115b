#include "daemon/run/run_unit.h"

#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "daemon/conf/conf_peek.h"
#include "daemon/os/os_json.h"
#include "daemon/os/os_say.h"
#include "daemon/os/os_service.h"
#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_mem.h"

#define FIRST_SYSTEMD_STATUS 200 /* systemd's own, for a process that it could not set up */

/* The settings that decide which files the service can reach. */
#define PROPERTIES                                                                                    \
	"User,Group,SupplementaryGroups,DynamicUser,StateDirectory,StateDirectoryMode,LogsDirectory," \
	"LogsDirectoryMode,WorkingDirectory,Environment,EnvironmentFiles,ProtectSystem,ProtectHome,"  \
	"PrivateTmp,PrivateDevices,ReadWritePaths,ReadOnlyPaths,InaccessiblePaths,BindPaths,"         \
	"BindReadOnlyPaths,TemporaryFileSystem,AmbientCapabilities"

/* A command line here is a buffer of words, each with its NUL. The result points into it; for rt_free. */
static char **split_words(const struct rt_buf *words)
{
	char **argv = rt_calloc(words->len + 1, sizeof *argv);
	for (size_t at = 0, count = 0; at < words->len; at += strlen(argv[count++]) + 1)
		argv[count] = (char *)words->p + at;
	return argv;
}

static void add_word(struct rt_buf *words, const char *word)
{
	rt_buf_put(words, word, strlen(word) + 1);
}

/* Returns the exit status, or -1. The output is appended to `out`, with a NUL; if that is NULL, it is this
 * process's. */
static int run_words(const struct rt_buf *words, struct rt_buf *out)
{
	int ends[2], status;
	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	posix_spawn_file_actions_t files;
	posix_spawn_file_actions_init(&files);
	if (out != NULL) {
		posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
		posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
	}
	pid_t pid;
	char **argv = split_words(words);
	int error = posix_spawnp(&pid, (const char *)words->p, &files, NULL, argv, environ);
	rt_free(argv);
	posix_spawn_file_actions_destroy(&files);
	close(ends[1]);
	if (out != NULL) {
		char chunk[4096];
		for (ssize_t got; (got = read(ends[0], chunk, sizeof chunk)) > 0;)
			rt_buf_put(out, chunk, (size_t)got);
		rt_buf_char(out, '\0');
	}
	close(ends[0]);
	if (error != 0 || waitpid(pid, &status, 0) != pid || !WIFEXITED(status))
		return -1;
	return WEXITSTATUS(status);
}

/* What a command prints, for rt_free; NULL if it fails. */
static char *output_of(const char *const *command)
{
	AUTO(rt_buf_done) struct rt_buf words = { .max = SIZE_MAX };
	struct rt_buf out;
	rt_buf_init(&out, SIZE_MAX);
	for (; *command != NULL; command++)
		add_word(&words, *command);
	int status = run_words(&words, &out);
	if (status == 0)
		return (char *)out.p;
	rt_buf_done(&out);
	return NULL;
}

/* Appends the unit's ExecStart, if there is such a unit. systemctl would not show where an argument ends. False if
 * systemd cannot be asked. */
static bool read_command(struct rt_buf *words)
{
	char *text = output_of((const char *[]){ "busctl", "--json=short", "get-property",
		"org.freedesktop.systemd1", "/org/freedesktop/systemd1/unit/pandod_2eservice",
		"org.freedesktop.systemd1.Service", "ExecStart", NULL });
	if (text == NULL)
		return false;
	json_t *reply = json_loads(text, 0, NULL);
	json_t *argv = json_array_get(json_array_get(json_object_get(reply, "data"), 0), 1);
	for (size_t i = 0; json_is_string(json_array_get(argv, i)); i++)
		add_word(words, json_string_value(json_array_get(argv, i)));
	json_decref(reply);
	rt_free(text);
	return true;
}

/* Turns a line of `systemctl show` into an option of systemd-run. */
static void add_property(struct rt_buf *words, const char *line)
{
	static const char files[] = "EnvironmentFiles=";
	const char *equals = strchr(line, '='), *flag = strstr(line, " (ignore_errors=");
	if (equals == NULL || equals[1] == '\0')
		return;
	if (strncmp(line, files, strlen(files)) == 0 && flag != NULL)
		rt_buf_fmt(words, "--property=EnvironmentFile=%s%.*s",
			strstr(flag, "=yes") != NULL ? "-" : "", (int)(flag - equals - 1),
			equals + 1);
	else
		rt_buf_fmt(words, "--property=%s", line);
	rt_buf_char(words, '\0');
}

/* Returns systemd-run's exit status, or -1. */
static int run_in_sandbox(const struct rt_buf *command)
{
	static const char runner[] = "systemd-run\0--quiet\0--wait\0--pipe\0--collect";
	static const char wanted[] = PROPERTIES;
	const char *installed = (const char *)command->p;
	char self[PATH_MAX];
	if (realpath("/proc/self/exe", self) == NULL)
		return -1;
	char *properties = output_of(
		(const char *[]){ "systemctl", "show", "-p", wanted, "pandod.service", NULL });
	if (properties == NULL)
		return -1;
	AUTO(rt_buf_done) struct rt_buf words = { .max = SIZE_MAX };
	rt_buf_put(&words, runner, sizeof runner);
	for (char *rest = properties; rest != NULL;)
		add_property(&words, strsep(&rest, "\n"));
	/* This may be a release that is not installed yet, in a directory that the sandbox hides. */
	if (strcmp(self, installed) != 0)
		rt_buf_fmt(&words, "--property=BindReadOnlyPaths=\"%s\":\"%s\"%c", self, installed,
			'\0');
	rt_buf_put(&words, command->p, command->len);
	add_word(&words, "--check");
	int status = run_words(&words, NULL);
	rt_free(properties);
	return status;
}

/* Whether the command is pandod with that file, or with any if it is NULL. A wrapper might drop --check, and serve. */
static bool reads_file(const struct rt_buf *command, const char *file)
{
	if (command->len == 0)
		return false;
	const char *program = strrchr((const char *)command->p, '/');
	char **argv = split_words(command);
	const char *own = run_conf_peek_args(argv).file;
	rt_free(argv);
	if (program == NULL || strcmp(program, "/pandod") != 0)
		return false;
	struct stat a, b;
	return file == NULL || (own != NULL && stat(own, &a) == 0 && stat(file, &b) == 0 &&
				       a.st_dev == b.st_dev && a.st_ino == b.st_ino);
}

bool unit_check(char **argv, int *ret_status)
{
	struct run_conf_peek args = run_conf_peek_args(argv);
	if (!args.only_checks || os_is_service() || access("/run/systemd/system", F_OK) != 0)
		return false;
	AUTO(rt_buf_done) struct rt_buf command = { .max = SIZE_MAX };
	bool known = read_command(&command), applies = known && reads_file(&command, args.file);
	int status = applies && geteuid() == 0 ? run_in_sandbox(&command) : -1;
	if (status < 0 && (applies || !known))
		say(RUN_CONF_WARN, "checking with this user's permissions; a check with those of "
				   "the service needs root and D-Bus");
	if (status < 0)
		return false;
	if (status >= FIRST_SYSTEMD_STATUS)
		say(RUN_CONF_ERROR,
			"systemd cannot set the service up (status %d); its user and the paths in "
			"`systemctl cat pandod` must exist, and `journalctl -e` has the details",
			status);
	*ret_status = status != 0;
	return true;
}
