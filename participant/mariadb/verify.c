/* verify: finds out from the receipts which branches of committed transactions the server has.
 *
 * A missing receipt proves nothing by itself. It may have expired, or the data may have come from a dump
 * without the receipts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

/* A receipt has the time of the vote. A decision may follow this much later, as after an outage. */
enum { DECISION_DELAY_S = 86400 };

/* In this order, a branch that is being committed shows in one of the two lists. The cutoff comes last, because
 * it advances before each deletion. */
enum { AT_UNCOMMITTED = 1, AT_COMMITTED = 3, AT_TIMES, VERIFY_STATEMENTS };
enum { TIME_NOW, TIME_CUTOFF };

#define RECEIPTS_BEGIN RM_MARIADB_NO_WAIT("SELECT") "gid FROM assent.receipt WHERE gid IN ("
/* The LIMIT overrides a global sql_select_limit. */
#define RECEIPTS_END ") LIMIT 1000000"
#define TIMES_SQL                \
    RM_MARIADB_NO_WAIT("SELECT") \
    "UNIX_TIMESTAMP() + 1, (SELECT UNIX_TIMESTAMP(at) FROM assent.receipt WHERE gid = '') LIMIT 1"

static void verify_send(struct rm_mariadb_conn *c, void *arg)
{
    const struct rm_verification *v = arg;
    char *receipts =
        memory_require(1, sizeof RECEIPTS_BEGIN RECEIPTS_END + v->n * XA_KEY_SQL_SIZE, "an inquiry");
    char *end = stpcpy(receipts, RECEIPTS_BEGIN);
    const char *const batch[VERIFY_STATEMENTS] = {
        [AT_UNCOMMITTED - 1] = "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED",
        [AT_UNCOMMITTED] = receipts,
        [AT_COMMITTED - 1] = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
        [AT_COMMITTED] = receipts,
        [AT_TIMES] = (TIMES_SQL),
    };

    for (size_t i = 0; i < v->n; i++) {
        char key[XA_KEY_SQL_SIZE];

        rm_mariadb_key(v->branches[i].gid, key);
        end = stpcpy(stpcpy(end, i > 0 ? "," : ""), key);
    }
    strcpy(end, RECEIPTS_END);
    rm_mariadb_send(c, batch, VERIFY_STATEMENTS, false);
    free(receipts);
}

static int compare_gids(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Sets the finding of each branch that has a receipt among the rows. */
static void mark_receipts(const struct rm_verification *v, MYSQL_RES *rows, enum branch_finding finding,
                          char *findings)
{
    char(*gids)[GID_SIZE] = memory_require(VERIFY_LIMIT, sizeof *gids, "an inquiry");
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;
    size_t n = 0;

    while (n < v->n && (row = mysql_fetch_row(rows)) != NULL) {
        if (xa_xid_parse_key(row[0], mysql_fetch_lengths(rows)[0], &id, &branch))
            gid_format(&id, branch, gids[n++]);
    }
    qsort(gids, n, sizeof *gids, compare_gids);
    for (size_t i = 0; i < v->n; i++) {
        if (bsearch(v->branches[i].gid, gids, n, sizeof *gids, compare_gids) != NULL)
            findings[i] = (char)finding;
    }
    free(gids);
}

static enum branch_finding judge_without_receipt(const struct rm_verification *v, const struct asked_branch *b,
                                                 const struct rm_mariadb_reply *reply)
{
    const char *cutoff = rm_mariadb_value(reply, AT_TIMES, TIME_CUTOFF);
    double lag_s = (double)v->now_ms / 1000 - strtod(rm_mariadb_text(reply, AT_TIMES, TIME_NOW), NULL);
    /* If the server's clock is behind the leader's, so are its receipts. */
    double decided_s = (double)b->decided_ms / 1000 - MAX(lag_s, 0);

    if (cutoff != NULL && (b->is_late || decided_s - (int)DECISION_DELAY_S <= strtod(cutoff, NULL)))
        return FOUND_RECEIPT_EXPIRED;
    return FOUND_NO_RECEIPT;
}

static bool verify_answer(const struct rm_mariadb_conn *c, const struct rm_mariadb_reply *reply,
                          rm_text_cb done, void *arg)
{
    const struct rm_verification *v = arg;
    char findings[VERIFY_LIMIT + 1] = "";

    (void)c;
    if (!rm_mariadb_all_done(reply, VERIFY_STATEMENTS) || reply->results[AT_UNCOMMITTED].rows == NULL ||
        reply->results[AT_COMMITTED].rows == NULL)
        return false;
    for (size_t i = 0; i < v->n; i++)
        findings[i] = (char)judge_without_receipt(v, &v->branches[i], reply);
    mark_receipts(v, reply->results[AT_UNCOMMITTED].rows, FOUND_PREPARED, findings);
    mark_receipts(v, reply->results[AT_COMMITTED].rows, FOUND_COMMITTED, findings);
    done(arg, findings, NULL);
    return true;
}

void rm_mariadb_verify(struct rm *rm, struct rm_verification *question, rm_text_cb done)
{
    static const struct rm_mariadb_question ask = {.send = verify_send, .answer = verify_answer};

    rm_mariadb_ask(rm, &ask, done, question);
}
