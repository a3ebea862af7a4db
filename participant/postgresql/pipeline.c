/* pipeline: sends several commands in one round trip; see driver.h. PostgreSQL 15 manual, libpq, "Pipeline
 * Mode". Each pipeline_put…() returns false if libpq has refused a command. */
#include <stdio.h>

#include "participant/postgresql/driver.h"
#include "participant/postgresql/watch.h"

static bool pipeline_begin(struct pg_conn *c)
{
    c->pipeline = (struct pg_pipeline){0};
    return PQenterPipelineMode(c->pg) == 1;
}

/* Counts a queued command. `queued` is the result of libpq's PQsend function; returns whether it succeeded. */
static bool pipeline_count(struct pg_conn *c, int queued)
{
    c->pipeline.sent++;
    return queued == 1;
}

/* Makes the last command share its result with the next one. */
static void pipeline_join(struct pg_conn *c)
{
    c->pipeline.joined |= UINT32_C(1) << (c->pipeline.sent - 1);
}

static bool pipeline_put_unnamed(struct pg_conn *c, const struct rm_statement *s)
{
    return pipeline_count(c, PQsendQueryParams(c->pg, s->text, s->n_values, NULL, s->values, NULL, NULL, 0));
}

/* Sets `name` to the name of the prepared statement; "" is the unnamed one. */
static bool pipeline_put_cached(struct pg_conn *c, const struct rm_statement *s, char name[PG_CACHE_NAME_SIZE])
{
    enum pg_cache_answer answer = pg_cache_find(&c->cache, s->text, s->n_values, name);

    if (answer == PG_CACHE_SKIPPED) {
        name[0] = '\0';
        return pipeline_put_unnamed(c, s);
    }
    if (answer == PG_CACHE_ADDED) {
        if (!pipeline_count(c, PQsendPrepare(c->pg, name, s->text, s->n_values, NULL)))
            return false;
        pipeline_join(c);
    }
    return pipeline_count(c, PQsendQueryPrepared(c->pg, name, s->n_values, s->values, NULL, NULL, 0));
}

static bool pipeline_put(struct pg_conn *c, const char *sql)
{
    return pipeline_put_unnamed(c, &(struct rm_statement){.text = sql});
}

/* Queues a command that shares its result with the next one. */
static bool pipeline_put_joined(struct pg_conn *c, const char *sql)
{
    bool ok = pipeline_put(c, sql);

    pipeline_join(c);
    return ok;
}

/* Queues one of the agent's own statements through the cache, because every branch sends it. */
static bool pipeline_put_frequent(struct pg_conn *c, const char *sql)
{
    char name[PG_CACHE_NAME_SIZE];

    return pipeline_put_cached(c, &(struct rm_statement){.text = sql}, name);
}

/* Ends the pipeline's implicit transaction, which covers all statements since the last sync. */
static bool pipeline_put_sync(struct pg_conn *c)
{
    c->pipeline.syncs++;
    return PQpipelineSync(c->pg) == 1;
}

void rm_pg_send_batch(struct pg_conn *c, const char *const *sql, unsigned n)
{
    bool ok = pipeline_begin(c);

    for (unsigned i = 0; i < n && ok; i++)
        ok = pipeline_put(c, sql[i]) && pipeline_put_sync(c);
    rm_pg_conn_sent(c, ok);
}

/* Prepares nothing behind a known pooler, whose mode may change. Pgpool-II goes unnoticed if it passes the
 * primary's pid on, but it always keeps the session.
 *
 * Sends DEALLOCATE ALL before a session's first routine, because Pgpool-II may hand over a session in which an
 * earlier client has prepared the same names. The statement cache loses nothing, because it is still empty. */
void rm_pg_send_routine(struct pg_conn *c, enum pg_routine routine, const struct rm_statement *s)
{
    static const char *const names[PG_ROUTINES] = {
        [PG_ROUTINE_SCAN] = "assent.scan",
        [PG_ROUTINE_PROBE] = "assent.probe",
        [PG_ROUTINE_WITNESS] = "assent.witness",
    };
    const char *name = names[routine];
    bool ok;

    if (c->routines.is_untrusted || c->rm->pooler != PG_POOLER_UNKNOWN) {
        rm_pg_send_statement(c, s);
        return;
    }
    ok = pipeline_begin(c);
    c->pipeline.is_routine = true;
    if (ok && !c->routines.is_swept) {
        ok = pipeline_put_joined(c, "DEALLOCATE ALL");
        c->routines.is_swept = true;
    }
    if (ok && !c->routines.is_prepared[routine]) {
        ok = pipeline_count(c, PQsendPrepare(c->pg, name, s->text, s->n_values, NULL));
        pipeline_join(c);
        c->routines.is_prepared[routine] = true;
    }
    ok = ok && pipeline_count(c, PQsendQueryPrepared(c->pg, name, s->n_values, s->values, NULL, NULL, 0));
    rm_pg_conn_sent(c, ok && pipeline_put_sync(c));
}

/* Queues the application's statement. One without parameters is not cached, because its values are probably in
 * its text. libpq accepts single-row mode only for the command whose result comes next, so if other commands
 * come first, conn_take() sets that mode later. */
