/* What kind of answer a four-letter command has got. */
#ifndef PANDO_FOUR_CODE_H
#define PANDO_FOUR_CODE_H

#include "common/text/word_code.h"

/* From pandod's line `Code:`, or else from the sentences of ZooKeeper and of pando 0.13.0. Only this reads those. */
enum word_code four_code_of(const char *answer);

#endif
