/* Past changes of keys: who may see one, and how those that have left the key history come from the archive. */
#include "daemon/core/server/keys/srv_keys_int.h"

#include "daemon/core/server/srv_past_policy.h"
#include "daemon/core/server/srv_visibility.h"

/* How often a client is referred to another member. It may know no other, or all may lack its revision. */
#define REFERRALS 10
#define REFERRAL_EVERY_MS 500 /* closer ones count as one */
#define REFERRAL_MEMORY_MS 60000
#define HOST_REFERRALS 20
#define HOST_MEMORY_MS 2000
#define REFERRED_MAX 4096u
#define PARSED_BYTES_PER_STEP 8u

int64_t pass_floor(const struct key_pass *pass)
{
	return pass->ks != NULL ? key_history_floor(pass->s->config.key_history, pass->info.id) : 0;
}

bool pass_is_unchanged(struct key_pass *pass, struct keys_span span, int64_t revision)
{
	if (revision >= pass->info.revision || pass->ks == NULL)
		return true;
	pass->steps--;
	/* A restore compacts, and may bring back a key whose revision is older than its last change. */
	const struct rt_blob *block = span.end.len == 0 && revision >= pass->info.compacted - 1
					      ? keyspace_get(pass->ks, span.key)
					      : NULL;
	if (block != NULL)
		return keyspace_pair(block).mod_revision <= revision;
	return keyspace_last_change(pass->ks, span) <= revision;
}

/* ---- access ---- */

static void note_forgotten(struct key_pass *pass, int64_t revision)
{
	if (revision > pass->forgotten)
		pass->forgotten = revision;
}

/* Changes are checked in order, so one parsed policy serves a long run of them. */
static void see_roles(struct visibility *k, struct key_pass *pass, struct rt_slice text)
{
	size_t parsed = 0;
	const struct policy *then = text.len > 0 ? past_policy_of(pass->s, text, &parsed) : NULL;
	pass->steps -= (int64_t)(parsed / PARSED_BYTES_PER_STEP);
	if (then != NULL)
		visibility_add_roles(k, then);
	else if (text.len > 0 || text.p == NULL)
		visibility_add_unknown_roles(k);
}

/* False if the change counts as forgotten. */
static bool see_restriction(
	struct visibility *k, struct key_pass *pass, const struct key_restriction *g, bool is_live)
{
	bool lacks_acl = g->acl.p == NULL || g->kind == RESTRICTION_OVERFLOW;
	if (lacks_acl && g->kind != RESTRICTION_PURGE && is_live)
		return true;
	if (g->kind == RESTRICTION_OVERFLOW && g->acl.p != NULL &&
		access_decide(&k->access, WIRE_PERM_READ, (struct access_acl){ .entries = g->acl }))
		return true;
	if (lacks_acl)
		note_forgotten(pass, g->revision);
	if (g->kind == RESTRICTION_PURGE || g->kind == RESTRICTION_OVERFLOW)
		return false;
	if (g->kind == RESTRICTION_ROLES)
		see_roles(k, pass, g->acl);
	else
		visibility_add_acl(
			k, g->kind == RESTRICTION_OLD_ACL ? g->path.len : k->path.len, g->acl);
	return true;
}

enum key_outcome pass_check_change(
	struct key_pass *pass, struct keys_span span, const struct key_change *ch, bool is_live)
{
	const struct key_restrictions *restrictions =
		key_history_restrictions(pass->s->config.key_history, pass->info.id);
	if (!pass_may_read(pass, key_change_key(ch), rt_blob_slice(ch->readers)))
		return KEY_DENIED;
	if (ch->revision > restrictions->revision)
		return KEY_FOUND; /* pass_check_span has seen the rest */
	uint32_t top_len = pass_path(pass, span).len;
	struct visibility k = visibility_begin(pass->s, pass->c, pass->view,
		pass_path(pass, (struct keys_span){ .key = key_change_key(ch) }));
	visibility_add_tree(&k, NULL, NULL);
	bool is_kept = true, has_roles = false;
	struct rt_reader list = rt_reader_of(restrictions->list.p, restrictions->list.len);
	for (struct key_restriction g; key_restriction_next(&list, &g);) {
		if (g.revision < ch->revision || !path_is_within(k.path, g.path))
			continue;
		/* The first policy to end after the change is the one of its time. */
		if (g.kind != RESTRICTION_ROLES || !has_roles)
			is_kept &= see_restriction(&k, pass, &g, is_live);
		has_roles |= g.kind == RESTRICTION_ROLES;
	}
	pass->steps -= (int64_t)((k.work_bytes + restrictions->list.len) / KEY_STEP_BYTES);
	enum visibility_verdict verdict = visibility_verdict(&k, top_len);
	if (verdict == VISIBILITY_SHOWN && is_kept)
		return KEY_FOUND;
	note_forgotten(pass, ch->revision);
	return verdict == VISIBILITY_DENIED ? KEY_DENIED : KEY_FORGOTTEN;
}

