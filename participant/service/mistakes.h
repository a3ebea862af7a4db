/* mistakes: notices callbacks that break the contract of libtx_participant.h, and reports them in the log and
 * to `txadmin doctor`. It changes no outcome. */
#ifndef ASSENT_PARTICIPANT_SERVICE_MISTAKES_H
#define ASSENT_PARTICIPANT_SERVICE_MISTAKES_H

#include <cjson/cJSON.h>

#include "libtx/shared/util/log.h"
#include "participant/service/service.h"

enum {
    MISTAKE_UNANSWERED_MS = 10000, /* the default of vote_timeout */
    MISTAKE_FAILURES = 10,         /* a callback that fails less often in a row is not reported */
};

enum mistake_kind {
    MISTAKE_OMITTED,
    MISTAKE_READ_ONLY,
    MISTAKE_STRANGE_NAME,
    MISTAKE_UNANSWERED,
    MISTAKE_REPEATED_COMMIT,
    MISTAKE_ROLLBACK,
    MISTAKE_KINDS
};

struct mistake {
    char branch[GID_SIZE];
    char text[2 * TEXT_LIMIT]; /* "": there is no mistake */
    uint64_t at_ms;
    unsigned n_failures; /* how often in a row the branch's callback has failed */
};

/* A zeroed struct is empty. */
struct service_mistakes {
    struct noted_vote *votes; /* the votes that later lists must agree with */
    uint64_t n_lists;         /* calls of list_in_doubt that have begun */
    struct mistake latest[MISTAKE_KINDS];
    struct log_limiter lines;
};

/* Call these before the program gets an operation, and when it has answered. */
void mistakes_note_call(struct service_operation *op);
void mistakes_note_answer(const struct service_operation *op);
/* Reports that the operation's callback keeps failing, or withdraws that report. */
void mistakes_note_failure(const struct service_operation *op, enum mistake_kind kind, bool has_failed);
/* Reports the oldest callback whose answer is overdue. */
void mistakes_check_answers(struct service_rm *rm, uint64_t now_ms);
/* Adds the latest mistake of each kind to the answer of rm_ops.diagnose(). */
void mistakes_add_findings(const struct service_rm *rm, cJSON *answer);
void mistakes_release(struct service_mistakes *m);

#endif
