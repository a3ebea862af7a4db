/* wire_list: the lists that a message holds as encoded entries (struct wire_list), so that they need no scratch
 * memory. Decoded entries borrow their strings from the list. */
#ifndef ASSENT_PROTOCOL_WIRE_LIST_H
#define ASSENT_PROTOCOL_WIRE_LIST_H

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"

/* Lists for deadlock detection. A client's heartbeat reports its transactions that are older than
 * deadlock_timeout, and the leader's answer names the victims among them. */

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
    size_t n_branches; /* 0 only in a wire_detail */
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

/* An entry that a wire_open alone cannot express: a transaction of an ended session, or a transaction or
 * tx_lock handle for which a thread is blocked in libtx. */
struct wire_detail {
    uint64_t session, nonce, sequence; /* the entry's id; open.sequence is only its name in a wire_victim */
    uint64_t thread;                   /* the blocked thread, as in struct lock_request; 0: none is known */
    uint64_t lock_request;             /* the number of the request that waits for a named lock; 0: none */
    struct wire_open open;
};

/* A reported transaction that has joined `root`, or that is `root` and has opened a call. */
struct wire_part {
    uint64_t sequence; /* as in its wire_open */
    struct txid root;
};

/* Returns how much an entry counts against the limits on reported branches. */
static inline size_t wire_open_weight(size_t n_branches)
{
    return n_branches > 0 ? n_branches : 1;
}

struct wire_victim {
    uint64_t sequence;
    uint64_t choice;    /* differs each time the leader chooses this transaction; the same in a duplicate */
    uint64_t statement; /* the server's id of the blocked statement, or the lock request's number */
    uint16_t branch;    /* the branch that runs the blocked statement; 0: it waits for a named lock */
    const char *reason;
};

void wire_open_put(struct buf *list, const struct wire_open *o);
void wire_stamp_put(struct buf *list, const struct wire_stamp *s);
void wire_detail_put(struct buf *list, const struct wire_detail *d);
void wire_part_put(struct buf *list, const struct wire_part *p);
void wire_victim_put(struct buf *list, const struct wire_victim *v);
/* These read the next entry. They return false at the end of the list, or if the entry is malformed. */
bool wire_open_next(struct cur *list, struct wire_open *o);
bool wire_stamp_next(struct cur *list, struct wire_stamp *s);
bool wire_detail_next(struct cur *list, struct wire_detail *d);
bool wire_part_next(struct cur *list, struct wire_part *p);
bool wire_victim_next(struct cur *list, struct wire_victim *v);

/* Lists of open remote branches, which no scan of a database can discover. An agent reports
 * those that it has held for a while, and the leader's answer names the ones that can no longer commit. */

enum { UNPREPARED_BYTES = 64 << 10 /* size limit of a list */ };

struct wire_unprepared {
    struct txid id;
    uint16_t number;
    /* From an agent: the time since the branch began. From the leader: how long the client has been silent, or
     * 0 if the branch is given up for another reason. */
    uint64_t age_ms;
    const char *resource;
    const char *label; /* from txn_set_name(); "": none */
};

/* Takes the silence in milliseconds. */
#define SILENCE_ROLLBACK_TEXT                                                                       \
    "the program was silent for %llu ms, which exceeds the coordinators' silence_timeout. Run the " \
    "transaction again; if such pauses are normal, raise the client's session timeout"

/* Appends an entry. Returns false if the list is full, or memory has run out. */
bool wire_unprepared_put(struct buf *list, const struct wire_unprepared *u);
/* Reads the next entry. Returns false at the end of the list, or if the entry is malformed. */
bool wire_unprepared_next(struct cur *list, struct wire_unprepared *u);

#endif
