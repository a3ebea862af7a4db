/* pgpool: runs the probe for Pgpool-II, and remembers the routes on which it has found none. */
#include "libtx/postgresql/pgpool.h"

#include <stdatomic.h>
#include <string.h>

#include "libtx/txn/core/txn.h"

enum { ROUTE_LIMIT = 1021 };

/* Makes a script of a statement, because the standby's session may be in no transaction. */
#define ON_PRIMARY(statement) statement "; SHOW port"

static atomic_uint_fast64_t plain_routes[ROUTE_LIMIT];
static atomic_bool
    has_met_pgpool; /* from then on, the process probes every connection to a server with a standby */

static uint64_t pgpool_hash(uint64_t hash, const char *text)
{
    for (; *text != '\0'; text++)
        hash = hash * 1000003 + (unsigned char)*text;
    return hash;
}

void pgpool_start(struct pgpool_probe *p, const struct txn_branch *b, struct pg_session *session,
                  const char *route, bool in_block)
{
    uint64_t hash =
        pgpool_hash(pgpool_hash(2 * b->txn->local_id.session + session->is_pooled, b->resource), route);

    *p = (struct pgpool_probe){.in_block = in_block, .route = hash, .session = session};
    session->must_examine = strncmp(route, "tt", 2) == 0;
    if (*route == 't' && (has_met_pgpool || plain_routes[hash % ROUTE_LIMIT] != hash))
        p->stage = in_block ? PGPOOL_SAVE : PGPOOL_ASK;
    else
        session->pgpool = PGPOOL_ABSENT;
}

const char *pgpool_sql(const struct pgpool_probe *p)
{
    static const char *const sql[] = {
        [PGPOOL_SAVE] = (ON_PRIMARY("SAVEPOINT assent_probe")),
        [PGPOOL_ASK] = PG_FIND_PGPOOL,
        [PGPOOL_RELEASE] = (ON_PRIMARY("RELEASE assent_probe")),
        [PGPOOL_UNDO] = "ROLLBACK TO assent_probe; RELEASE assent_probe",
    };

    return sql[p->stage];
}

bool pgpool_take(struct pgpool_probe *p, const struct pg_response *r)
{
    enum pgpool_stage sent = p->stage;
    bool is_refused = *r->sqlstate != '\0';

    p->stage = PGPOOL_OVER;
    if (r->lost || (is_refused && sent != PGPOOL_ASK) || strcmp(r->sqlstate, "57014") == 0)
        return false;
    if (sent == PGPOOL_SAVE)
        p->stage = PGPOOL_ASK;
    if (sent != PGPOOL_ASK)
        return true;
    p->session->pgpool = is_refused ? PGPOOL_ABSENT : PGPOOL_PRESENT;
    if (is_refused)
        plain_routes[p->route % ROUTE_LIMIT] = p->route;
    else
        has_met_pgpool = true;
    if (p->in_block)
        p->stage = is_refused ? PGPOOL_UNDO : PGPOOL_RELEASE;
    return true;
}
