/* Whose data a log or a state file holds. Both carry these, and a start compares them. */
#ifndef PANDO_STORE_IDS_H
#define PANDO_STORE_IDS_H

#include <stdint.h>

#define STORE_LOG_ID_BYTES 16u

struct store_log_ids {
	uint8_t ensemble_id[STORE_LOG_ID_BYTES];
	uint8_t folder_id[STORE_LOG_ID_BYTES];
	uint32_t server_id; /* 0: a standalone server that has none; see STORE_MEMBER_ZERO */
};

/* What is stored for the member with id 0, whose data must not pass for a standalone server's. */
#define STORE_MEMBER_ZERO 0x80000000u

/* The id that a user knows a stored one by. */
static inline uint32_t store_shown_id(uint32_t stored)
{
	return stored == STORE_MEMBER_ZERO ? 0 : stored;
}

#endif
