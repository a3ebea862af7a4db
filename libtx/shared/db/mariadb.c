/* mariadb: formats and parses xids, and writes the SQL for receipts, look-ups and cancelling. */
#include "libtx/shared/db/mariadb.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"

static void put_u64(unsigned char *to, uint64_t v)
{
    for (int i = 7; i >= 0; i--, v >>= 8)
        to[i] = (unsigned char)v;
}

static uint64_t get_u64(const unsigned char *from)
{
    uint64_t v = 0;

    for (int i = 0; i < 8; i++)
        v = v << 8 | from[i];
    return v;
}

static void key_bytes(const struct txid *id, unsigned branch, unsigned char key[XA_KEY_SIZE])
{
    put_u64(key, id->group);
    put_u64(key + 8, id->session);
    put_u64(key + 16, id->sequence);
    put_u64(key + 24, id->nonce);
    key[XA_GTRID_SIZE] = (unsigned char)(branch >> 8);
    key[XA_GTRID_SIZE + 1] = (unsigned char)branch;
}

/* Writes two digits for each byte, without a NUL. Returns the end. */
static char *put_hex(char *to, const unsigned char *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < n; i++) {
        *to++ = digits[bytes[i] >> 4];
        *to++ = digits[bytes[i] & 15];
    }
    return to;
}

void xa_xid_format(const struct txid *id, unsigned branch, char out[XA_XID_SQL_SIZE])
{
    unsigned char key[XA_KEY_SIZE];

    key_bytes(id, branch, key);
    out = put_hex(stpcpy(out, "X'"), key, XA_GTRID_SIZE);
    out = put_hex(stpcpy(out, "',X'"), key + XA_GTRID_SIZE, XA_BQUAL_SIZE);
    sprintf(out, "',%d", XA_FORMAT_ID);
}

bool xa_xid_parse_key(const void *key, size_t len, struct txid *id, unsigned *branch)
{
    const unsigned char *bytes = key;

    if (len != XA_KEY_SIZE)
        return false;
    id->group = get_u64(bytes);
    id->session = get_u64(bytes + 8);
    id->sequence = get_u64(bytes + 16);
    id->nonce = get_u64(bytes + 24);
    *branch = (unsigned)bytes[XA_GTRID_SIZE] << 8 | bytes[XA_GTRID_SIZE + 1];
    return id->group != 0 && id->session != 0 && id->sequence != 0 && *branch != 0;
}

bool xa_xid_parse(unsigned long long format, unsigned long long gtrid_len, unsigned long long bqual_len,
                  const void *data, size_t len, struct txid *id, unsigned *branch)
{
    return format == XA_FORMAT_ID && gtrid_len == XA_GTRID_SIZE && bqual_len == XA_BQUAL_SIZE &&
           xa_xid_parse_key(data, len, id, branch);
}

void xa_xid_key(const struct txid *id, unsigned branch, char out[XA_KEY_SQL_SIZE])
{
    unsigned char key[XA_KEY_SIZE];

    key_bytes(id, branch, key);
    strcpy(put_hex(stpcpy(out, "X'"), key, XA_KEY_SIZE), "'");
}

/* EXP(999) overflows, which is an error in every sql_mode. With binlog_format = STATEMENT a replica or a
 * restore evaluates the condition again, so the settings count only on the server with the session's stamp. */
int xa_receipt_format(const struct mariadb_dialect *d, const char *key, uint64_t stamp, char *to, size_t size)
{
    return snprintf(to, size,
                    XA_RECEIPT_INSERT("%s", "CONNECTION_ID() * EXP(IF(" MARIADB_IS_DURABLE " OR " MARIADB_STAMP
                                            " <> %" PRIu64 ", 0, 999))"),
                    d->utc_prefix, d->utc_hint, key, stamp);
}

int xa_flush_format(const char *key, char *to, size_t size)
{
    return snprintf(to, size,
                    "START TRANSACTION READ WRITE; " XA_RECEIPT_INSERT("CONCAT('flush ', %s)",
                                                                       "0") "; COMMIT AND NO CHAIN NO RELEASE",
                    dialect_mariadb.utc_prefix, dialect_mariadb.utc_hint, key);
}

void xa_xid_receipt(const struct mariadb_dialect *d, const struct txid *id, unsigned branch,
                    char out[XA_RECEIPT_SQL_SIZE])
{
    char key[XA_KEY_SQL_SIZE];

    xa_xid_key(id, branch, key);
    snprintf(out, XA_RECEIPT_SQL_SIZE, XA_RECEIPT_INSERT("%s", "CONNECTION_ID()"), d->utc_prefix, d->utc_hint,
             key);
}

