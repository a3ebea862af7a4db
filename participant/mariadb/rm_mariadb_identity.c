/* rm_mariadb_identity: says which server a resource is, for applications that enlist their own connections; see
 * rm_mariadb_impl.h. */
#include <stdlib.h>

#include "libtx/shared/databases/identity.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/connection/rm_mariadb_impl.h"

struct maria_identify {
    struct maria_job job; /* must be first, because it is cast to this struct */
    rm_text_cb done;
    void *arg;
};

static void identify_start(struct maria_job *job, struct maria_conn *c)
{
    static const char *const sql[] = {"SELECT " MARIADB_WHEREABOUTS};

    (void)job;
    rm_mariadb_send(c, sql, 1, false);
}

static void identify_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_identify *i = (struct maria_identify *)job;
    char identity[MARIADB_IDENTITY_SIZE], error[TEXT_LIMIT + 1];
    const char *columns[MARIADB_WHEREABOUTS_COLUMNS];
    bool known = rm_mariadb_all_done(reply, 1);

    for (unsigned k = 0; known && k < MARIADB_WHEREABOUTS_COLUMNS; k++)
        columns[k] = rm_mariadb_value(reply, 0, k);
    if (known)
        identity_format_mariadb(columns, identity);
    else
        rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
    i->done(i->arg, known ? identity : NULL, known ? NULL : error);
    rm_mariadb_conn_release(c, true);
    free(i);
}

static void identify_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_identify *i = (struct maria_identify *)job;

    (void)code;
    i->done(i->arg, NULL, text);
    free(i);
}

void rm_mariadb_identify(struct rm *rm, rm_text_cb done, void *arg)
{
    struct maria_identify *i = calloc(1, sizeof *i);

    if (i == NULL)
        memory_exhausted("an inquiry");
    i->done = done;
    i->arg = arg;
    i->job.base.first = true;
    i->job.start = identify_start;
    i->job.replied = identify_replied;
    i->job.base.dropped = identify_dropped;
    rm_pool_submit(&rm->pool, &i->job.base);
}
