/* metadata_locks: reads the metadata locks, and applies the server's rules for which of them conflict. */
#include "participant/mariadb/metadata_locks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/dialect_views.h"
#include "participant/rm/report.h"

enum {
    LOCK_TABLE,
    LOCK_MODE,
    LOCK_IS_GRANTED,
    LOCK_OWNER,
    LOCK_WAIT_ID,
    LOCK_USER,
    LOCK_QUERY,
    LOCK_MS,
    LOCK_COLUMNS
};
enum { BLOCKED_LIMIT = 50, HOLDERS_SIZE = 2048 };

/* The limit cuts off the end of the queue: ordinary statements that wait. */
#define LOCKS_SQL(owner, wait_id)                                                                             \
    "SELECT CONCAT('`', m.OBJECT_SCHEMA, '`.`', m.OBJECT_NAME, '`'), m.LOCK_TYPE, m.LOCK_STATUS = 'GRANTED'," \
    " COALESCE(" owner ", ''), COALESCE(" wait_id ", 0), COALESCE(t.PROCESSLIST_USER, ''),"                   \
    " COALESCE(LEFT(t.PROCESSLIST_INFO, " RM_QUERY_LIMIT "), ''), COALESCE(t.PROCESSLIST_TIME, 0) * 1000"     \
    " FROM (SELECT DISTINCT OBJECT_SCHEMA, OBJECT_NAME FROM performance_schema.metadata_locks"                \
    "   WHERE OBJECT_TYPE = 'TABLE' AND LOCK_STATUS = 'PENDING') w"                                           \
    " JOIN performance_schema.metadata_locks m USING (OBJECT_SCHEMA, OBJECT_NAME)"                            \
    " LEFT JOIN performance_schema.threads t ON t.THREAD_ID = m.OWNER_THREAD_ID"
#define LOCKS_END                                                                          \
    " WHERE m.OBJECT_TYPE = 'TABLE' AND m.LOCK_STATUS IN ('GRANTED', 'PENDING')"           \
    " ORDER BY m.LOCK_STATUS = 'PENDING', m.LOCK_TYPE IN ('SHARED_READ', 'SHARED_WRITE')," \
    " t.PROCESSLIST_TIME DESC LIMIT 2048"

/* A MariaDB branch that has lost its session holds no metadata locks. */
static const char mariadb_sql[] =
    LOCKS_SQL("t.PROCESSLIST_ID",
              "p.QUERY_ID") " LEFT JOIN information_schema.PROCESSLIST p ON p.ID = t.PROCESSLIST_ID" LOCKS_END;

/* Finds a lock's owner in MySQL, where XA PREPARE copies the session's locks for the detached branch. A copy
 * still names that session, which may be in another transaction by now. Only its SOURCE marks it as a copy.
 * Its owner is the last transaction in which that session wrote a receipt before the XA PREPARE. */
#define MYSQL_OWNER                                                                                            \
    "IF(m.SOURCE LIKE 'mdl.cc:%' AND m.LOCK_TYPE IN ('SHARED_READ', 'SHARED_WRITE', 'SHARED_WRITE_LOW_PRIO')," \
    " (SELECT CONCAT('" RM_MARIADB_DETACHED "', d.ENGINE_TRANSACTION_ID)"                                      \
    "   FROM performance_schema.metadata_locks r JOIN performance_schema.data_locks d"                         \
    "     ON d.OBJECT_SCHEMA = 'assent' AND d.OBJECT_NAME = 'receipt' AND d.LOCK_TYPE = 'TABLE'"               \
    "   WHERE r.OBJECT_TYPE = 'TABLE' AND r.OBJECT_SCHEMA = 'assent' AND r.OBJECT_NAME = 'receipt'"            \
    "   AND r.OWNER_THREAD_ID = m.OWNER_THREAD_ID AND r.OWNER_EVENT_ID = m.OWNER_EVENT_ID"                     \
    "   AND d.THREAD_ID = m.OWNER_THREAD_ID AND d.EVENT_ID < m.OWNER_EVENT_ID"                                 \
    "   ORDER BY d.EVENT_ID DESC LIMIT 1), t.PROCESSLIST_ID)"
static const char mysql_sql[] = LOCKS_SQL(MYSQL_OWNER, MYSQL_METADATA_WAIT_ID) LOCKS_END;

const char *rm_metadata_locks_sql(const struct rm_mariadb *rm)
{
    return rm->dialect == &rm_mysql_dialect ? mysql_sql : mariadb_sql;
}

enum {
    READ = 1,
    WRITE = 2,
    LOW_WRITE = 4,
    UPGRADABLE = 8,
    READ_ONLY = 16,
    NO_WRITE = 32,
    NO_ACCESS = 64,
    EXCLUSIVE = 128,
    DEFINITION = 256, /* reads only the table's definition */
    ANY = 511,
};

