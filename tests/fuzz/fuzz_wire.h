/*
 * fuzz_wire: converts between wire messages and their form in fuzz inputs, which is a type byte and the body.
 */
#ifndef ASSENT_TESTS_FUZZ_WIRE_H
#define ASSENT_TESTS_FUZZ_WIRE_H

#include "libtx/shared/protocol/wire.h"
#include "tests/fuzz/fuzz.h"

/*
 * Returns the body with a header in front; the caller frees it. With type 0, `body` is already a whole message.
 */
uint8_t *fuzz_wire_message(uint8_t type, const uint8_t *body, size_t len, size_t *total);
/* Appends type and body. */
void fuzz_wire_put_body(struct buf *to, const struct wire_message *m);

#endif
