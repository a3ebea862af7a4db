/* postgresql: formats and parses evidence and backends, and interprets the status of an xid. PostgreSQL 15
 * manual, "System Administration Functions", "WAL Internals". */
#include "libtx/shared/db/postgresql.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"

/* The incarnation is the time of the statistics' last reset, and the timeline. Every crash resets the
 * statistics, and every failover changes the timeline. The timeline is necessary because a copy of a data
 * directory inherits the statistics.
 */
#define SINCE_CRASH                                                         \
    "extract(epoch FROM pg_catalog.pg_stat_get_bgwriter_stat_reset_time())" \
    " OPERATOR(pg_catalog.||) '/' OPERATOR(pg_catalog.||)"                  \
    " pg_catalog.substr(" PG_XID_INFO_TIMELINE ", 1, 8)"
/* Up to PostgreSQL 14, a separate process keeps the statistics, and a query must wait until this process has
 * written them to a file. So there the incarnation is the postmaster's start time, and the position up to which
 * the last recovery has replayed the log. That position is higher after each recovery. (As a numeric, a float
 * keeps 15 digits whatever the session's settings are.) With this expression, an orderly restart also changes
 * the incarnation. */
#define SINCE_START                                                                                  \
    "extract(epoch FROM pg_catalog.pg_postmaster_start_time())::pg_catalog.numeric::pg_catalog.text" \
    " OPERATOR(pg_catalog.||) '/' OPERATOR(pg_catalog.||)"                                           \
    " coalesce(pg_catalog.pg_last_wal_replay_lsn()::pg_catalog.text, '')"
/* Without the WAL, only the statistics reveal a crash that the postmaster survives. */
#define WITHOUT_WAL                                                                                       \
    "'/' OPERATOR(pg_catalog.||) " PG_SERVER_START " OPERATOR(pg_catalog.||) '/' OPERATOR(pg_catalog.||)" \
    " extract(epoch FROM "                                                                                \
    "pg_catalog.pg_stat_get_bgwriter_stat_reset_time())::pg_catalog.numeric::pg_catalog.text"

/* A derived timeline has nine digits, which is the most that a position allows. Their count is a prime. */
enum { FIRST_DERIVED_TIMELINE = 100000000, DERIVED_TIMELINES = 899999963 };

/* Except with 55000, the message names the function, perhaps by its name before PostgreSQL 10. */
bool pg_may_hide_wal(const char *sqlstate, const char *message)
{
    if (sqlstate == NULL || message == NULL)
        return false;
    if (strcmp(sqlstate, "0A000") != 0 && strcmp(sqlstate, "42501") != 0 && strcmp(sqlstate, "42883") != 0)
        return strcmp(sqlstate, "55000") == 0;
    return strstr(message, "_wal_") != NULL || strstr(message, "_walfile") != NULL ||
           strstr(message, "_xlog") != NULL;
}

uint32_t pg_timeline_derive(uint64_t start_us)
{
    return FIRST_DERIVED_TIMELINE + (uint32_t)(start_us % DERIVED_TIMELINES);
}

bool pg_timeline_is_derived(uint32_t timeline)
{
    return timeline >= FIRST_DERIVED_TIMELINE;
}

bool pg_incarnation_hides_wal(const char *incarnation)
{
    return *incarnation == '/';
}

const char *pg_incarnation(int version, bool hides_wal)
{
    if (hides_wal)
        return WITHOUT_WAL;
    return version >= PG_KEEPS_STATISTICS ? SINCE_CRASH : SINCE_START;
}

