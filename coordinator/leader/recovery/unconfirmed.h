/* unconfirmed: a resource's commits that an asynchronous standby may still lack
 * (docs/internals/architecture.md, "Asynchronous standbys"). Pure.
 *
 * A promoted standby would have such a branch prepared again, so its transaction must not end. The resource's
 * next check (lineage.h) confirms it, because the agent answers only when a standby has caught up. Rollbacks
 * are treated like commits. */
#ifndef ASSENT_LEADER_RECOVERY_UNCONFIRMED_H
#define ASSENT_LEADER_RECOVERY_UNCONFIRMED_H

#include <stdbool.h>
#include <stdint.h>

/* Commits that share a check. A zeroed group is empty. */
struct commit_group {
    uint32_t first_timeline, last_timeline; /* the range of their votes' timelines */
    bool holds_locks;                       /* one of their transactions has a named lock */
};

/* The leader numbers the commits of all resources in one sequence, from 1. A zeroed struct is empty. */
struct unconfirmed {
    struct commit_group waiting, asked; /* for the next check, and in the present one */
    uint64_t asked_up_to, confirmed_up_to;
};

void unconfirmed_add(struct unconfirmed *u, uint32_t timeline, bool holds_locks);
/* A check begins, after the commit with this number. */
void unconfirmed_begin_check(struct unconfirmed *u, uint64_t newest);
/* The check has ended. Returns whether that has confirmed a commit. */
bool unconfirmed_end_check(struct unconfirmed *u, bool has_passed);
/* Returns whether the present check must confirm anything. */
bool unconfirmed_are_asked(const struct unconfirmed *u);
/* Returns whether a commit in the present check was made on another timeline, and so may be prepared again. */
bool unconfirmed_may_be_undone(const struct unconfirmed *u, uint32_t timeline);
/* Returns whether a commit with this number, or an earlier one, may be unconfirmed. */
bool unconfirmed_delay(const struct unconfirmed *u, uint64_t number);
/* Returns how long the next check may wait after the last one; UINT64_MAX if no commit needs one. */
uint64_t unconfirmed_patience_ms(const struct unconfirmed *u);

#endif
