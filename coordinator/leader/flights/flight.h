/* flight: what one transaction in flight keeps in memory: its branches, what agents have to do for them, and
 * who waits for an answer. There may be a hundred thousand, so what a transaction of direct branches does
 * without is not there.
 *
 * Used by flights, staged and reports; calls agents, to take back work.
 */
#ifndef ASSENT_FLIGHT_H
#define ASSENT_FLIGHT_H

#include "coordinator/leader/base/driver_internal.h"

/* These branches take the place of those that it had: PREPARED, or if remote PREPARING, with copies of their
 * strings. */
void flight_set_branches(struct flight *f, const struct branch_ref *branches, size_t n);

/* The branch's errand, made where there is none; and the one that there is, or NULL. Until the branches are
 * exchanged. */
struct errand *flight_errand(struct flight *f, const struct commit_branch *b);
const struct errand *flight_has_errand(const struct flight *f, const struct commit_branch *b);
/* Takes back what agents have not been told yet of the branch. */
void flight_cancel(struct flight *f, const struct commit_branch *b);

/* A copy of the proof that came with the branch's vote, as long as the branch; of the first one, where there
 * are more. */
const char *flight_keep_proof(struct flight *f, const struct commit_branch *b, const char *proof);

/* A copy of the text in the place of *to; NULL: none. */
void flight_set_text(char **to, const char *text);

/* Remembers whom to answer; the newest WAITER_LIMIT count. */
void flight_wait(struct flight *f, const struct reply_to *to, uint8_t wait);
/* The first n of those who wait are left. */
void flight_keep_waiters(struct flight *f, size_t n);

/* Frees what it has, not itself. */
void flight_release(struct flight *f);

#endif