/* A request waits for granted locks in some modes, and lets other requests go first in some. */
static const struct mode {
    const char *name;
    unsigned bit, granted, requested;
} modes[] = {
    {"SHARED", DEFINITION, EXCLUSIVE, EXCLUSIVE},
    {"SHARED_HIGH_PRIO", DEFINITION, EXCLUSIVE, 0},
    {"SHARED_READ", READ, NO_ACCESS | EXCLUSIVE, NO_ACCESS | EXCLUSIVE},
    {"SHARED_WRITE", WRITE, READ_ONLY | NO_WRITE | NO_ACCESS | EXCLUSIVE, NO_WRITE | NO_ACCESS | EXCLUSIVE},
    {"SHARED_WRITE_LOW_PRIO", LOW_WRITE, READ_ONLY | NO_WRITE | NO_ACCESS | EXCLUSIVE,
     READ_ONLY | NO_WRITE | NO_ACCESS | EXCLUSIVE},
    {"SHARED_UPGRADABLE", UPGRADABLE, UPGRADABLE | NO_WRITE | NO_ACCESS | EXCLUSIVE, EXCLUSIVE},
    {"SHARED_READ_ONLY", READ_ONLY, WRITE | LOW_WRITE | NO_ACCESS | EXCLUSIVE, WRITE | NO_ACCESS | EXCLUSIVE},
    {"SHARED_NO_WRITE", NO_WRITE, WRITE | LOW_WRITE | UPGRADABLE | NO_WRITE | NO_ACCESS | EXCLUSIVE, EXCLUSIVE},
    {"SHARED_NO_READ_WRITE", NO_ACCESS, ANY & ~DEFINITION, EXCLUSIVE},
    {"EXCLUSIVE", EXCLUSIVE, ANY, 0},
};

struct lock {
    MYSQL_ROW row;
    const struct mode *mode;
    bool is_granted;
    bool is_listed; /* rm_metadata_find_blocked() has reported it */
};

/* Returns an array that ends with a lock without a row. It omits locks whose mode or owner is unknown. */
static struct lock *locks_read(MYSQL_RES *rows)
{
    bool fits = rows != NULL && mysql_num_fields(rows) == LOCK_COLUMNS;
    struct lock *locks = memory_require(fits ? mysql_num_rows(rows) + 1 : 1, sizeof *locks, "an inquiry");
    struct lock *end = locks;
    MYSQL_ROW row;

    while (fits && (row = mysql_fetch_row(rows)) != NULL) {
        for (size_t i = 0; i < sizeof modes / sizeof *modes && *row[LOCK_OWNER] != '\0'; i++) {
            if (strcmp(row[LOCK_MODE], modes[i].name) == 0)
                *end++ = (struct lock){row, &modes[i], *row[LOCK_IS_GRANTED] == '1', false};
        }
    }
    return locks;
}

static bool is_same(const struct lock *a, const struct lock *b, int column)
{
    return strcmp(a->row[column], b->row[column]) == 0;
}

static bool waits_for(const struct lock *waiter, const struct lock *other)
{
    unsigned conflicts = other->is_granted ? waiter->mode->granted : waiter->mode->requested;

    return !waiter->is_granted && (conflicts & other->mode->bit) != 0 && is_same(waiter, other, LOCK_TABLE) &&
           !is_same(waiter, other, LOCK_OWNER);
}

/* Lists the owners that are in the waiter's way. */
static void format_holders(const struct lock *locks, const struct lock *waiter, char out[HOLDERS_SIZE])
{
    long room = atol(RM_HOLDERS_LIMIT);
    size_t at = 0;

    *out = '\0';
    for (const struct lock *other = locks; other->row != NULL && room > 0; other++) {
        if (!waits_for(waiter, other))
            continue;
        at +=
            (size_t)snprintf(out + at, HOLDERS_SIZE - at, "%s%.21s", at > 0 ? " " : "", other->row[LOCK_OWNER]);
        room--;
    }
}

void rm_metadata_add_waits(cJSON *answer, MYSQL_RES *rows)
{
    struct lock *locks = locks_read(rows);
    long room = atol(RM_WAITS_LIMIT) - cJSON_GetArraySize(cJSON_GetObjectItem(answer, "waits"));
    char holders[HOLDERS_SIZE];

    for (const struct lock *l = locks; l->row != NULL && room > 0; l++) {
        if (l->is_granted)
            continue;
        format_holders(locks, l, holders);
        rm_waits_add(answer, (const char *const[RM_WAIT_COLUMNS]){l->row[LOCK_OWNER], l->row[LOCK_WAIT_ID],
                                                                  l->row[LOCK_QUERY], holders});
        room--;
    }
    free(locks);
}

/* Returns a request that waits for `held`, or NULL. */
static const struct lock *first_waiter(const struct lock *locks, const struct lock *held)
{
    while (locks->row != NULL && !waits_for(locks, held))
        locks++;
    return locks->row != NULL ? locks : NULL;
}

void rm_metadata_find_blocked(MYSQL_RES *rows, const char *holder,
                              void (*found)(void *arg, const char *const *row), void *arg)
{
    struct lock *locks = locks_read(rows);
    int room = BLOCKED_LIMIT;

    for (const struct lock *held = locks; held->row != NULL; held++) {
        bool is_holders = held->is_granted && strcmp(held->row[LOCK_OWNER], holder) == 0;
        const struct lock *first = is_holders ? first_waiter(locks, held) : NULL;

        for (struct lock *l = locks; first != NULL && l->row != NULL && room > 0; l++) {
            if (l->is_listed || (!waits_for(l, held) && !waits_for(l, first)))
                continue;
            found(arg,
                  (const char *const[]){l->row[LOCK_OWNER], l->row[LOCK_USER], l->row[LOCK_QUERY],
                                        l->row[LOCK_MS], held->mode->name, "METADATA", l->row[LOCK_TABLE]});
            l->is_listed = true;
            room--;
        }
    }
    free(locks);
}
