/* wire_open: the lists that heartbeats carry for deadlock detection. A client reports its transactions that
 * are older than deadlock_timeout, and the leader's answer names the victims among them.
 *
 * A message holds each list as encoded entries (struct wire_list), so it needs no scratch memory. Decoded
 * entries borrow their strings from the list. */
#ifndef ASSENT_WIRE_OPEN_H
#define ASSENT_WIRE_OPEN_H

#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/words.h"

enum { OPEN_LIMIT = 1024 /* branches in one report; the oldest transactions come first */ };

enum open_state {
    OPEN_WORKING,
    OPEN_VICTIM, /* can only be rolled back */
    OPEN_ENDING, /* txn_commit() or txn_rollback() has begun, so it cannot become a victim */
};

struct wire_open_branch {
    const char *resource;
    uint64_t backend; /* PostgreSQL's backend pid or MariaDB's thread id; 0: the branch is remote */
    uint16_t number;
};

struct wire_open {
    uint64_t sequence, age_ms;
    const char *name; /* from txn_set_name(); "": none */
    enum open_state state;
    size_t n_branches; /* at least 1 */
    struct wire_open_branch branches[BRANCH_LIMIT];
};

/* The backend of a direct branch whose session no agent can see: it is on a standby, or behind a pooler. */
#define OPEN_HIDDEN_BACKEND UINT64_MAX

/* A backend's number is unique only on one server, and only for a while. Its stamp distinguishes it from other
 * sessions with that number: PG_BACKEND_START or MARIADB_STAMP. A branch has no entry if its client does not
 * know the stamp. */
struct wire_stamp {
    uint64_t sequence, stamp;
    uint16_t branch;
};

struct wire_victim {
    uint64_t sequence;
    uint64_t choice;    /* differs each time the leader chooses this transaction; the same in a duplicate */
    uint64_t statement; /* the server's id of the blocked statement */
    uint16_t branch;    /* the branch that runs the blocked statement */
    const char *reason;
};

void wire_open_put(struct buf *list, const struct wire_open *o);
void wire_stamp_put(struct buf *list, const struct wire_stamp *s);
void wire_victim_put(struct buf *list, const struct wire_victim *v);
/* These read the next entry. They return false at the end of the list, or if the entry is malformed. */
bool wire_open_next(struct cur *list, struct wire_open *o);
bool wire_stamp_next(struct cur *list, struct wire_stamp *s);
bool wire_victim_next(struct cur *list, struct wire_victim *v);

#endif
