/* copies: separates processes that have resumed from one memory snapshot, and so have the same session.
 *
 * A client that sees a sign of a snapshot skips a random range of sequence numbers at once, so that the copies'
 * ids differ. The keeper then finds out whether another copy uses the session:
 *
 *   1. It looks up the first skipped number. If that is in use, a copy that saw no sign has gone on counting.
 *   2. It acknowledges a claim: a range of fixed width, at a random place among the skipped numbers.
 *   3. It looks up the numbers on both sides of the claim. Any other copy's claim covers one of them.
 *
 * Each copy writes before it reads, so at most one passes. The others leave the session, and open their own. A
 * process that is no copy always passes, and keeps its session, locks and transactions.
 *
 * The one that passed repeats step 1 for a session timeout, and then acknowledges all that it has skipped. That
 * closes the gap in the ledger. It also ends what other copies have left in the gap, no sooner than an expiry
 * would.
 *
 * A wall clock that is frozen or runs fast steps at every look. Each step still skips, but from the third in a
 * row on, the steps share one claim in each third of the session timeout. No caller waits for it before it
 * begins.
 *
 * The caller of these functions holds the session's mutex. */
#ifndef ASSENT_LIBTX_CLIENT_COPIES_H
#define ASSENT_LIBTX_CLIENT_COPIES_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/protocol/ranges.h"

struct app_session;

/* What the client saw when it last looked for signs. */
struct copy_signs {
    uint64_t looked_ms, skipped_ms;
    uint64_t connection; /* from rpcs_name_leader_connection() */
    int64_t offset_ms;   /* the wall clock minus the monotonic one */
    uint64_t stepped_ms; /* when the offset last stepped */
    unsigned n_steps;    /* the steps in a row, up to that one; it stops counting once they are merged */
};

/* The time between passing and acknowledging the skipped numbers. */
struct copy_watch {
    uint64_t last; /* the highest skipped number that it covers; 0: there is no watch */
    uint64_t since_ms, due_ms;
};

/* A zeroed struct is empty. */
struct copies {
    struct copy_signs signs;
    struct ranges skipped; /* not acknowledged yet */
    uint64_t unclaimed;    /* the first number that was skipped after the latest claim; 0: none */
    uint64_t merged;       /* becomes `unclaimed` at `merged_ms`; 0: no merged step awaits a claim */
    uint64_t merged_ms;
    struct range claim; /* awaits step 3; zeros: none */
    struct copy_watch watch;
    bool is_suspected;     /* see session_suspect_copy() */
    uint64_t postponed_ms; /* no look-up starts before then, unless a caller waits for the result */
    uint64_t retry_ms;     /* a look-up has failed, and the next one waits until then */
    uint64_t deadline_ms;  /* the current check starts no look-up after this time */
    uint64_t half_done;    /* the first number of a pair of look-ups, if only the second is left; 0: none */
};

/* Forgets the old session, and notes the connection and the clocks of the new one. */
void copies_reset(struct app_session *s);
void copies_release(struct copies *c);

/* ◆ Skips a random range of sequence numbers. */
void copies_skip(struct app_session *s);
/* ◆ Calls copies_skip() if the process may have resumed from a snapshot since the last call. */
void copies_look_for_signs(struct app_session *s);

/* Postpones the look-ups for a third of the session timeout, or until copies_hurry(). */
void copies_postpone(struct app_session *s);
void copies_hurry(struct app_session *s);

/* Returns whether the keeper has yet to find out if this process may keep the session. */
bool copies_is_contested(const struct copies *c);
/* Returns when copies_check() has work; UINT64_MAX: never. */
uint64_t copies_due_ms(const struct copies *c);
/* Takes the steps that are due, and releases the mutex meanwhile. The keeper calls it after each answered
 * heartbeat, so that no look-up prolongs an outage. */
void copies_check(struct app_session *s);

#endif
