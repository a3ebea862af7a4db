/* check: tests a MariaDB or MySQL resource for the operator; see driver.h.
 *
 * It goes through everything that a branch needs, on one of the pool's connections, whose session the pool has
 * already checked: whether the server forces its log to the disk, whether a receipt can be written, and whether
 * a branch with nothing but its receipt can be prepared and rolled back. If the pool cannot connect, the test
 * reports the pool's error. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/dialect_views.h"
#include "participant/rm/report.h"

enum check_statement {
    CHECK_IN_SERVER,
    CHECK_IN_START,
    CHECK_IN_RECEIPT,
    CHECK_IN_END,
    CHECK_IN_PREPARE,
    CHECK_IN_ROLLBACK,
    CHECK_IN_PAST, /* changes the session's clock, as an application may */
    CHECK_IN_CLOCK,
    CHECK_STATEMENTS
};

struct check {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm *rm;
    rm_json_cb done;
    void *arg;
    cJSON *answer;
    char gid[GID_SIZE];
};

static void check_end(struct check *t)
{
    rm_report_send(t->answer, "out of memory", t->done, t->arg);
    free(t);
}

/* What to do about a failed connection. A translated or unknown message gets the general advice at the end. */
static const struct rm_remedy mariadb_connect_remedies[] = {
    {"does not support", "switch TLS on in the server (ssl-cert, ssl-key), because the settings require it"},
    {"does not offer TLS", "switch TLS on in the server (ssl-cert, ssl-key), because the settings require it"},
    {"cannot read the CA", "set ssl-ca to a file that the agent can read (txadmin resource alter); for the "
                           "system's authorities, install ca-certificates on the agent's host"},
    {"cannot read the ssl-",
     "set ssl-cert and ssl-key to files that the agent can read (txadmin resource alter)"},
    {"ssl-key: ", "correct the file's mode on the agent's machine; the agent keeps trying"},
    {"max_user_connections",
     "raise that limit with ALTER USER ... WITH MAX_USER_CONNECTIONS, or with SET GLOBAL; "
     "or lower --connections of the agents"},
    {"Too many connections", "the server is full, perhaps of sessions that wait for a prepared branch; raise "
                             "max_connections with SET GLOBAL, or KILL some of them"},
    {"SSL", "set ssl-ca to the CA that signed the server's certificate, and host to the name in "
            "that certificate (txadmin resource alter); if neither changed, somebody may be "
            "intercepting the connection"},
    {"Galera", "use a server outside the Galera cluster"},
    {"several primaries", "switch the replication group to a single primary"},
    {"read_only", "use the primary (txadmin resource alter)"},
    {"is a replica", "use the primary (txadmin resource alter)"},
    {"prepared branches can be lost", "set it to 1 with SET GLOBAL, and in the server's configuration"},
    {"or later is needed", "upgrade the server"},
    {"write the kind", "give the resource the kind of its server (txadmin resource remove, then add it again)"},
    {"xa_detach_on_prepare", "SET PERSIST xa_detach_on_prepare = ON"},
    {"setup-mysql.sql", "run sql/setup-mysql.sql for the user that the settings name; if a role has the "
                        "privileges, activate it with SET DEFAULT ROLE"},
    {"setup-mariadb.sql", "run sql/setup-mariadb.sql for the user that the settings name"},
    /* MySQL 8.4 also gives this answer, at random, for a user that does not exist. */
    {"is not loaded", "check that the user exists for the agent's host, and that the server has the "
                      "authentication plugin of that user (ALTER USER ... IDENTIFIED WITH)"},
    {"Access denied",
     "put the user's password into the agent's password_file (or passfile, or MYSQL_PWD), and let the user "
     "in from the agent's host; with REQUIRE SSL, remove ssl=off"},
    {"", "start the server, or correct the settings (txadmin resource alter)"},
};

enum rm_refusal rm_mariadb_classify_refusal(const char *why)
{
    if (strstr(why, "max_user_connections") != NULL)
        return RM_REFUSAL_USER_LIMIT;
    return strstr(why, "Too many connections") != NULL ? RM_REFUSAL_SERVER_FULL : RM_REFUSAL_OTHER;
}