/* ---- referrals ---- */

struct referred {
	uint64_t hash;
	int64_t last_ms, expiry_ms;
	uint32_t count;
};

static struct referred *find_referred(struct srv *s, uint64_t hash)
{
	struct rt_buf *table = &s->keys->referred;
	struct referred *all = (void *)table->p, *unused = NULL;
	size_t count = table->len / sizeof *all;
	for (size_t i = 0; i < count; i++) {
		if (s->now_ms > all[i].expiry_ms)
			unused = &all[i];
		else if (all[i].hash == hash)
			return &all[i];
	}
	if (unused == NULL && count < REFERRED_MAX)
		unused = (void *)rt_buf_grow(table, sizeof *unused);
	if (unused != NULL)
		*unused = (struct referred){ .hash = hash, .last_ms = s->now_ms };
	return unused;
}

/* Counts a referral, and returns how many there have been without a pause of memory_ms. */
static uint32_t count_referral(const struct key_pass *pass, int64_t revision, int64_t memory_ms)
{
	struct srv *s = pass->s;
	const char *host = pass->c->peer.address;
	struct referred *r = find_referred(
		s, rt_hash(host, strlen(host), s->config.hash_seed + (uint64_t)revision));
	if (r == NULL)
		return UINT32_MAX;
	r->expiry_ms = s->now_ms + memory_ms;
	if (s->now_ms - r->last_ms >= REFERRAL_EVERY_MS) {
		r->last_ms = s->now_ms;
		r->count++;
	}
	return r->count;
}

/* Referrals are counted by host and revision, since a client comes back on another connection. They are also counted by
 * host alone: a referral ends a whole stream, whose watches would otherwise use up their referrals one after the
 * other. */
static bool refers(const struct key_pass *pass, int64_t revision)
{
	return pass->s->config.members_change && revision >= pass->info.compacted &&
	       count_referral(pass, 0, HOST_MEMORY_MS) < HOST_REFERRALS &&
	       count_referral(pass, revision, REFERRAL_MEMORY_MS) < REFERRALS;
}

/* ---- pages ---- */

void page_slot_clear(struct page_slot *slot)
{
	key_page_free(slot->page);
	slot->page = NULL;
	slot->owner = NULL;
}

static void ask(struct key_pass *pass, const struct key_page *question)
{
	struct key_page *page = key_page_new(question);
	page->shard = pass->s->config.shard;
	page->conn = conn_token(pass->c);
	page->last_revision = pass_floor(pass);
	message_add(pass->s, SRV_KEY_PAGE)->page = page;
}

enum key_outcome pass_take_page(struct key_pass *pass, const void *owner,
	const struct key_page *question, struct key_page **ret)
{
	const char *root = pass->s->config.archived_root;
	struct page_slot *slot = &pass->c->keys->pages[question->slot];
	if (root == NULL || !rt_slice_is(pass->info.root, root)) {
		note_forgotten(pass, pass_floor(pass));
		return KEY_FORGOTTEN;
	}
	if (question->slot == PAGE_OF_READ && pass_is_nonblocking(pass))
		return KEY_ON_DISK;
	if (slot->is_asked)
		return KEY_PAUSED;
	if (slot->owner != owner) {
		page_slot_clear(slot);
		*slot = (struct page_slot){ .is_asked = true, .owner = owner };
		ask(pass, question);
		return KEY_PAUSED;
	}
	struct key_page *page = slot->page;
	*slot = (struct page_slot){ .page = NULL };
	if (page->status == KEY_PAGE_OK) {
		*ret = page;
		return KEY_FOUND;
	}
	bool is_missed = page->status == KEY_PAGE_MISSED;
	note_forgotten(pass, page->floor);
	key_page_free(page);
	return is_missed && refers(pass, question->next.revision) ? KEY_ELSEWHERE : KEY_FORGOTTEN;
}

void pass_free_page(struct key_pass *pass, struct key_page *page)
{
	/* The memo knows the page's ACLs by address. */
	if (page != NULL)
		acl_memo_clear(&pass->s->keys->verdicts);
	key_page_free(page);
}

void srv_key_page_answer(struct srv *s, struct key_page *page)
{
	struct srv_conn *c = conn_by_token(s, page->conn);
	if (c == NULL || c->phase == CONN_FINISHED) {
		key_page_free(page);
		return;
	}
	struct page_slot *slot = &c->keys->pages[page->slot];
	ASSERT(slot->is_asked && slot->page == NULL);
	slot->is_asked = false;
	slot->page = page;
	if (page->slot == PAGE_OF_READ)
		conn_mark_ready(s, c);
	else
		srv_keys_output_sent(s, c);
	if (slot->owner == NULL)
		page_slot_clear(slot);
}
