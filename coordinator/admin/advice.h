/* advice: recommends to an operator what to do with a transaction. Pure.
 *
 * Call the functions in the order in which they stand here, and take the first advice. The last one, advise(),
 * is for a transaction whose decision is lost, because the group was restored from an older backup.
 *
 * The lost group reported "committed" to an application, and committed any branch, only after it had decided
 * COMMIT. So what the databases and their agents still know often proves the decision. advise() recommends a
 * commit or an abort only with such a proof. Otherwise it says what a person must find out.
 */
#ifndef ASSENT_ADMIN_ADVICE_H
#define ASSENT_ADMIN_ADVICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/protocol/protocol.h"

enum {
    /* Wait this long after a prepare, since the application may still finish the branch. */
    ADVICE_YOUNG_MS = 5000,
    ADVICE_TEXT = 1024,
};

enum advice_action {
    ADVICE_COMMIT,
    ADVICE_ABORT,
    ADVICE_FORGET, /* no branch waits for a decision */
    ADVICE_LOOK,   /* a person must compare the data */
    ADVICE_WAIT,
    ADVICE_NONE, /* the transaction is decided or over, and needs no operator */
};

enum advice_basis {
    ADVICE_BY_LEADER,   /* only the leader's own state */
    ADVICE_BY_EVIDENCE, /* the history, or the agents' recollections */
};

/* What the leader knows about the transaction. */
struct advice_standing {
    bool is_left_to_operator, is_decided;
    const char *next;         /* the leader's sentence about what will happen next */
    bool has_returned_branch; /* a branch that was given up is still prepared */
};

/* Reasons why no recollection could prove the decision. */
struct advice_obstacles {
    bool has_unprovable_branch; /* a broker has a branch of it, and its outcome is forgotten */
    bool is_foreign;            /* this log never issued its session */
};

/* What a resource and its agent know about the transaction. A set of branches has one bit for each branch: 1 <<
 * (number - 1). */
struct recollection {
    const char *resource;
    const char *unanswered; /* why the resource cannot be asked now; NULL if it has answered */
    bool is_broker;
    uint64_t prepared, committed;
    bool has_joined_prepared, has_joined_committed; /* the sets have no bits for services' branches */
    uint64_t begun;                                 /* branches that the agent remembers starting */
    enum verdict received; /* the decision that the agent got from the lost group; NONE: it remembers none */
};

struct advice_case {
    const struct recollection *recollections;
    size_t n;
    uint64_t staged; /* one bit for each branch of the staged record in the backup; 0 without such a record */
    uint64_t age_ms; /* time since the last branch was prepared */
};

struct advice {
    enum advice_action action;
    enum advice_basis basis;
    char reason[ADVICE_TEXT];
    const char *risk; /* the harm that the opposite decision could do; NULL: none */
};

/* Advises from what the ledger knows of the transaction. Returns false if that is not enough. */
bool advise_by_standing(const struct advice_standing *s, struct advice *out);
/* Advises on branches whose decision the history has, from the time `at`. A COMMIT lists `n_listed` of them,
 * and omits the others (decision_omits_branch()). */
void advise_by_history(enum verdict verdict, const char *at, size_t n_listed, size_t n_omitted,
                       struct advice *out);
/* Advises to remove an obstacle first. Returns false if there is none, so that the agents must be asked. */
bool advise_by_obstacles(const struct advice_obstacles *o, struct advice *out);
/* Applies the first matching rule of the table in advice.c. */
void advise(const struct advice_case *c, struct advice *out);

/* Returns the branch's bit in a set, or 0 if sets have none for that number. */
uint64_t advice_branch_bit(uint64_t number);
/* Returns "commit", "abort", "forget", "look", "wait" or "none". */
const char *advice_action_name(enum advice_action action);

#endif
