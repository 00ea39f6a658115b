/* A service that follows its configuration and registers itself for discovery.
 *
 *	greeter HOST:PORT[,...] [PROFILE]
 *
 * It prints greeter.text whenever the value changes, whether in the application's layer, in the
 * profile's, or through a key that it refers to. It exits when greeter.stop is true. To change it:
 *
 *	pando config set --root /app/config greeter greeter.text='Hello, ${who}' who=world
 *
 * For a secure ensemble, set PANDO_CA and PANDO_AUTH_FILE, as for the pando command.
 *
 * Compile with: cc greeter.c $(pkg-config --cflags --libs libpando-recipes) */
#include <pando/service.h>
#include <pando/settings.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define SESSION_MS 10000

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static unsigned changes = 1;

static void settings_changed(
	struct pando_settings *settings, const char *const *keys, size_t count, void *arg)
{
	(void)settings, (void)keys, (void)count, (void)arg;
	pthread_mutex_lock(&mutex);
	changes++;
	pthread_cond_signal(&changed);
	pthread_mutex_unlock(&mutex);
}

static void greet(struct pando_settings *settings)
{
	unsigned seen = 0;
	while (!pando_settings_truth(settings, "greeter.stop", false)) {
		char *text = pando_settings_text(settings, "greeter.text");
		puts(text == NULL ? "(nothing to say)" : text);
		fflush(stdout);
		free(text);
		pthread_mutex_lock(&mutex);
		while (seen == changes)
			pthread_cond_wait(&changed, &mutex);
		seen = changes;
		pthread_mutex_unlock(&mutex);
	}
}

int main(int argc, char **argv)
{
	struct pando *c = NULL;
	if (argc < 2 || argc > 3) {
		fprintf(stderr, "usage: greeter HOST:PORT[,...] [PROFILE]\n");
		return 2;
	}
	int result = pando_connect_as(argv[1], getenv("PANDO_AUTH_FILE"), SESSION_MS, &c);
	if (result != PANDO_OK) {
		fprintf(stderr, "%s: %s\n", argv[1], pando_last_error_text());
		return 1;
	}
	const char *const profiles[] = { argc > 2 ? argv[2] : NULL, NULL };
	const struct pando_settings_scope scope = { .application = "greeter",
		.profiles = profiles };
	struct pando_settings *settings =
		pando_settings_new(c, "/app/config", &scope, settings_changed, NULL);
	struct pando_member *here = pando_service_register(c, "/app/services",
		&(struct pando_service){ .name = "greeter", .port = 7 }, NULL, NULL);
	result = settings == NULL ? PANDO_NO_MEMORY : pando_settings_wait(settings, SESSION_MS);
	if (result == PANDO_OK)
		greet(settings);
	else
		fprintf(stderr, "/app/config: %s\n", pando_text(result));
	pando_member_free(here);
	pando_settings_free(settings);
	pando_close(c);
	return result != PANDO_OK;
}
