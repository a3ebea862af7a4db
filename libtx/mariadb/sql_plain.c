/* sql_plain: a branch's SQL for MySQL, which has no compound statements. So the server cannot test a condition,
 * and branch.c tests the result instead. A result always comes from the last statement.
 *
 * An unknown driver may reconnect between any two statements. In the new session each XA statement of a running
 * branch fails, and so does the receipt's INSERT.
 */
#include <inttypes.h>
#include <stdio.h>

#include "libtx/mariadb/sql_internal.h"

/* Takes the table's name. */
#define COUNTERS FROM_COUNTERS("%s")

/* Selects the columns as one binary string of digits, hexadecimal digits and commas. The session's character
 * sets may be ones in which even these are not ASCII, and its sql_select_limit may be 0. */
#define SELECT_ONE_VALUE(columns, from) \
    "SELECT CAST(CONVERT(CONCAT_WS(',', " columns ") USING ascii) AS BINARY) v" from " LIMIT 1"

/* MySQL's table of counters lacks Com_rollback. Only SHOW has it, and copies it into a variable for the next
 * query. */
#define ROLLBACKS "@assent_rollbacks"
#define COPY_ROLLBACKS_TO(variable) \
    "SHOW SESSION STATUS WHERE IF(Variable_name = 'Com_rollback', " variable " := Value + 0, 0) < 0"
#define LATEST_ROLLBACKS "@assent_rollbacks_now" /* not a part of the counts */
/* The same for ROLLBACK and COMMIT, with two variables whose names begin with `prefix`. */
#define COPY_ENDS_TO(prefix)                                                                        \
    "SHOW SESSION STATUS WHERE CASE Variable_name WHEN 'Com_rollback' THEN " prefix " := Value + 0" \
    " WHEN 'Com_commit' THEN " prefix "_c := Value + 0 END < 0"
#define ENDS(prefix) prefix " + " prefix "_c"
#define PLUS_ROLLBACKS " + IFNULL(" ROLLBACKS ", 0)"
#define ALL_COUNTS "SUM(VARIABLE_VALUE)" PLUS_ROLLBACKS ", " UNDONE PLUS_ROLLBACKS

/* The variable exists only with the plugin. */
#define IS_IN_GROUP                                                                        \
    "EXISTS (SELECT 1 FROM performance_schema.global_variables g WHERE g.VARIABLE_NAME = " \
    "'group_replication_group_name' AND g.VARIABLE_VALUE <> '')"

/* The columns of SQL_BEGIN, which also set the marker. Takes the key and the dialect's detaches_sql. */
#define BEGUN BEGUN_WITH(ALL_COUNTS, "IF(LENGTH(" MARKER " := %s), %s, 0), " IS_IN_GROUP)

/* MySQL does not say whether a session is in a transaction, so assume that it is. Takes the marker. */
#define ASKED ALL_COUNTS ", " MARKER " <=> %s, 1"

/* The columns of SQL_ASK_SINCE_FLUSH, which take the marker. The server subtracts the time of the flush from
 * the statement's, which SET timestamp may have changed, and a negative result looks like a huge one. */
#define SINCE_FLUSH "'UPTIME_SINCE_FLUSH_STATUS'"
#define ASKED_WITH_FLUSH                                                                                    \
    "SUM(IF(VARIABLE_NAME = " SINCE_FLUSH ", 0, VARIABLE_VALUE))" PLUS_ROLLBACKS ", " UNDONE PLUS_ROLLBACKS \
    ", " MARKER " <=> %s, SUM(IF(VARIABLE_NAME = " SINCE_FLUSH " AND LENGTH(VARIABLE_VALUE) < 10"           \
    " AND TIMESTAMPDIFF(SECOND, NOW(), SYSDATE()) IN (0, 1), VARIABLE_VALUE, 0))"

#define IS_SAFE MARIADB_IS_DURABLE " AND %s" /* takes the dialect's detaches_sql */

/* Fails in a transaction with MARIADB_IN_TRANSACTION, and otherwise changes nothing. */
#define WHILE_IDLE "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; ROLLBACK AND NO CHAIN NO RELEASE; "

/* Fails with MARIADB_WRONG_SETTING if the condition holds, and otherwise changes nothing. */
#define FAIL_IF(condition) "SET sql_notes = IF(" condition ", 2, @@sql_notes)"

/* Fails on a read-only server, and otherwise changes nothing. A member that has left its group is read-only,
 * but would still finish a prepared branch. The group would never hear of that, and the member could not
 * rejoin. */
#define WHILE_WRITABLE FAIL_IF("@@read_only") "; "

