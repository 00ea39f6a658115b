#include "tools/pando/config/spring_unserved.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "schema/runtime/rt_auto.h"
#include "schema/runtime/rt_text.h"

#define XML_HEAD_BYTES 16384u

/* For db.yml, Spring also loads db-PROFILE.yml; for db[.yml], db and db-PROFILE; and for "", a directory's files. */
static bool is_loaded_for(const char *wanted, const char *name)
{
	if (*wanted == '\0')
		return *name != '.';
	const char *hint = strstr(wanted, "[.");
	const char *end = hint ?: strrchr(wanted, '.') ?: strchr(wanted, '\0');
	const char *extension = hint != NULL ? "" : end;
	size_t stem = (size_t)(end - wanted), len = strlen(name), tail = strlen(extension);
	return len >= stem + tail && memcmp(name, wanted, stem) == 0 &&
	       strcasecmp(name + len - tail, extension) == 0 &&
	       (len == stem + tail || name[stem] == '-');
}

/* `place` is the import's FILE:LINE. */
static int check_absent(
	struct app *a, const char *place, struct rt_slice base, const char *relative)
{
	AUTO(rt_freep)
	char *directory = rt_format("%.*s/%s", (int)base.len, (const char *)base.p, relative);
	char *slash = strrchr(directory, '/');
	*slash = '\0';
	int status = OK;
	DIR *listing = opendir(directory);
	if (listing == NULL && errno != ENOENT && errno != ENOTDIR)
		status = app_fail(a, FAILED, "%s: cannot look for this import in %s: %s", place,
			directory, strerror(errno));
	for (const struct dirent *entry;
		listing != NULL && status == OK && (entry = readdir(listing)) != NULL;)
		if (is_loaded_for(slash + 1, entry->d_name))
			status = app_fail(a, FAILED,
				"%s: this import finds %s/%s, but layers import nothing; "
				"copy those keys into this file, and remove the import",
				place, directory, entry->d_name);
	if (listing != NULL)
		closedir(listing);
	return status;
}

/* An absolute path leads into the repository if it begins with the Config Server's own copy, wherever that was. */
static int check_every_suffix(struct app *a, const char *place, const char *top, const char *target)
{
	int status = OK;
	for (; status == OK && *(target += strspn(target, "/")) != '\0';
		target = strchrnul(target, '/'))
		status = check_absent(a, place, rt_slice_str(top), target);
	return status;
}

static bool skip(const char **inout_text, const char *prefix)
{
	if (strncmp(*inout_text, prefix, strlen(prefix)) != 0)
		return false;
	*inout_text += strlen(prefix);
	return true;
}

/* A Config Server leaves sources outside its repository out of its replies, and its client ignores imports. */
int spring_check_import(
	struct app *a, const char *top, const char *path, const struct config_location *location)
{
	const char *target = location->text;
	(void)skip(&target, "resource:");
	bool is_absolute = skip(&target, "file:") || skip(&target, "classpath:") || *target == '/';
	bool is_file = is_absolute || target[strcspn(target, ":/$")] != ':';
	AUTO(rt_freep) char *place = rt_format("%s:%u", path, location->line);
	int status = OK;
	if (is_file && (strchr(target, '*') != NULL || strstr(target, "${") != NULL))
		status = app_fail(a, FAILED,
			"%s: cannot tell which files this import means; "
			"copy their keys into this file, and remove the import",
			place);
	else if (is_absolute)
		status = check_every_suffix(a, place, top, target);
	else if (is_file)
		status = check_absent(
			a, place, rt_slice_of(path, (size_t)(strrchr(path, '/') - path)), target);
	if (status == OK)
		app_warn(a, "%s: this optional import finds nothing in the repository", place);
	return status;
}

/* Java requires the document type, which sets these files apart from pom.xml and logback.xml. */
int spring_check_skipped(struct app *a, const char *path)
{
	if (strcmp(strrchr(path, '.') ?: "", ".xml") != 0)
		return OK;
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return app_fail(a, FAILED, "%s: %s", path, strerror(errno));
	char head[XML_HEAD_BYTES + 1];
	size_t got = fread(head, 1, XML_HEAD_BYTES, file), len = 0;
	(void)fclose(file);
	for (size_t i = 0; i < got; i++)
		if (head[i] != '\0') /* for UTF-16 */
			head[len++] = head[i];
	head[len] = '\0';
	if (strstr(head, "/properties.dtd") == NULL)
		return OK;
	return app_fail(a, FAILED,
		"%s: properties in XML cannot be imported; rewrite the file as .properties or YAML",
		path);
}
