/* lineage: checks whether the server has the commits that were finished in the resource.
 *
 * A position is "SERVER TIME GID": a server, and the receipt of a committed branch, the reference commit.
 * SERVER is the value of the dialect's server_variable, which differs between a replica and its primary. A
 * missing receipt counts as present if the server has deleted receipts of that age. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

enum { NUMBER_SIZE = 24, SERVER_SIZE = 37 /* for a UUID */ };
enum lineage_column { COLUMN_SERVER, COLUMN_OLD, COLUMN_REFERENCE, COLUMN_CUTOFF };

struct lineage {
    rm_lineage_cb done;
    void *arg;
    const char *variable;
    char server[SERVER_SIZE], at[NUMBER_SIZE], gid[GID_SIZE]; /* the old position; "": it lacks that part */
    char reference[GID_SIZE];
};

/* Writes the SQL for the receipt's key. If `gid` names no branch, that is NULL, which matches no row. */
static void lineage_key(const char *gid, char key[XA_KEY_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (gid_parse(gid, &id, &branch))
        xa_xid_key(&id, branch, key);
    else
        snprintf(key, XA_KEY_SQL_SIZE, "NULL");
}

#define RECEIPT_TIME "(SELECT UNIX_TIMESTAMP(at) FROM assent.receipt WHERE gid = %s)"
#define LINEAGE_SQL RM_MARIADB_NO_WAIT("SELECT") "@@%s, " RECEIPT_TIME ", " RECEIPT_TIME ", " RECEIPT_TIME

static void lineage_send(struct rm_mariadb_conn *c, void *arg)
{
    const struct lineage *l = arg;
    char old[XA_KEY_SQL_SIZE], reference[XA_KEY_SQL_SIZE], sql[sizeof LINEAGE_SQL + 3 * XA_KEY_SQL_SIZE];
    const char *const batch[] = {"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", sql};

    lineage_key(l->gid, old);
    lineage_key(l->reference, reference);
    snprintf(sql, sizeof sql, LINEAGE_SQL, l->variable, old, reference, "''");
    rm_mariadb_send(c, batch, 2, false);
}

static void lineage_judge(const struct lineage *l, const struct rm_mariadb_reply *reply)
{
    const char *server = rm_mariadb_text(reply, 1, COLUMN_SERVER);
    const char *reference_at = rm_mariadb_value(reply, 1, COLUMN_REFERENCE);
    const char *cutoff = rm_mariadb_value(reply, 1, COLUMN_CUTOFF);
    bool is_deleted = cutoff != NULL && strtod(cutoff, NULL) >= strtod(l->at, NULL);
    struct rm_lineage_answer a = {.is_successor = l->server[0] != '\0' && strcmp(server, l->server) != 0,
                                  .lacks_reference = l->reference[0] != '\0' && reference_at == NULL};

    if (l->gid[0] != '\0' && rm_mariadb_value(reply, 1, COLUMN_OLD) == NULL && !is_deleted)
        snprintf(a.lacks, sizeof a.lacks, "it lacks the receipt of %s, which was committed on %s %s", l->gid,
                 l->variable, l->server);
    snprintf(a.position, sizeof a.position, "%.36s %.20s %s", server,
             reference_at != NULL ? reference_at : l->at, reference_at != NULL ? l->reference : l->gid);
    l->done(l->arg, &a, NULL);
}

static bool lineage_answer(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply,
                           rm_text_cb failed, void *arg)
{
    (void)c;
    (void)failed;
    if (!rm_mariadb_all_done(reply, 2))
        return false;
    lineage_judge(arg, reply);
    free(arg);
    return true;
}

static void lineage_failed(void *arg, const char *text, const char *error)
{
    struct lineage *l = arg;

    (void)text;
    l->done(l->arg, NULL, error);
    free(l);
}

void rm_mariadb_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg)
{
    static const struct rm_mariadb_question ask = {.send = lineage_send, .answer = lineage_answer};
    struct lineage *l = memory_require(1, sizeof *l, "an inquiry");

    l->done = done;
    l->arg = arg;
    l->variable = rm_mariadb_of(rm)->dialect->server_variable;
    if (sscanf(question->position, "%36s %23s %99s", l->server, l->at, l->gid) != 3)
        l->at[0] = l->gid[0] = '\0';
    snprintf(l->reference, sizeof l->reference, "%s", question->gid);
    rm_mariadb_ask(rm, &ask, lineage_failed, l);
}
