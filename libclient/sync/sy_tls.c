/* A client's TLS settings. */
#include "libclient/sync/sy_int.h"

static int settings_failed(struct pando *c, const struct tls_error *error)
{
	lp_set_trouble(&c->lp, PANDO_REASON_SETTINGS, error->text);
	c->tls_choice = TLS_UNUSABLE;
	return PANDO_TLS_FAILED;
}

int pando_set_tls(struct pando *c, const struct pando_tls *tls)
{
	LP_NO_CANCEL();
	int err = handle_check(c);
	if (err != 0)
		return err;
	if (c->cl != NULL)
		return PANDO_WRONG_TIME;
	struct tls_error error;
	tls_config_unref(c->lp.tls_config);
	c->lp.tls_config = tls != NULL ? tls_config_new(tls, &error) : NULL;
	if (tls != NULL && c->lp.tls_config == NULL)
		return settings_failed(c, &error);
	c->tls_choice = TLS_CHOSEN;
	return 0;
}

int tls_prepare(struct pando *c)
{
	struct tls_error error;
	if (c->tls_choice == TLS_UNUSABLE)
		return PANDO_TLS_FAILED;
	if (c->tls_choice == TLS_UNCHOSEN &&
		!tls_config_from_environment(&c->lp.tls_config, &error))
		return settings_failed(c, &error);
	c->tls_choice = TLS_CHOSEN;
	return 0;
}

bool pando_tls_rejected(struct pando *c)
{
	return handle_check(c) == 0 &&
	       __atomic_load_n(&c->lp.rejections, __ATOMIC_ACQUIRE) == c->lp.servers_count;
}