void rm_mariadb_connect_remedy(struct rm *rm, const char *why, char out[TEXT_LIMIT + 1])
{
    const char *remedy = rm_report_find_remedy(why, mariadb_connect_remedies);
    /* An unknown user is denied, or fails in an authentication plugin that MySQL picks at random. */
    bool is_login = strstr(why, "Access denied") != NULL || strstr(why, "_password") != NULL;

    if (strstr(why, "SSL") != NULL && !rm_mariadb_of(rm)->settings.tls)
        snprintf(out, TEXT_LIMIT + 1,
                 "the server offers TLS, but it fails; correct the server's TLS settings, or add ssl=off "
                 "(txadmin resource alter)");
    else if (is_login && strstr(remedy, "sql/setup-") == NULL)
        snprintf(out, TEXT_LIMIT + 1, "%s. If the user does not exist yet, %s", remedy,
                 rm_mariadb_of(rm)->dialect->receipt_remedy);
    else
        snprintf(out, TEXT_LIMIT + 1, "%s", remedy);
}

static void check_dropped(struct rm_operation *op, int code, const char *text)
{
    struct check *t = (struct check *)op;
    char remedy[TEXT_LIMIT + 1];

    (void)code;
    rm_mariadb_connect_remedy(t->rm, text, remedy);
    rm_report_check(t->answer, "connection", text, remedy);
    check_end(t);
}

/* Sends every statement, even if earlier ones fail, so that nothing is left open. */
static void check_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct check *t = (struct check *)op;
    char insert[XA_RECEIPT_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE + sizeof XA_WHILE_IN_BRANCH + 32];
    char xa[CHECK_STATEMENTS][XA_XID_SQL_SIZE + 16], xid[XA_XID_SQL_SIZE];
    static const char *const commands[CHECK_STATEMENTS] = {[CHECK_IN_START] = "START",
                                                           [CHECK_IN_END] = "END",
                                                           [CHECK_IN_PREPARE] = "PREPARE",
                                                           [CHECK_IN_ROLLBACK] = "ROLLBACK"};
    char server[512];
    const char *sql[CHECK_STATEMENTS] = {[CHECK_IN_SERVER] = server,
                                         [CHECK_IN_RECEIPT] = receipt,
                                         [CHECK_IN_PAST] = "SET timestamp = 1",
                                         [CHECK_IN_CLOCK] = "SELECT SYSDATE() <> NOW()"};
    struct txid id;
    unsigned branch;

    if (!gid_parse(t->gid, &id, &branch))
        invariant_abort("the branch's name is valid", __func__);
    snprintf(server, sizeof server, "SELECT VERSION(), DATABASE(), CURRENT_USER(), " MARIADB_IS_DURABLE ", %s",
             c->rm->dialect->may_cancel_sql);
    xa_xid_receipt(c->rm->dialect->shared, &id, branch, insert);
    snprintf(receipt, sizeof receipt, "BEGIN NOT ATOMIC " XA_WHILE_IN_BRANCH "%s; END", insert);
    /* Without compound statements the INSERT is unconditional, so a receipt remains if XA START fails. It is
     * harmless, because no transaction has this id. */
    if (!c->rm->dialect->shared->has_compounds)
        sql[CHECK_IN_RECEIPT] = insert;
    rm_mariadb_xid(t->gid, xid);
    for (int i = 0; i < CHECK_STATEMENTS; i++) {
        if (commands[i] == NULL)
            continue;
        snprintf(xa[i], sizeof xa[i], "XA %s %s", commands[i], xid);
        sql[i] = xa[i];
    }
    rm_mariadb_send(c, sql, CHECK_STATEMENTS, true);
}

static void check_server(struct check *t, const struct rm_mariadb *rm, const struct rm_mariadb_reply *reply)
{
    char text[256];

    snprintf(text, sizeof text, "%s %.60s, database %.60s, as %.100s", rm->dialect->shared->name,
             rm_mariadb_text(reply, CHECK_IN_SERVER, 0), rm_mariadb_text(reply, CHECK_IN_SERVER, 1),
             rm_mariadb_text(reply, CHECK_IN_SERVER, 2));
    rm_report_check(t->answer, "connection", text, NULL);
    if (rm_mariadb_is_true(reply, CHECK_IN_SERVER, 3))
        rm_report_check(t->answer, "forced log", "prepared branches are forced to the disk", NULL);
    else
        rm_report_check(t->answer, "forced log", "prepared branches can be lost in a crash",
                        "SET GLOBAL innodb_flush_log_at_trx_commit = 1, sync_binlog = 1, and in the server's "
                        "configuration");
    /* The check passes, because commits work without the privilege. */
    snprintf(text, sizeof text, RM_MARIADB_CANCEL_TEXT "; for that, %s", rm->dialect->cancel_remedy);
    if (strcmp(rm_mariadb_text(reply, CHECK_IN_SERVER, 4), "0") == 0)
        rm_report_check(t->answer, "deadlocks", text, NULL);
}