static bool pipeline_put_statement(struct pg_conn *c, const struct rm_statement *s, bool describe)
{
    char name[PG_CACHE_NAME_SIZE] = "";
    bool ok = s->n_values > 0 ? pipeline_put_cached(c, s, name) : pipeline_put_unnamed(c, s);

    rm_pg_result_limit_note_statement(c, s);
    c->pipeline.before_rows = c->pipeline.sent - 1;
    ok = ok && (c->pipeline.before_rows > 0 || PQsetSingleRowMode(c->pg) == 1);
    return ok && (!describe || pipeline_count(c, PQsendDescribePrepared(c->pg, name)));
}

/* Queues one command before the statement `next`. libpq reads a notice that follows a result before it hands
 * out that result, so a notice from the parser would otherwise be blamed on the previous statement. The command
 * restores the encoding if that matters, because a function may have changed it. */
static bool pipeline_put_separator(struct pg_conn *c, const char *next)
{
    for (; *next != '\0'; next++) {
        if ((unsigned char)*next >= 0x80)
            return pipeline_put(c, "SET LOCAL client_encoding = UTF8");
    }
    return pipeline_count(c, PQsendPrepare(c->pg, "", "", 0, NULL));
}

static bool pipeline_put_batch(struct pg_conn *c, const struct rm_statement *s)
{
    bool ok = pipeline_put_statement(c, &(struct rm_statement){.text = s->text}, false);

    rm_pg_result_limit_note_statement(c, s);
    c->pipeline.is_batch = true;
    for (int i = 0; i < s->n_values && ok; i++)
        ok = pipeline_put_separator(c, s->values[i]) && pipeline_put(c, s->values[i]);
    return ok;
}

unsigned rm_pg_batch_position(const struct pg_conn *c)
{
    const struct pg_pipeline *p = &c->pipeline;

    return p->is_batch && p->answered > p->before_rows ? (p->answered - p->before_rows + 1) / 2 : 0;
}

/* Reads PG_WATCH_SQL in a savepoint, so that a missing privilege does not cost the branch. In a failed
 * transaction the return to that savepoint fails too, and the server skips the rest of the request. */
static bool pipeline_put_watch(struct pg_conn *c)
{
    return pipeline_put_joined(c, "SAVEPOINT assent_watch") && pipeline_put_joined(c, PG_OWN_NAMES) &&
           pipeline_put_frequent(c, PG_WATCH_SQL) && pipeline_put_sync(c) &&
           pipeline_put_joined(c, "ROLLBACK TO assent_watch") && pipeline_put(c, "RELEASE assent_watch");
}

static bool pipeline_begin_watch(struct pg_conn *c)
{
    c->has_notified = false;
    return pipeline_put_joined(c, PG_WATCH_TRACE) && pipeline_put_joined(c, PG_WATCH_HEAR) &&
           pipeline_put_watch(c);
}

/* Resets the session after PREPARE TRANSACTION. To keep the cache, it sends only some parts of DISCARD ALL.
 * Temporary tables, LISTEN and cursors WITH HOLD need no reset, because the server refuses to prepare a
 * transaction that has used them. */
static bool pipeline_put_reset(struct pg_conn *c)
{
    static const char *const parts[] = {PG_RESET_USER, PG_RESET_SETTINGS, PG_RESET_LOCKS};

    if (!pg_cache_is_usable(&c->cache)) {
        pg_cache_clear(&c->cache);
        return pipeline_put(c, "DISCARD ALL");
    }
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (!pipeline_put_frequent(c, parts[i]))
            return false;
        pipeline_join(c);
    }
    return pipeline_put_frequent(c, PG_RESET_LAST);
}

/* DISCARD ALL must be alone in its transaction, but PREPARE ends the previous one. That saves a sync, which
 * costs a packet each way. */
static bool pipeline_put_prepare(struct pg_conn *c, const char *gid)
{
    const char *evidence = c->had_no_standby ? PG_XID_INFO_SQL(c->hides_wal, "SELECT ", "")
                                             : PG_XID_INFO_SQL(c->hides_wal, "SELECT ", ", " PG_SYNCHRONOUS);
    char sql[GID_SIZE + 32];

    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    return pipeline_put_frequent(c, evidence) && pipeline_put(c, sql) && pipeline_put_reset(c);
}

void rm_pg_send_request(struct pg_conn *c, const struct pg_request *r)
{
    bool ok = pipeline_begin(c);

    c->routines.is_untrusted = true;
    rm_pg_result_limit_reset(c);
    c->statement_at = c->result_at;
    if (ok && r->begin)
        ok = pipeline_put_frequent(c, "BEGIN");
    if (ok && r->watch)
        ok = pipeline_begin_watch(c);
    if (ok && r->statement != NULL)
        ok = r->statement->is_batch ? pipeline_put_batch(c, r->statement)
                                    : pipeline_put_statement(c, r->statement, r->describe);
    if (ok && r->watch)
        ok = pipeline_put_watch(c);
    if (ok && r->prepare != NULL)
        ok = pipeline_put_prepare(c, r->prepare);
    rm_pg_conn_sent(c, ok && pipeline_put_sync(c));
}
