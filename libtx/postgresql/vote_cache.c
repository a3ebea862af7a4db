/* vote_cache: writes the vote with a prepared statement, and recognizes a miss. */
#include "libtx/postgresql/vote_cache.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "libtx/txn/txn.h"

enum { VOTE_CACHE_PAUSE_MS = 60000 };

#define SAVEPOINT "assent_vote"

/* The name comes from the transaction's id, so it differs from any that another tx_conn has left in the
 * session. The guard fails by reading a parameter of the same name, so the message of every miss contains it.
 */
static int vote_cache_define(struct vote_cache *cache, const struct txid *id, const char *columns,
                             bool is_guarded, char *out)
{
    snprintf(cache->name, sizeof cache->name, "assent_%" PRIx64 "_%" PRIx64, id->nonce, id->sequence);
    if (!is_guarded)
        return sprintf(out, "PREPARE %s AS SELECT %s; ", cache->name, columns);
    return sprintf(out,
                   "PREPARE %s(pg_catalog.text) AS SELECT CASE WHEN " PG_MARKER_IS "$1"
                   " THEN ROW(%s)::pg_catalog.text ELSE pg_catalog.current_setting('%s') END; ",
                   cache->name, columns, cache->name);
}

bool vote_cache_sql(struct vote_cache *cache, const struct txn_branch *b, const struct pg_command *command,
                    bool is_guarded, char out[VOTE_CACHE_SQL_SIZE])
{
    char gid[GID_SIZE];

    if (!command->is_usual_vote || clock_now_ms() < cache->paused_until_ms)
        return false;
    out = stpcpy(out, "SAVEPOINT " SAVEPOINT "; ");
    if (*cache->name == '\0')
        out += vote_cache_define(cache, &b->txn->id, command->columns, is_guarded, out);
    out += sprintf(out, "EXECUTE %s", cache->name);
    if (is_guarded) {
        gid_format(&b->txn->id, b->number, gid);
        out += sprintf(out, "('%s')", gid);
    }
    sprintf(out, "; %s", command->statement);
    return true;
}

const char *vote_cache_take(struct vote_cache *cache, const struct pg_response *r)
{
    bool is_gone = strcmp(r->sqlstate, "26000") == 0;

    if (r->lost)
        return NULL;
    if (strcmp(r->sqlstate, "25P01") == 0) /* SAVEPOINT has failed outside of a transaction block */
        return "";
    if ((!is_gone && strcmp(r->sqlstate, "42704") != 0) || strstr(r->text, cache->name) == NULL)
        return NULL;
    cache->paused_until_ms = clock_now_ms() + VOTE_CACHE_PAUSE_MS;
    if (is_gone)
        cache->name[0] = '\0';
    return "ROLLBACK TO " SAVEPOINT "; ";
}

void vote_cache_note_tag(struct vote_cache *cache, const char *tag)
{
    if (strcmp(tag, "DEALLOCATE ALL") == 0 || strcmp(tag, "DISCARD ALL") == 0)
        cache->name[0] = '\0';
}
