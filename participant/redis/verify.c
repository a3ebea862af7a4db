/* verify: finds out from the receipts which branches of committed transactions the server has.
 *
 * No branch counts as missing. A worker may have done its job before the server lost the commit. */
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/driver.h"

/* Places in the reply of read.lua */
enum { AT_CUTOFF = 1, AT_FIRST_STATE, STATE_ELEMENTS = 3 };

struct redis_verification {
    struct rm_verification *question;
    rm_text_cb done;
};

static enum branch_finding judge_branch(const struct asked_branch *b, const char *state, uint64_t cutoff_ms)
{
    if (redis_is_applied(state))
        return FOUND_COMMITTED;
    if (strcmp(state, "prepared") == 0)
        return FOUND_PREPARED;
    return b->decided_ms <= cutoff_ms ? FOUND_RECEIPT_EXPIRED : FOUND_JOB_GONE;
}

static void redis_verified(void *arg, const redisReply *reply, const char *error)
{
    struct redis_verification *v = arg;
    char findings[VERIFY_LIMIT + 1] = "";

    for (size_t i = 0; i < v->question->n; i++)
        findings[i] = (char)judge_branch(&v->question->branches[i],
                                         redis_text_at(reply, AT_FIRST_STATE + STATE_ELEMENTS * i),
                                         redis_number_at(reply, AT_CUTOFF));
    v->done(v->question, error == NULL ? findings : NULL, error);
    free(v);
}

void redis_verify(struct rm *rm, struct rm_verification *question, rm_text_cb done)
{
    struct redis_verification *v = memory_require(1, sizeof *v, "an inquiry");
    const char *arguments[1 + VERIFY_LIMIT + 1] = {"states"};

    *v = (struct redis_verification){question, done};
    for (size_t i = 0; i < question->n; i++)
        arguments[1 + i] = question->branches[i].gid;
    redis_run(redis_rm_of(rm), REDIS_FIT_SERVER, redis_read_lua, arguments, redis_verified, v);
}