/* Finds the first statement in `of` that failed, and writes why to `text`. False: none has failed. */
static bool find_failure(const struct rm_mariadb_reply *reply, const enum check_statement *of, size_t n,
                         char text[TEXT_LIMIT + 1])
{
    for (size_t i = 0; i < n; i++) {
        const struct rm_mariadb_result *r = (unsigned)of[i] < reply->n ? &reply->results[of[i]] : NULL;

        if (r != NULL && r->error == 0)
            continue;
        rm_mariadb_error_text(r, text, TEXT_LIMIT + 1);
        return true;
    }
    return false;
}

/* Checks that applications cannot backdate a receipt with SET timestamp. A backdated receipt is deleted too
 * early, and with it the evidence of a commit. */
static void check_clock(struct check *t, const struct rm_mariadb_reply *reply)
{
    if (rm_mariadb_is_true(reply, CHECK_IN_CLOCK, 0))
        rm_report_check(t->answer, "receipts", "can be written", NULL);
    else
        rm_report_check(t->answer, "receipts", "an application can falsify their age with SET timestamp",
                        "take sysdate-is-now out of the server's options, and restart it");
}

static void check_branch(struct check *t, const struct rm_mariadb *rm, const struct rm_mariadb_reply *reply)
{
    static const enum check_statement receipt[] = {CHECK_IN_RECEIPT},
                                      branch[] = {CHECK_IN_START, CHECK_IN_END, CHECK_IN_PREPARE,
                                                  CHECK_IN_ROLLBACK};
    char text[TEXT_LIMIT + 1], remedy[128];

    snprintf(remedy, sizeof remedy, "%s for the user that the settings name", rm->dialect->receipt_remedy);
    if (find_failure(reply, receipt, 1, text))
        rm_report_check(t->answer, "receipts", text, remedy);
    else
        check_clock(t, reply);
    if (find_failure(reply, branch, sizeof branch / sizeof *branch, text))
        rm_report_check(t->answer, "prepare and roll back", text,
                        "see the server's log; recovery rolls back what is left");
    else
        rm_report_check(t->answer, "prepare and roll back", "done with an empty branch", NULL);
}

static void check_finish(struct check *t, struct rm_mariadb_conn *c)
{
    rm_mariadb_conn_release(c, false); /* the session needs a reset, because its counters show writes */
    check_end(t);
}

static void check_requirements(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                               const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_views *views = rm_mariadb_views_of(c->rm);
    struct check *t = (struct check *)op;
    char text[TEXT_LIMIT + 1];

    for (unsigned i = 0; i < views->n_requirements; i++) {
        const struct rm_mariadb_requirement *r = &views->requirements[i];

        if (rm_mariadb_requirement_is_met(reply, i))
            continue;
        snprintf(text, sizeof text, "%s; %s", r->problem, r->remedy);
        rm_report_check(t->answer, r->check, r->is_optional ? text : r->problem,
                        r->is_optional ? NULL : r->remedy);
    }
    check_finish(t, c);
}

static void check_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                          const struct rm_mariadb_reply *reply)
{
    struct check *t = (struct check *)op;

    check_server(t, c->rm, reply);
    check_branch(t, c->rm, reply);
    op->replied = check_requirements;
    if (!rm_mariadb_requirements_send(c))
        check_finish(t, c);
}

void rm_mariadb_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    struct check *t = memory_require(1, sizeof *t, "a test");

    t->rm = rm;
    t->done = done;
    t->arg = arg;
    t->answer = cJSON_CreateObject();
    snprintf(t->gid, sizeof t->gid, "%s", gid);
    t->op.base.may_wait = true;
    t->op.start = check_start;
    t->op.replied = check_replied;
    t->op.base.dropped = check_dropped;
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &t->op.base);
}
