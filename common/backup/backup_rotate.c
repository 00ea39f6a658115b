/* The names of periodic backups, pando-TIME-ENSEMBLE-SERVER-ZXID.backup, and their retention. A series is ordered by
 * zxid first, so a clock that was wrong for a while cannot make old data outlive newer data. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/backup/backup_int.h"
#include "common/files/atomic_file.h"
#include "schema/runtime/rt_auto.h"

#define SUFFIX ".backup"
#define DIGIT "[0-9]"
#define TIME_PATTERN DIGIT "???????T?????" DIGIT "Z"
#define ZXID_PATTERN "????????????????"

/* A file of the series. Names have one length and end in a zxid of fixed width, so both compare as text. */
struct entry {
	char name[NAME_MAX + 1];
};

static void put_series(const struct backup_origin *origin, struct rt_buf *out)
{
	rt_buf_fmt(out, "-%08x-%u-", rt_load32(origin->ensemble_id), origin->server_id);
}

void backup_series_name(const struct backup_origin *origin, struct rt_buf *out)
{
	char when[32] = "";
	time_t seconds = (time_t)(origin->time_ms / 1000);
	struct tm tm;
	if (gmtime_r(&seconds, &tm) != NULL)
		(void)strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &tm);
	rt_buf_fmt(out, "pando-%s", when);
	put_series(origin, out);
	rt_buf_fmt(out, "%016llx" SUFFIX "%c", (unsigned long long)origin->zxid, 0);
}

static int newest_first(const void *a, const void *b)
{
	const char *x = ((const struct entry *)a)->name, *y = ((const struct entry *)b)->name;
	int by_zxid = strcmp(strrchr(y, '-'), strrchr(x, '-'));
	return by_zxid != 0 ? by_zxid : strcmp(y, x);
}

/* Makes *ret an array of the series' files whose names go on with `tail`, a pattern; returns their number. */
static size_t list_series(
	DIR *dir, const struct backup_origin *origin, const char *tail, struct rt_buf *ret)
{
	AUTO(rt_buf_done) struct rt_buf pattern = { .max = NAME_MAX };
	rt_buf_str(&pattern, "pando-" TIME_PATTERN);
	put_series(origin, &pattern);
	rt_buf_fmt(&pattern, "%s%s%c", ZXID_PATTERN SUFFIX, tail, 0);
	rt_buf_init(ret, SIZE_MAX);
	rewinddir(dir);
	for (const struct dirent *e; (e = readdir(dir)) != NULL;) {
		struct entry entry = { 0 };
		if (fnmatch((const char *)pattern.p, e->d_name, 0) != 0)
			continue;
		memcpy(entry.name, e->d_name, strnlen(e->d_name, NAME_MAX));
		rt_buf_put(ret, &entry, sizeof entry);
	}
	size_t count = ret->len / sizeof(struct entry);
	if (count > 0)
		qsort(ret->p, count, sizeof(struct entry), newest_first);
	return count;
}

static const char *name_at(const struct rt_buf *entries, size_t i)
{
	return (const char *)entries->p + i * sizeof(struct entry);
}

int64_t backup_series_newest_ms(
	const char *dir, const struct backup_origin *origin, struct rt_buf *path)
{
	AUTO(rt_buf_done) struct rt_buf entries = { 0 };
	struct stat st;
	int64_t ms = 0;
	DIR *d = opendir(dir);
	if (d == NULL)
		return 0;
	if (list_series(d, origin, "", &entries) > 0 &&
		fstatat(dirfd(d), name_at(&entries, 0), &st, 0) == 0) {
		ms = (int64_t)st.st_mtim.tv_sec * 1000 + st.st_mtim.tv_nsec / 1000000;
		rt_buf_fmt(path, "%s/%s%c", dir, name_at(&entries, 0), 0);
	}
	closedir(d);
	return ms;
}

/* Removes the files with that tail, except for origin's own and the newest `spare` others. */
static int remove_oldest(DIR *d, const char *dir, const struct backup_origin *origin,
	const char *tail, size_t spare, struct rt_err *ret_err)
{
	AUTO(rt_buf_done) struct rt_buf entries = { 0 };
	AUTO(rt_buf_done) struct rt_buf own = { .max = NAME_MAX };
	int rc = 0;
	backup_series_name(origin, &own);
	size_t count = list_series(d, origin, tail, &entries);
	for (size_t i = 0; i < count; i++) {
		const char *name = name_at(&entries, i);
		if (strcmp(name, (const char *)own.p) == 0)
			continue;
		if (spare > 0)
			spare--;
		else if (unlinkat(dirfd(d), name, 0) != 0 && errno != ENOENT)
			rc = rt_err_set(ret_err, PANDO_EIO, "%s/%s: cannot remove: %s", dir, name,
				strerror(errno));
	}
	return rc;
}

int backup_series_prune(
	const char *dir, const struct backup_origin *origin, size_t retain, struct rt_err *ret_err)
{
	ASSERT(retain > 0);
	DIR *d = opendir(dir);
	if (d == NULL)
		return rt_err_set(ret_err, PANDO_EIO, "%s: cannot list: %s", dir, strerror(errno));
	int rc = remove_oldest(d, dir, origin, "", retain - 1, ret_err);
	if (rc == 0)
		rc = remove_oldest(d, dir, origin, ATOMIC_FILE_INFIX "??????", 0, ret_err);
	closedir(d);
	return rc;
}
