/* Base64 with padding and without line breaks (RFC 4648), by OpenSSL. */
#ifndef PANDO_TEXT_BASE64_H
#define PANDO_TEXT_BASE64_H

#include "schema/runtime/rt_buf.h"

/* Appends the bytes' encoding, or sets out->overflow. */
void base64_encode(struct rt_buf *out, struct rt_slice bytes);

/* Appends the bytes that the text encodes. False if it is anything else, or they do not fit. */
bool base64_decode(struct rt_buf *out, struct rt_slice text);
/* The same for text that may have line breaks, lack its padding, or use the alphabet for URLs. */
bool base64_decode_lenient(struct rt_buf *out, struct rt_slice text);

#endif
