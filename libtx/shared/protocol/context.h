/* context: the text that one request to a service carries about its transaction (libtx.h, txn_export()):
 *
 *   assent1:<transaction>:<branch>:<number>:<timeout, ms>:<resource>
 */
#ifndef ASSENT_CONTEXT_H
#define ASSENT_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/libtx.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/protocol/words.h"

struct context {
    struct txid id;
    uint16_t branch;
    uint32_t number; /* counts the requests of the branch, from 1 */
    uint32_t timeout_ms;
    char resource[NAME_LIMIT + 1];
};

void context_format(const struct context *c, char out[TXN_CONTEXT_SIZE]);
/* Returns false if the text is not exactly what context_format() writes. */
bool context_parse(const char *text, struct context *out);

#endif
