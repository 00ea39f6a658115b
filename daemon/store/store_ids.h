/* Whose data a log or a state file holds. Both carry these, and a start compares them. */
#ifndef PANDO_STORE_IDS_H
#define PANDO_STORE_IDS_H

#include <stdint.h>

#define STORE_LOG_ID_BYTES 16u

struct store_log_ids {
	uint8_t ensemble_id[STORE_LOG_ID_BYTES];
	uint8_t folder_id[STORE_LOG_ID_BYTES];
	uint32_t server_id;
};

#endif
