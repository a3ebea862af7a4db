/* sim_cover_client: coverage of the transition table in libtx/txn/core/branch.c. */
#include "libtx/txn/core/branch.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_cover_judge.h"

enum { ANSWERS = ANSWER_LOST + 1, OPS = OP_BEGIN + 1 };

enum {
    YES = 1 << ANSWER_YES,
    READ_ONLY = 1 << ANSWER_READ_ONLY,
    NO = 1 << ANSWER_NO,
    BUSY = 1 << ANSWER_BUSY,
    LOST = 1 << ANSWER_LOST,
};

/* The possible answers to each operation. Each pair is a row of the table. */
static const unsigned answers[OPS] = {[OP_CHECK] = YES | NO,
                                      [OP_ASK] = YES | READ_ONLY | NO | LOST,
                                      [OP_COMMIT_READ_ONLY] = YES | NO | LOST,
                                      [OP_PREPARE] = YES | NO | LOST,
                                      [OP_COMMIT] = YES | NO | LOST,
                                      [OP_STATUS] = YES | NO | LOST,
                                      [OP_ROLLBACK] = YES | NO | LOST,
                                      [OP_COMMIT_PREPARED] = YES | BUSY | NO | LOST,
                                      [OP_ROLLBACK_PREPARED] = YES | BUSY | NO | LOST,
                                      [OP_BEGIN] = YES | NO | LOST};

enum branch_state __real_branch_next(enum branch_op op, enum branch_answer answer);
enum branch_state __wrap_branch_next(enum branch_op op, enum branch_answer answer);

enum branch_state __wrap_branch_next(enum branch_op op, enum branch_answer answer)
{
    sim_tally->client_rows[(unsigned)op * ANSWERS + (unsigned)answer] = 1;
    return __real_branch_next(op, answer);
}

unsigned cover_print_client(FILE *out, const struct tally *t, bool all)
{
    static const char *const names[ANSWERS] = {"yes", "read-only", "no", "busy", "lost"};
    const struct cover_table table = {.name = "txn_branch"};
    struct cover_row rows[OPS * ANSWERS];
    size_t n = 0;

    for (unsigned i = 0; i < OPS * ANSWERS; i++) {
        if ((answers[i / ANSWERS] & 1U << i % ANSWERS) != 0)
            rows[n++] = (struct cover_row){branch_op_name((enum branch_op)(i / ANSWERS)), names[i % ANSWERS],
                                           "", t->client_rows[i] != 0};
    }
    return cover_judge(out, &table, rows, n, all);
}
