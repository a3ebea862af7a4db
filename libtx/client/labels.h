/* labels: the business names of a client's open transactions (txn_set_name()).
 *
 * The coordinator first hears of a transaction when all its direct branches are prepared. If the commit hangs
 * before that, an operator still wants the name. So heartbeats carry the names that were set longest ago.
 */
#ifndef LIBTX_LABELS_H
#define LIBTX_LABELS_H

#include <pthread.h>

#include "libtx/shared/protocol/wire.h"

/* A transaction's name; all zero means that it has none. The transaction's thread may read it without a lock.
 */
struct label {
    char text[NAME_LIMIT + 1]; /* "": no name, and the label is not in the list */
    uint64_t session, sequence;
    struct label *prev, *next;
};

struct labels {
    pthread_mutex_t mutex;
    struct label *list;
};

void labels_init(struct labels *all);
void labels_release(struct labels *all);
/* Sets or replaces a name, as one line of valid UTF-8. "" removes it; do that before freeing `l`. */
void labels_set(struct labels *all, struct label *l, const struct txid *id, const char *text);
/* Copies the oldest names of this session, and returns their number. */
size_t labels_copy(struct labels *all, uint64_t session, struct wire_label out[LABEL_LIMIT]);

#endif