/* A caller that sees the application's errors also sees a refused ROLLBACK, so it needs no copy. */
static const char *plain_copy_rollbacks(const struct mariadb_facts *f)
{
    return f->allows_undo ? "" : COPY_ROLLBACKS_TO(ROLLBACKS) "; ";
}

static void plain_learn(const struct mariadb_facts *f, bool has_begun, char *to, size_t size)
{
    const struct mariadb_dialect *d = f->dialect;
    int n = has_begun ? snprintf(to, size, WHILE_IN_THIS_BRANCH, f->xid, f->xid)
                      : snprintf(to, size, "%sXA START %s; ", mariadb_sql_set_mode(f), f->xid);

    snprintf(to + n, size - (size_t)n,
             f->for_any_driver ? "%s" SELECT_ONE_VALUE(
                                     BEGUN ", " MARIADB_LOCATION_AS(IN_HEX) ", " IN_HEX("@@version"), COUNTERS)
                               : "%sSELECT " BEGUN ", " MARIADB_LOCATION COUNTERS " LIMIT 1",
             plain_copy_rollbacks(f), f->key, d->detaches_sql, d->session_status);
}

static void plain_begin_known(const struct mariadb_facts *f, char *to, size_t size)
{
    int n = snprintf(to, size, "%sXA START %s; %s", mariadb_sql_set_mode(f), f->xid, plain_copy_rollbacks(f));

    snprintf(to + n, size - (size_t)n, SELECT_FOR(f, ALL_COUNTS ", " IS_KNOWN " AND " IS_SAFE ", 1", COUNTERS),
             f->session.marker, f->session.thread, f->dialect->detaches_sql, f->dialect->session_status);
}

static void plain_verify(const struct mariadb_facts *f, char *to, size_t size)
{
    snprintf(to, size, SELECT_FOR(f, "0, 0, " IS_KNOWN " AND " IS_SAFE ", 1", ""), f->session.marker,
             f->session.thread, f->dialect->detaches_sql);
}

static void plain_ask(const struct mariadb_facts *f, char *to, size_t size)
{
    snprintf(to, size, SELECT_FOR(f, ASKED, COUNTERS), f->session.marker, f->dialect->session_status);
}

static size_t plain_check_branch(const struct mariadb_facts *f, char *to, size_t size)
{
    return f->in_branch ? 0 : (size_t)snprintf(to, size, WHILE_IN_THIS_BRANCH, f->xid, f->xid);
}

/* Outside the branch the receipt would be autocommitted, and would prove a commit that never happened. So in
 * another session its key is null, and the INSERT fails with MARIADB_NULL_KEY. The same session can leave the
 * branch only with XA.
 *
 * The key also checks that the session detaches, if SQL_VERIFY is due. As in xa_receipt_format(), that counts
 * only on the server with the session's stamp. */
static size_t plain_receipt(const struct mariadb_facts *f, char *to, size_t size)
{
    char settings[sizeof MARIADB_STAMP + 96] = "", key[sizeof settings + 2 * XA_KEY_SQL_SIZE + 96];

    if (f->is_unverified)
        snprintf(settings, sizeof settings, " AND (%s OR " MARIADB_STAMP " <> %" PRIu64 ")",
                 f->dialect->detaches_sql, f->session.stamp);
    snprintf(key, sizeof key, "IF(" IS_KNOWN "%s, %s, NULL)", f->session.marker, f->session.thread, settings,
             f->key);
    return (size_t)xa_receipt_format(f->dialect, key, f->session.stamp, to, size);
}

static size_t plain_end_with_receipt(const struct mariadb_facts *f, char *to, size_t size)
{
    size_t n = 0;

    if (!f->has_receipt) {
        n = f->has_sent_no_xa ? 0 : plain_check_branch(f, to, size);
        n += plain_receipt(f, to + n, size - n);
    }
    return n + (size_t)snprintf(to + n, size - n, "%sXA END %s; ", n > 0 ? "; " : "", f->xid);
}

/* With an unknown driver, another statement may have written since SQL_ASK, and the counters cannot be read
 * between XA END and a commit. So the branch is rolled back, and the counters then show whether that has lost
 * anything. */
static void plain_end_read_only(const struct mariadb_facts *f, char *to, size_t size)
{
    size_t n = (size_t)snprintf(
        to, size, f->for_any_driver ? "XA END %s; XA ROLLBACK %s; " : "XA END %s; XA COMMIT %s ONE PHASE",
        f->xid, f->xid);

    if (f->for_any_driver)
        plain_ask(f, to + n, size - n);
}