void pg_xid_info_format(const struct pg_xid_info *p, char out[EVIDENCE_LIMIT + 1])
{
    int n;

    out[0] = '\0';
    if (p->xid[0] == '\0')
        return;
    n = snprintf(out, EVIDENCE_LIMIT + 1, "xid=%.20s", p->xid);
    if (p->system[0] == '\0' || p->timeline == 0)
        return;
    n += snprintf(out + n, (size_t)(EVIDENCE_LIMIT + 1 - n), " sys=%.20s tli=%" PRIu32, p->system, p->timeline);
    if (p->lsn != 0)
        snprintf(out + n, (size_t)(EVIDENCE_LIMIT + 1 - n), " lsn=%" PRIX32 "/%" PRIX32,
                 (uint32_t)(p->lsn >> 32), (uint32_t)p->lsn);
}

/* Parses a number after "key=", and moves *text to its end. Returns false if there is something else. */
static bool evidence_field(const char **text, const char *key, const char *digits, char *out, size_t max)
{
    size_t k = strlen(key), n;

    if (strncmp(*text, key, k) != 0)
        return false;
    n = strspn(*text + k, digits);
    if (n == 0 || n > max)
        return false;
    memcpy(out, *text + k, n);
    out[n] = '\0';
    *text += k + n;
    return true;
}

bool pg_xid_info_parse(const char *text, struct pg_xid_info *p)
{
    static const char decimal[] = "0123456789";
    char timeline[16], lsn[24], again[EVIDENCE_LIMIT + 1];
    const char *whole = text;

    memset(p, 0, sizeof *p);
    if (text == NULL || !evidence_field(&text, "xid=", decimal, p->xid, 20))
        return false;
    if (*text == '\0')
        return true;
    if (!evidence_field(&text, " sys=", "-0123456789", p->system, 20) ||
        !evidence_field(&text, " tli=", decimal, timeline, 10))
        return false;
    p->timeline = (uint32_t)strtoul(timeline, NULL, 10);
    if (*text != '\0' && evidence_field(&text, " lsn=", "0123456789ABCDEF/", lsn, 17))
        p->lsn = pg_lsn_parse(lsn);
    /* Formats the result again and compares it. This rejects numbers that are too large or missing. */
    pg_xid_info_format(p, again);
    return strcmp(again, whole) == 0;
}

enum pg_level pg_level_parse(const char *standby_names, const char *synchronous_commit)
{
    if (*standby_names == '\0')
        return PG_LEVEL_UNSTATED;
    return strcmp(synchronous_commit, "remote_apply") == 0 ? PG_LEVEL_APPLY : PG_LEVEL_FLUSH;
}

const char *pg_level_setting(enum pg_level level)
{
    return level == PG_LEVEL_APPLY ? "remote_apply" : "on";
}

enum { LEVEL_BITS = 3 };

void pg_xid_info_set_position(struct pg_xid_info *p, const char *lsn, enum pg_level level)
{
    p->lsn = pg_lsn_parse(lsn);
    if (p->lsn != 0)
        p->lsn = (p->lsn & ~(uint64_t)LEVEL_BITS) | level;
}

enum pg_level pg_xid_info_level(const char *text)
{
    struct pg_xid_info p;

    if (!pg_xid_info_parse(text, &p) || p.lsn <= LEVEL_BITS)
        return PG_LEVEL_APPLY;
    return (enum pg_level)(p.lsn & LEVEL_BITS);
}

/* Looks at the last digit first, because the leader asks this for every branch, and a parse is much slower. */
uint32_t pg_xid_info_streamed_timeline(const char *text)
{
    struct pg_xid_info p;

    if (text == NULL || *text == '\0' || strchr("37BF", text[strlen(text) - 1]) == NULL)
        return 0;
    return pg_xid_info_parse(text, &p) && p.lsn > LEVEL_BITS ? p.timeline : 0;
}

/* The xids of transactions that run at the same time differ by less than 2^31. */
bool pg_xid_info_is_later(const struct pg_xid_info *a, const struct pg_xid_info *b)
{
    uint64_t distance = strtoull(a->xid, NULL, 10) - strtoull(b->xid, NULL, 10);

    return a->xid[0] != '\0' && b->xid[0] != '\0' && a->timeline != 0 && a->timeline == b->timeline &&
           strcmp(a->system, b->system) == 0 && distance > 0 && distance < (uint64_t)1 << 31;
}

