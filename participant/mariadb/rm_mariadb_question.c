/* rm_mariadb_question: a job that sends one request and reports its result; see rm_mariadb_impl.h. */
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

struct maria_question_job {
    struct maria_job job; /* must be first, because it is cast to this struct */
    const struct maria_question *question;
    rm_text_cb done;
    void *arg;
};

static void maria_question_start(struct maria_job *job, struct maria_conn *c)
{
    const struct maria_question_job *q = (struct maria_question_job *)job;

    rm_mariadb_send(c, q->question->sql, q->question->n_sql, false);
}

static void maria_question_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_question_job *q = (struct maria_question_job *)job;
    char error[TEXT_LIMIT + 1];

    rm_mariadb_conn_release(c, !q->question->changes_session);
    if (!q->question->answer(c, reply, q->done, q->arg)) {
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
        q->done(q->arg, NULL, error);
    }
    free(q);
}

static void maria_question_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_question_job *q = (struct maria_question_job *)job;

    (void)code;
    q->done(q->arg, NULL, text);
    free(q);
}

void rm_mariadb_ask(struct rm *rm, const struct maria_question *question, rm_text_cb done, void *arg)
{
    struct maria_question_job *q = memory_require(1, sizeof *q, "an inquiry");

    *q = (struct maria_question_job){
        {.start = maria_question_start, .replied = maria_question_replied}, question, done, arg};
    q->job.base = (struct rm_job){.first = true, .dropped = maria_question_dropped};
    rm_pool_submit(&maria_rm_of(rm)->pool, &q->job.base);
}