/* Writes a statement that ends the branch, or that belongs to its end. */
static void plain_end(const struct mariadb_facts *f, enum mariadb_sql which, char *sql, size_t size)
{
    size_t n;

    switch (which) {
    case SQL_END_READ_ONLY:
        plain_end_read_only(f, sql, size);
        break;
    case SQL_RECEIPT:
        (void)plain_receipt(f, sql, size);
        break;
    case SQL_PREPARE:
        n = plain_end_with_receipt(f, sql, size);
        snprintf(sql + n, size - n, "XA PREPARE %s", f->xid);
        break;
    case SQL_COMMIT:
        n = plain_end_with_receipt(f, sql, size);
        snprintf(sql + n, size - n, "XA COMMIT %s ONE PHASE", f->xid);
        break;
    case SQL_XA_COMMIT:
    case SQL_XA_ROLLBACK:
        n = f->session.is_in_group ? (size_t)snprintf(sql, size, WHILE_WRITABLE) : 0;
        (void)mariadb_sql_write_ending(f, which, sql + n, size - n);
        break;
    case SQL_NOTE_AND_ROLLBACK:
        snprintf(sql, size, COUNT_CONDITIONS STORE_LAST_CONDITION END_AND_ROLLBACK, f->xid, f->xid);
        break;
    case SQL_CHECK_UNDO: /* each statement clears the warnings, and a rollback has no other kind */
        snprintf(sql, size, FAIL_IF("@@warning_count > 0 OR " HAS_STORED_CONDITION), MARIADB_NOT_UNDONE);
        break;
    default:
        (void)mariadb_sql_write_ending(f, which, sql, size);
    }
}

void mariadb_sql_write_plain(const struct mariadb_facts *f, enum mariadb_sql which, char sql[MARIADB_SQL_SIZE])
{
    const size_t size = MARIADB_SQL_SIZE;
    size_t n;

    switch (which) {
    case SQL_VERSION:
        snprintf(sql, size, SELECT_ONE_VALUE(IN_HEX("@@version"), ""));
        break;
    case SQL_BEGIN:
    case SQL_LEARN:
        plain_learn(f, which == SQL_LEARN, sql, size);
        break;
    case SQL_BEGIN_KNOWN:
        plain_begin_known(f, sql, size);
        break;
    case SQL_BEGIN_WRITER:
        n = (size_t)snprintf(sql, size, "%sXA START %s; ", mariadb_sql_set_mode(f), f->xid);
        plain_verify(f, sql + n, size - n);
        break;
    case SQL_BEGIN_UNVERIFIED:
        snprintf(sql, size, "%sXA START %s", mariadb_sql_set_mode(f), f->xid);
        break;
    case SQL_VERIFY:
        plain_verify(f, sql, size);
        break;
    case SQL_RECALL_WRITES:
        snprintf(sql, size, SELECT_FOR(f, RECALLED, ""), f->key);
        break;
    case SQL_STORE_ROLLBACKS:
        snprintf(sql, size, COPY_ENDS_TO(STORED_ROLLBACKS));
        break;
    case SQL_COMPARE_ROLLBACKS:
        snprintf(sql, size,
                 COPY_ENDS_TO(LATEST_ROLLBACKS) "; " SELECT_ONE_VALUE(
                     COMPARED("IFNULL(" ENDS(LATEST_ROLLBACKS) ", 0)", ENDS(STORED_ROLLBACKS)), ""),
                 f->session.marker);
        break;
    case SQL_ASK_SESSION:
        snprintf(sql, size, SELECT_FOR(f, ASKED_SESSION, ""), f->session.marker);
        break;
    case SQL_ASK_SINCE_FLUSH:
        snprintf(sql, size,
                 SELECT_FOR(f, ASKED_WITH_FLUSH,
                            " FROM %s WHERE VARIABLE_NAME IN (" COUNTER_NAMES ", " SINCE_FLUSH ")"),
                 f->session.marker, f->dialect->session_status);
        break;
    case SQL_CONFIRM_COUNTERS: /* only SHOW has this counter, which also counts a RESUME */
        snprintf(sql, size,
                 "SHOW SESSION STATUS WHERE Variable_name = '" STARTS "' AND Value NOT IN ('0', '%d')",
                 f->has_resumed);
        break;
    case SQL_ASK:
    case SQL_CHECK:
        n = which == SQL_CHECK ? plain_check_branch(f, sql, size) : 0;
        n += (size_t)snprintf(sql + n, size - n, "%s", plain_copy_rollbacks(f));
        plain_ask(f, sql + n, size - n);
        break;
    case SQL_LOCATE:
        snprintf(sql, size, WHILE_IDLE SELECT_ONE_VALUE(MARIADB_LOCATION_AS(IN_HEX) ", '30'", ""));
        break;
    default:
        plain_end(f, which, sql, size);
    }
}