uint64_t pg_lsn_parse(const char *text)
{
    static const char hex[] = "0123456789ABCDEF";
    char high[9], low[9];

    if (text == NULL || !evidence_field(&text, "", hex, high, 8) || !evidence_field(&text, "/", hex, low, 8) ||
        *text != '\0')
        return 0;
    return (uint64_t)strtoul(high, NULL, 16) << 32 | strtoul(low, NULL, 16);
}

uint32_t pg_timeline_parse(const char *file)
{
    char digits[9];

    if (file == NULL || strlen(file) != 24 || strspn(file, "0123456789ABCDEF") != 24)
        return 0;
    memcpy(digits, file, 8);
    digits[8] = '\0';
    return (uint32_t)strtoul(digits, NULL, 16);
}

/* The status of an xid. PostgreSQL 15 manual, "Transaction ID and Snapshot Information Functions". */

enum pg_xact pg_xact_read(const char *sqlstate, const char *status)
{
    if (sqlstate != NULL && strcmp(sqlstate, "22023") == 0)
        return PG_XACT_UNISSUED;
    if (status == NULL)
        return PG_XACT_ERROR;
    if (*status == '\0')
        return PG_XACT_FORGOTTEN;
    if (strcmp(status, "committed") == 0)
        return PG_XACT_COMMITTED;
    return strcmp(status, "aborted") == 0 ? PG_XACT_ABORTED : PG_XACT_OPEN;
}

enum pg_xact pg_xact_one_phase_outcome(enum pg_xact status, const char *then, const char *now)
{
    if (status == PG_XACT_COMMITTED && (*then == '\0' || strcmp(then, now) != 0))
        return PG_XACT_AMBIGUOUS;
    return status == PG_XACT_UNISSUED ? PG_XACT_ABORTED : status;
}

/* The identity of a backend */

void pg_backend_format(const struct pg_backend *b, char out[PG_BACKEND_SIZE])
{
    snprintf(out, PG_BACKEND_SIZE, "pid=%" PRId32 " start=%" PRId64, b->pid, b->start);
}

bool pg_backend_parse(const char *text, struct pg_backend *b)
{
    char again[PG_BACKEND_SIZE];

    if (text == NULL || strlen(text) >= sizeof again ||
        sscanf(text, "pid=%10" SCNd32 " start=%19" SCNd64, &b->pid, &b->start) != 2 || b->pid <= 0 ||
        b->start <= 0)
        return false;
    /* Formats the result again and compares it. This rejects numbers that are too large or written differently.
     */
    pg_backend_format(b, again);
    return strcmp(again, text) == 0;
}

void pg_join_lines(char *out, size_t size, const char *text)
{
    static const char blanks[] = " \t\r\n";
    size_t n = 0;

    out[0] = '\0';
    while (n + 1 < size) {
        size_t gap = strspn(text, blanks), word = strcspn(text + gap, blanks);
        /* libpq indents a line that continues a sentence, and begins it in lower case. */
        bool continues = gap > 0 && text[gap - 1] == '\t' && text[gap] >= 'a' && text[gap] <= 'z';
        bool needs_stop =
            n > 0 && memchr(text, '\n', gap) != NULL && !continues && strchr(".,:;?!", out[n - 1]) == NULL;

        if (word == 0)
            return;
        n += (size_t)snprintf(out + n, size - n, "%s%.*s",
                              needs_stop ? ". "
                              : n > 0    ? " "
                                         : "",
                              (int)word, text + gap);
        text += gap + word;
    }
}

bool pg_text_notifies(const char *sql)
{
    return strncasecmp(sql + strspn(sql, " \t\r\n"), "notify", strlen("notify")) == 0 ||
           strcasestr(sql, "pg_notify") != NULL;
}
