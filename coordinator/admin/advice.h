/* advice: recommends what to do with a transaction whose decision is lost, because the group was restored from
 * an older backup.
 *
 * The lost group reported "committed" to an application, and committed any branch, only after it had decided
 * COMMIT. So what the databases and their agents still know often proves the decision. The advice is commit or
 * abort only then. Otherwise it says what a person must find out.
 *
 * advise() is pure. Its rules are a table in advice.c; the first rule that applies counts.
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
    ADVICE_TEXT = 768,
};

enum advice_action {
    ADVICE_COMMIT,
    ADVICE_ABORT,
    ADVICE_FORGET, /* no branch waits for a decision */
    ADVICE_LOOK,   /* a person must compare the data */
    ADVICE_WAIT,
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
    char reason[ADVICE_TEXT];
    const char *risk; /* the harm that the opposite decision could do; NULL: none */
};

void advise(const struct advice_case *c, struct advice *out);
/* Advises on branches whose decision the history has, from the time `at`. A COMMIT lists `n_listed` of them,
 * and omits the others (decision_omits_branch()). */
void advise_by_history(enum verdict verdict, const char *at, size_t n_listed, size_t n_omitted,
                       struct advice *out);

/* Returns "commit", "abort", "forget", "look" or "wait". */
const char *advice_action_name(enum advice_action action);

#endif
