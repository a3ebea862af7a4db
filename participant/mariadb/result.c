/* result: reads MariaDB's results, and converts between gids and the server's xids; see driver.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/invariant.h"
#include "participant/mariadb/driver.h"

void rm_mariadb_error_text(const struct rm_mariadb_result *r, char *out, size_t size)
{
    if (r == NULL)
        snprintf(out, size, "unexpected answer");
    else
        snprintf(out, size, "%u: %s", r->error, r->text);
}

const char *rm_mariadb_value(const struct rm_mariadb_reply *reply, unsigned i, unsigned column)
{
    MYSQL_RES *rows = i < reply->n ? reply->results[i].rows : NULL;
    MYSQL_ROW row;

    if (rows == NULL || column >= mysql_num_fields(rows))
        return NULL;
    mysql_data_seek(rows, 0);
    row = mysql_fetch_row(rows);
    return row == NULL ? NULL : row[column];
}

const char *rm_mariadb_text(const struct rm_mariadb_reply *reply, unsigned i, unsigned column)
{
    const char *value = rm_mariadb_value(reply, i, column);

    return value == NULL ? "" : value;
}

bool rm_mariadb_is_true(const struct rm_mariadb_reply *reply, unsigned i, unsigned column)
{
    return strcmp(rm_mariadb_text(reply, i, column), "1") == 0;
}

const struct rm_mariadb_result *rm_mariadb_failure(const struct rm_mariadb_reply *reply)
{
    for (unsigned i = 0; i < reply->n; i++) {
        if (reply->results[i].error != 0)
            return &reply->results[i];
    }
    return NULL;
}

bool rm_mariadb_all_done(const struct rm_mariadb_reply *reply, unsigned n)
{
    return reply->n == n && rm_mariadb_failure(reply) == NULL;
}

void rm_mariadb_xid(const char *gid, char xid[XA_XID_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (!gid_parse(gid, &id, &branch))
        invariant_abort("the branch's name is valid", __func__);
    xa_xid_format(&id, branch, xid);
}

void rm_mariadb_key(const char *gid, char key[XA_KEY_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (!gid_parse(gid, &id, &branch))
        invariant_abort("the branch's name is valid", __func__);
    xa_xid_key(&id, branch, key);
}

bool rm_mariadb_next_gid(MYSQL_RES *rows, char gid[GID_SIZE])
{
    unsigned long *lengths;
    struct txid id;
    unsigned branch;
    MYSQL_ROW row;

    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        lengths = mysql_fetch_lengths(rows);
        if (!xa_xid_parse(strtoull(row[0], NULL, 10), strtoull(row[1], NULL, 10), strtoull(row[2], NULL, 10),
                          row[3], lengths[3], &id, &branch))
            continue;
        gid_format(&id, branch, gid);
        return true;
    }
    return false;
}

bool rm_mariadb_listed(const struct rm_mariadb_reply *reply, unsigned i, const char *gid)
{
    MYSQL_RES *rows = i < reply->n ? reply->results[i].rows : NULL;
    char listed[GID_SIZE];

    if (rows != NULL)
        mysql_data_seek(rows, 0);
    while (rm_mariadb_next_gid(rows, listed)) {
        if (strcmp(listed, gid) == 0)
            return true;
    }
    return false;
}

bool rm_mariadb_counters_read(const struct rm_mariadb_reply *reply, unsigned i, struct rm_mariadb_counters *n)
{
    MYSQL_RES *rows = i < reply->n ? reply->results[i].rows : NULL;
    MYSQL_ROW row;
    unsigned counters = 0;

    *n = (struct rm_mariadb_counters){0};
    while (rows != NULL && (row = mysql_fetch_row(rows)) != NULL) {
        uint64_t *counter = strcmp(row[0], "Com_xa_end") == 0     ? &n->xa_ends
                            : strcmp(row[0], "Com_xa_start") == 0 ? &n->xa_starts
                            : strncmp(row[0], "Com_", 4) == 0     ? &n->ends
                                                                  : &n->writes;

        *counter += strtoull(row[1], NULL, 10);
        counters++;
    }
    return counters == RM_MARIADB_COUNTERS;
}
