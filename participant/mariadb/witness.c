/* witness: reads and raises the count in assent.witness.
 *
 * A commit here may wait for the disk or a replica. So the write follows the answer, as an operation of its
 * own. */
#include <inttypes.h>
#include <mysqld_error.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

/* Looks at the catalog first, because a refusal would go into the server's audit log at each question. */
#define TABLE_SQL \
    "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'witness'"
#define READ_SQL \
    RM_MARIADB_NO_WAIT("SELECT") "count, seal FROM assent.witness WHERE log = %" PRIu64 " AND resource = '%s'"
/* The UPDATE sets `seal` before `count`, because the IF must still see the old count. */
#define WRITE_SQL                                                                                           \
    RM_MARIADB_NO_WAIT("INSERT")                                                                            \
    "INTO assent.witness (log, resource, count, seal) VALUES (%" PRIu64 ", '%s', %" PRIu64 ", %" PRIu64 ")" \
    " ON DUPLICATE KEY UPDATE seal = IF(count < VALUES(count), VALUES(seal), seal),"                        \
    " count = GREATEST(count, VALUES(count))"

struct witness {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_mariadb *rm;
    struct witness_count given;
    rm_witness_cb done;
    void *arg;
};

/* Writing */

static void raise_end(struct witness *w)
{
    w->rm->is_raising = false;
    free(w);
}

static void raise_dropped(struct rm_operation *op, int code, const char *text)
{
    struct witness *w = (struct witness *)op;

    (void)code;
    snprintf(w->rm->raise_error, sizeof w->rm->raise_error, "%s", text);
    raise_end(w);
}

static void restore_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                            const struct rm_mariadb_reply *reply)
{
    rm_mariadb_conn_release(c, rm_mariadb_failure(reply) == NULL);
    raise_end((struct witness *)op);
}

/* Undoes the two settings of raise_start() itself, because without dbname a reset of the session would close
 * the connection. After a refused write, the isolation level would apply to the next transaction. */
static void raise_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    static const char *const sql[] = {"SET innodb_lock_wait_timeout = DEFAULT",
                                      "COMMIT AND NO CHAIN NO RELEASE"};
    const struct rm_mariadb_result *failure = rm_mariadb_failure(reply);
    struct rm_mariadb *rm = ((struct witness *)op)->rm;

    *rm->raise_error = '\0';
    if (failure != NULL)
        rm_mariadb_error_text(failure, rm->raise_error, sizeof rm->raise_error);
    op->replied = restore_replied;
    rm_mariadb_send(c, sql, failure != NULL ? 2 : 1, false);
}

/* Sets the isolation level, because binlog_format=STATEMENT refuses writes at READ COMMITTED. */
static void raise_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    const struct witness *w = (struct witness *)op;
    char write[sizeof WRITE_SQL + 64 + NAME_LIMIT];
    const char *const sql[] = {w->rm->dialect->writable_sql, "SET innodb_lock_wait_timeout = 1",
                               "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", write};
    unsigned first = sql[0] == NULL;

    snprintf(write, sizeof write, WRITE_SQL, w->given.log, w->rm->pool.options.name, w->given.count,
             w->given.seal);
    rm_mariadb_send(c, sql + first, 4 - first, false);
}

static void raise_submit(struct rm_mariadb *rm, const struct witness_count *given)
{
    struct witness *w = memory_require(1, sizeof *w, "an inquiry");

    *w = (struct witness){.op = {.start = raise_start, .replied = raise_replied}, .rm = rm, .given = *given};
    w->op.base = (struct rm_operation){.may_wait = true, .dropped = raise_dropped};
    rm->is_raising = true;
    rm_pool_submit(&rm->pool, &w->op.base);
}

/* Also adds the previous write's error to the answer. */
static void raise_if_behind(const struct witness *w, struct witness_answer *answer)
{
    if (answer->stored.count >= w->given.count)
        return;
    if (*w->rm->raise_error != '\0')
        answer->write_error = w->rm->raise_error;
    if (!w->rm->is_raising)
        raise_submit(w->rm, &w->given);
}

/* Reading */

static void read_dropped(struct rm_operation *op, int code, const char *text)
{
    struct witness *w = (struct witness *)op;

    (void)code;
    w->done(w->arg, NULL, text);
    free(w);
}

static void read_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                         const struct rm_mariadb_reply *reply)
{
    struct witness *w = (struct witness *)op;
    const struct rm_mariadb_result *failure = rm_mariadb_failure(reply);
    struct witness_answer answer = {.stored = {w->given.log, strtoull(rm_mariadb_text(reply, 0, 0), NULL, 10),
                                               strtoull(rm_mariadb_text(reply, 0, 1), NULL, 10)},
                                    .unkept = ""};
    char error[TEXT_LIMIT + 1];

    if (failure != NULL)
        rm_mariadb_error_text(failure, error, sizeof error);
    rm_mariadb_conn_release(c, true);
    if (failure == NULL) {
        raise_if_behind(w, &answer);
    } else if (failure->error == ER_NO_SUCH_TABLE) {
        answer.unkept = RM_NO_WITNESS_TEXT;
    } else if (failure->error == ER_TABLEACCESS_DENIED_ERROR) {
        answer.unkept = error;
        answer.is_table_unusable = true;
    } else {
        read_dropped(&op->base, TX_EIO, error);
        return;
    }
    w->done(w->arg, &answer, NULL);
    free(w);
}

static void table_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    struct witness *w = (struct witness *)op;
    char read[sizeof READ_SQL + 20 + NAME_LIMIT];

    if (rm_mariadb_failure(reply) == NULL && *rm_mariadb_text(reply, 0, 0) == '\0') {
        rm_mariadb_conn_release(c, true);
        w->done(w->arg, &(struct witness_answer){.stored.log = w->given.log, .unkept = RM_NO_WITNESS_TEXT},
                NULL);
        free(w);
        return;
    }
    op->replied = read_replied;
    snprintf(read, sizeof read, READ_SQL, w->given.log, w->rm->pool.options.name);
    rm_mariadb_send(c, (const char *const[]){read}, 1, false);
}

static void read_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    (void)op;
    rm_mariadb_send(c, (const char *const[]){TABLE_SQL}, 1, false);
}

bool rm_mariadb_declines_witness(struct rm *rm)
{
    return !rm_mariadb_of(rm)->settings.witness;
}

void rm_mariadb_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg)
{
    struct witness *w = memory_require(1, sizeof *w, "an inquiry");

    *w =
        (struct witness){{.start = read_start, .replied = table_replied}, rm_mariadb_of(rm), *given, done, arg};
    w->op.base = (struct rm_operation){.first = true, .dropped = read_dropped};
    rm_pool_submit(&w->rm->pool, &w->op.base);
}
