/* wire_unprepared: lists of open remote branches, which no scan of a database can discover. An agent reports
 * those that it has held for a while, and the leader's answer names the ones that can no longer commit.
 *
 * A message holds the list as encoded entries (struct wire_list). Decoded entries borrow their strings. */
#ifndef ASSENT_WIRE_UNPREPARED_H
#define ASSENT_WIRE_UNPREPARED_H

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"

enum { UNPREPARED_BYTES = 64 << 10 /* size limit of a list */ };

struct wire_unprepared {
    struct txid id;
    uint16_t number;
    uint64_t age_ms; /* time since the branch began */
    const char *resource;
    const char *label; /* from txn_set_name(); "": none */
};

/* Appends an entry. Returns false if the list is full, or memory has run out. */
bool wire_unprepared_put(struct buf *list, const struct wire_unprepared *u);
/* Reads the next entry. Returns false at the end of the list, or if the entry is malformed. */
bool wire_unprepared_next(struct cur *list, struct wire_unprepared *u);

#endif
