/* Directories go with their last key.
 *
 * A key can have a hundred directories of its own, and a lease's end cannot be refused for them. So one entry removes
 * only so many, and marks the other empty ones as leftovers, which no client of a keyspace can see. The leader then
 * proposes one PRUNE after another until they are gone.
 *
 * The mark is a count of 0 created children in a directory that has had some. A keyspace has no sequential znodes, so
 * nothing else needs that count. It is stored, digested and rolled back already, and a new child clears it. */
#include "daemon/core/state/keys/keyspace_int.h"

/* When a PRUNE is proposed again: its entry may have been lost. */
#define AGAIN_MS 5000

bool directory_is_leftover(const struct znode *n)
{
	return znode_kids(n)->created == 0 && znode_kids(n)->cversion != 0;
}

static void mark(const struct op_context *c, uint32_t directory, bool is_leftover)
{
	op_set_counter(c, directory, !is_leftover);
	keyspace_update(c->s, directory, znode_block(tree_at(c->s, directory)));
}

static bool is_removable(const struct state *s, uint32_t directory)
{
	const struct znode *n = tree_at(s, directory);
	return znode_part(n) != PART_ROOT && znode_kids(n)->count == 0 &&
	       n->acl == tree_at(s, n->parent)->acl && !quota_is_set(s, directory);
}

static bool is_used_up(const struct node_tally *pruned)
{
	return pruned->nodes >= KEYS_PRUNED_DIRECTORIES || pruned->bytes >= KEYS_PRUNED_BYTES;
}

void keyspace_prune(const struct op_context *c, uint32_t directory, struct rt_slice path,
	struct node_tally *pruned)
{
	for (bool is_first = true; is_removable(c->s, directory); is_first = false) {
		const struct znode *n = tree_at(c->s, directory);
		if (c->level >= DISK_PRICE_LEVEL && is_used_up(pruned) &&
			znode_part(n) == PART_DIRECTORY) {
			mark(c, directory, true);
			return;
		}
		uint32_t parent = n->parent;
		path = is_first ? feed_copy(c->fb, path) : path_parent(path);
		op_remove_node(c, directory, path);
		pruned->nodes++;
		pruned->bytes += path.len;
		directory = parent;
	}
}

/* The first keyspace that has leftovers, or NULL. */
static const struct keyspace *with_leftovers(const struct state *s)
{
	const struct keyspace *ks;
	for (uint32_t id = 0; (ks = keyspace_at(s, id)) != NULL; id++)
		if (ks->leftovers.root != NULL)
			break;
	return ks;
}

void keyspaces_prune(const struct op_context *c)
{
	struct node_tally pruned = { 0 };
	uint32_t first_change = c->fb->change_count;
	provenance_cause(c, WIRE_CAUSE_CONTAINER);
	for (const struct keyspace *ks;
		!is_used_up(&pruned) && (ks = with_leftovers(c->s)) != NULL;) {
		const struct rt_blob *first =
			key_index_summary(&ks->leftovers, NULL, NULL).item.block;
		struct rt_buf *path = &c->s->keyspaces->path;
		rt_buf_clear(path);
		key_directory_path(root_of(ks), keyspace_key(first), path);
		uint32_t directory = tree_find(c->s, rt_buf_view(path));
		if (is_removable(c->s, directory)) {
			keyspace_prune(c, directory, rt_buf_view(path), &pruned);
		} else { /* it has been given an ACL or a quota */
			mark(c, directory, false);
			pruned.nodes++;
			pruned.bytes += path->len;
		}
	}
	/* The audit log already has the deletion that left these directories empty. */
	for (uint32_t i = first_change; i < c->fb->change_count; i++)
		c->fb->changes[i].node.is_summarised = true;
	if (c->s->keyspaces != NULL)
		c->s->keyspaces->prune_at_ms = 0;
}

int64_t state_prune_at_ms(const struct state *s)
{
	return with_leftovers(s) != NULL ? s->keyspaces->prune_at_ms : INT64_MAX;
}

void state_prune_proposed(struct state *s, int64_t now_ms)
{
	s->keyspaces->prune_at_ms = now_ms + AGAIN_MS;
}