/* Looking up a lost one-phase commit */

enum {
    /* Tolerances in seconds. The age may have been measured a while before the server answers, and the two
     * machines' clocks may differ. */
    UPTIME_SLACK = 10,
    RECEIPT_SLACK = 60,
    AGE_LIMIT = 1000000000, /* keeps the age within the range of the server's dates */
};

enum { SESSION_LISTED = MARIADB_LOCATION_COLUMNS, SESSION_STAMP, SESSION_UPTIME };

static uint64_t age_seconds(const struct mariadb_lost_commit *c)
{
    return c->age_ms / 1000 < AGE_LIMIT ? c->age_ms / 1000 : AGE_LIMIT;
}

void mariadb_look_up_session_sql(const struct mariadb_lost_commit *c, char out[MARIADB_LOOK_UP_SQL_SIZE])
{
    snprintf(out, MARIADB_LOOK_UP_SQL_SIZE,
             "SELECT " MARIADB_LOCATION
             ", (SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %" PRIu64 "), " MARIADB_STAMP
             ", (SELECT VARIABLE_VALUE FROM %s WHERE VARIABLE_NAME = 'Uptime') LIMIT 1",
             c->thread, c->dialect->global_status);
}

/* Another stamp means a restart only if the server is younger than the transaction. An older server is another
 * one with the same name and paths, as happens in containers. */
enum mariadb_session mariadb_look_up_judge_session(const struct mariadb_lost_commit *c,
                                                   const char *const row[MARIADB_SESSION_COLUMNS])
{
    char identity[MARIADB_IDENTITY_SIZE];

    identity_format_mariadb(row, identity);
    if (!identity_same(identity, c->identity))
        return MARIADB_SESSION_ELSEWHERE;
    if (c->stamp != 0 && c->stamp != strtoull(row[SESSION_STAMP], NULL, 10))
        return strtoull(row[SESSION_UPTIME], NULL, 10) <= age_seconds(c) + UPTIME_SLACK
                   ? MARIADB_SESSION_GONE
                   : MARIADB_SESSION_ELSEWHERE;
    if (c->thread == 0 || c->thread == UINT64_MAX)
        return MARIADB_SESSION_UNNAMED;
    return strcmp(row[SESSION_LISTED], "0") == 0 ? MARIADB_SESSION_GONE : MARIADB_SESSION_LIVES;
}

/* Pruning records its cut-off time in the row with the empty key. That time is normally days ago, but a wrong
 * clock can make a new receipt look old. */
void mariadb_look_up_receipt_sql(const struct mariadb_lost_commit *c, const char key[XA_KEY_SQL_SIZE],
                                 char out[MARIADB_LOOK_UP_SQL_SIZE])
{
    snprintf(out, MARIADB_LOOK_UP_SQL_SIZE,
             "%sSELECT%s COUNT(*), (SELECT COUNT(*) FROM assent.receipt"
             " WHERE gid = X'' AND at >= SYSDATE(3) - INTERVAL %" PRIu64
             " SECOND) FROM assent.receipt WHERE gid = %s LIMIT 1",
             c->dialect->utc_prefix, c->dialect->utc_hint, age_seconds(c) + RECEIPT_SLACK, key);
}

enum mariadb_receipt mariadb_look_up_judge_receipt(const char *found, const char *pruned)
{
    if (strcmp(found, "1") == 0)
        return MARIADB_RECEIPT_FOUND;
    return strcmp(found, "0") == 0 && strcmp(pruned, "0") == 0 ? MARIADB_RECEIPT_MISSING
                                                               : MARIADB_RECEIPT_MAYBE_PRUNED;
}

void mariadb_cancel_sql(const struct mariadb_dialect *d, uint64_t thread, uint64_t query,
                        char out[MARIADB_CANCEL_SQL_SIZE])
{
    if (!d->has_compounds || query == 0) {
        snprintf(out, MARIADB_CANCEL_SQL_SIZE, "KILL QUERY %" PRIu64, thread);
        return;
    }
    snprintf(out, MARIADB_CANCEL_SQL_SIZE,
             "IF EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = %" PRIu64
             " AND QUERY_ID = %" PRIu64 ") THEN KILL QUERY ID %" PRIu64 "; END IF",
             thread, query, query);
}
