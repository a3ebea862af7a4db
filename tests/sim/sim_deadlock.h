/*
 * sim_deadlock: knows who really waits for whom, and holds the product's deadlock detection to two rules: every
 * victim was in a real cycle, and every cycle ends. It uses only what applications and servers have seen.
 */
#ifndef ASSENT_SIM_DEADLOCK_H
#define ASSENT_SIM_DEADLOCK_H

#include "libtx/libtx_lock.h"
#include "tests/sim/sim_server.h"

struct deadlock;

enum {
    /*
     * Once the faults have stopped and no process is frozen, a cycle must end within this time. The leader may
     * still wait five seconds for an agent, and then pauses twice as long.
     */
    DEADLOCK_BOUND_MS = 20000,
    /* The transaction timeout in seeds with row locks. It comes too late to end a cycle within the bound. */
    DEADLOCK_PATIENCE_MS = 35000,
};

/* A request for a named lock. */
struct lock_wish {
    unsigned name; /* an index below 32 */
    enum tx_lock_mode mode;
    int wait_ms;
    bool by_handle; /* the transaction's thread acquires a handle, and the transaction then requires it */
};

/* Returns whether the applications of this seed lock rows. */
bool deadlock_uses_rows(void);
/* Returns whether applications go on although the faults have stopped, so that new cycles form. */
bool deadlock_wants_work(void);

/* An application calls these for its transaction. */
void deadlock_begin(const struct txid *id);
/* The next statement in this server may lock a row. */
void deadlock_statement_begins(const struct txid *id, unsigned server);
void deadlock_statement_ends(const struct txid *id);
void deadlock_lock_begins(const struct txid *id, const struct lock_wish *wish);
/* `is_undone`: the request has failed, and the log is known to have no trace of it left. */
void deadlock_lock_ends(const struct txid *id, int rc, bool is_undone);
/* Notes the id under which libtx reports the current wait. For a handle it is not the transaction's. */
void deadlock_note_waiter(const struct txid *id);
void deadlock_end(const struct txid *id);
/* Notes that libtx had no memory for the transaction's last request. Its thread then keeps its named locks. */
void deadlock_end_lost(const struct txid *id);
/* Checks a transaction that got TX_EDEADLOCK. */
void deadlock_check_victim(const struct txid *id);

/* Returns the row that the current statement of this branch locks, or 0 for none. */
uint64_t deadlock_wanted_row(const struct work_item *w);
/* Call this whenever a wait begins or gets another holder. */
void deadlock_note_cycles(void);
/* Returns whether the transaction is in a cycle that only a victim can end. */
bool deadlock_is_stuck(const struct txid *id);

/* Checks a leader's choice of a victim; see struct leader_ops. */
void deadlock_check_choice(void *ctx, const struct deadlock *k);
/* Checks that no cycle has lasted too long. */
void sim_deadlock_tick(void);

/* Returns whether the leader's `name` stands for the transaction with the id `own`. It knows a private id only
 * by its sequence number (session_alias()). */
bool deadlock_is_named(const struct txid *own, const struct txid *name);

#endif
