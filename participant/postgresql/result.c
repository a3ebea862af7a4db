/* result: reads PostgreSQL's results, and makes the evidence for votes and commits from them; see driver.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/postgresql/driver.h"

/* Values, tags and errors */

const PGresult *rm_pg_result(const struct pg_reply *reply, int i)
{
    return i >= 0 && i < reply->n ? reply->results[i] : NULL;
}

void rm_pg_error_text(const PGresult *r, char *out, size_t size)
{
    const char *state = r == NULL ? NULL : PQresultErrorField(r, PG_DIAG_SQLSTATE);
    const char *message = r == NULL ? NULL : PQresultErrorField(r, PG_DIAG_MESSAGE_PRIMARY);
    const char *hint = r == NULL ? NULL : PQresultErrorField(r, PG_DIAG_MESSAGE_HINT);

    if (message == NULL)
        snprintf(out, size, "unexpected answer %s", r == NULL ? "(none)" : PQresStatus(PQresultStatus(r)));
    else
        snprintf(out, size, "%s: %s%s%s", state == NULL ? "?????" : state, message,
                 hint == NULL ? "" : "; hint: ", hint == NULL ? "" : hint);
}

bool rm_pg_is_sqlstate(const PGresult *r, const char *state)
{
    const char *have = r == NULL ? NULL : PQresultErrorField(r, PG_DIAG_SQLSTATE);

    return have != NULL && strcmp(have, state) == 0;
}

bool rm_pg_is_tag(const PGresult *r, const char *tag)
{
    return r != NULL && PQresultStatus(r) == PGRES_COMMAND_OK &&
           strcmp(PQcmdStatus((PGresult *)(uintptr_t)r), tag) == 0;
}

bool rm_pg_is_session_reset(const PGresult *r)
{
    return rm_pg_is_tag(r, "DISCARD ALL") || rm_pg_is_tag(r, PG_RESET_LAST);
}

const char *rm_pg_value(const PGresult *r, int column)
{
    if (r == NULL || PQresultStatus(r) != PGRES_TUPLES_OK || PQntuples(r) == 0 || PQgetisnull(r, 0, column))
        return NULL;
    return PQgetvalue(r, 0, column);
}

const char *rm_pg_text(const PGresult *r, int column)
{
    const char *value = rm_pg_value(r, column);

    return value == NULL ? "" : value;
}

bool rm_pg_is_true(const PGresult *r, int column)
{
    return strcmp(rm_pg_text(r, column), "t") == 0 || strcmp(rm_pg_text(r, column), "on") == 0;
}

/* Evidence */

static struct pg_xid_info evidence_here(const struct pg_conn *c)
{
    struct pg_xid_info p = {.timeline = c->timeline};

    snprintf(p.system, sizeof p.system, "%s", c->system);
    return p;
}

enum pg_standby_step rm_pg_standby_step_of_vote(const struct pg_conn *c, const PGresult *r)
{
    return pg_standbys_judge(&c->rm->standbys, rm_pg_text(r, INFO_STANDBY_NAMES), rm_pg_text(r, INFO_SENDERS));
}

void rm_pg_evidence_of_vote(const struct pg_conn *c, const PGresult *r, char out[EVIDENCE_LIMIT + 1])
{
    struct pg_xid_info p = evidence_here(c);
    enum pg_level level = pg_level_parse(rm_pg_text(r, INFO_STANDBY_NAMES), rm_pg_text(r, INFO_LEVEL));

    if (rm_pg_standby_step_of_vote(c, r) != STANDBY_SKIP)
        level = PG_LEVEL_STREAMED;
    snprintf(p.xid, sizeof p.xid, "%s", rm_pg_text(r, INFO_XID));
    pg_xid_info_set_position(&p, rm_pg_value(r, INFO_LSN), level);
    pg_xid_info_format(&p, out);
}

void rm_pg_evidence_format_one_phase(const char *xid, const char *epoch, enum pg_level level,
                                     char out[EVIDENCE_LIMIT + 1])
{
    out[0] = '\0';
    if (xid != NULL)
        snprintf(out, EVIDENCE_LIMIT + 1, "xid=%.20s", xid);
    if (xid != NULL && epoch != NULL)
        snprintf(out + strlen(out), PG_EPOCH_SIZE + 8, "%s epoch=%.*s", level == PG_LEVEL_APPLY ? " " : "",
                 PG_EPOCH_SIZE - 1, epoch);
}

enum pg_level rm_pg_evidence_level_one_phase(const char *evidence)
{
    return strstr(evidence, "  epoch=") != NULL ? PG_LEVEL_APPLY : PG_LEVEL_FLUSH;
}

bool rm_pg_evidence_parse_one_phase(const char *evidence, char xid[PG_XID_SIZE], char epoch[PG_EPOCH_SIZE])
{
    int end = 0;

    epoch[0] = '\0';
    if (sscanf(evidence, "xid=%20[0-9]%n epoch=%39[0-9./A-F]%n", xid, &end, epoch, &end) < 1)
        return false;
    return evidence[end] == '\0';
}

void rm_pg_evidence_of_prepared(const struct pg_conn *c, const char *xid32, const char *snapshot_end,
                                char out[EVIDENCE_LIMIT + 1])
{
    struct pg_xid_info p = evidence_here(c);
    uint64_t end, xid;

    out[0] = '\0';
    if (xid32 == NULL || snapshot_end == NULL)
        return;
    end = strtoull(snapshot_end, NULL, 10);
    /* Widens the xid to 64 bits. A running xid is less than 2^31 away from the snapshot's xmax. It may be
     * greater, because xmax only follows the newest finished transaction. */
    xid = end + (uint64_t)(int64_t)(int32_t)((uint32_t)strtoul(xid32, NULL, 10) - (uint32_t)end);
    snprintf(p.xid, sizeof p.xid, "%" PRIu64, xid);
    pg_xid_info_format(&p, out);
}
