/* rm_pg_question: a job that sends one request and reports its result; see rm_pg.h. */
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/rm_pg.h"

struct pg_question_job {
    struct pg_job job; /* must be first, because it is cast to this struct */
    const struct pg_question *question;
    rm_text_cb done;
    void *arg;
};

static void pg_question_start(struct pg_job *job, struct pg_conn *c)
{
    const struct pg_question_job *q = (struct pg_question_job *)job;

    rm_pg_send(c, q->question->sql);
}

static void pg_question_replied(struct pg_job *job, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_question_job *q = (struct pg_question_job *)job;
    char error[TEXT_LIMIT + 1];

    rm_pg_conn_release(c, true);
    if (!q->question->answer(c, reply, q->done, q->arg)) {
        rm_pg_error_text(rm_pg_result(reply, reply->n - 1), error, sizeof error);
        q->done(q->arg, NULL, error);
    }
    free(q);
}

static void pg_question_dropped(struct rm_job *job, int code, const char *text)
{
    struct pg_question_job *q = (struct pg_question_job *)job;

    (void)code;
    q->done(q->arg, NULL, text);
    free(q);
}

void rm_pg_ask(struct rm *rm, const struct pg_question *question, rm_text_cb done, void *arg)
{
    struct pg_question_job *q = memory_require(1, sizeof *q, "an inquiry");

    *q = (struct pg_question_job){
        {.start = pg_question_start, .replied = pg_question_replied}, question, done, arg};
    q->job.base = (struct rm_job){.first = true, .dropped = pg_question_dropped};
    rm_pool_submit(&pg_rm_of(rm)->pool, &q->job.base);
}
