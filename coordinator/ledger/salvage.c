/* salvage: replays a node's unapplied log entries to build a backup from those that are provably committed. It
 * reads the log twice: first for the confirmed index, then for the backup. */
#include "coordinator/ledger/salvage.h"

#include <inttypes.h>
#include <string.h>

#include "coordinator/ledger/ledger_table.h"

/* ◆ Returns the index of an entry that was committed before a leader could propose this record, or 0. That
 * leader's log equals this one up to the record (Raft's Log Matching), so the proof holds even if the record
 * itself was never committed.
 *
 * A leader proposes the END of a commit only after it has applied the decision. A decision from before a
 * restore proves nothing, because its index belongs to another log. RESTORE is committed by a single node,
 * before any other can join. */
static uint64_t proved_index(const struct ledger *l, uint64_t index, const struct record *r)
{
    const struct decision *d;

    if (r->type == RECORD_RESTORE)
        return index;
    if (r->type != RECORD_END || r->session <= ledger_generation(l))
        return 0;
    d = ledger_decision(l, r->session, r->sequence);
    return d != NULL && d->verdict == VERDICT_COMMIT ? d->index : 0;
}

static int apply_to_whole(struct salvage *s, uint64_t index, const struct record *r)
{
    uint64_t proved = proved_index(s->whole, index, r);
    struct ledger_result ignored;

    if (proved > s->confirmed_index)
        s->confirmed_index = proved;
    return ledger_apply(s->whole, index, r, &ignored);
}

/* ◆ A revocation expires the key's sessions, which aborts their undecided transactions. An unconfirmed one must
 * not decide that. So this gives the sessions an owner key that nobody has. They stay open until the
 * restore ends them. */
static void disown_sessions(struct ledger *l, const uint8_t key[KEY_SIZE])
{
    for (struct session_entry *s = l->sessions; s != NULL; s = s->hh.next) {
        if (s->s.state == SESSION_OPEN && memcmp(s->s.owner, key, KEY_SIZE) == 0)
            memset(s->s.owner, 0xff, KEY_SIZE);
    }
}

static bool is_about_key_or_resource(enum record_type t)
{
    return t == RECORD_ADD_KEY || t == RECORD_GRANT_KEY || t == RECORD_STATEMENT_GRANT ||
           t == RECORD_REVOKE_KEY || t == RECORD_ADD_RESOURCE || t == RECORD_DECLARE_RESOURCE ||
           t == RECORD_ALTER_RESOURCE || t == RECORD_REMOVE_RESOURCE;
}

static int apply_to_safe(struct salvage *s, uint64_t index, const struct record *r)
{
    struct ledger_result ignored;

    if (index > s->confirmed_index && !is_about_key_or_resource(r->type))
        return TX_OK;
    if (index > s->confirmed_index && r->type == RECORD_REVOKE_KEY)
        disown_sessions(s->safe, r->key.key);
    return ledger_apply(s->safe, index, r, &ignored);
}

struct replay {
    struct salvage *salvage;
    int (*apply)(struct salvage *s, uint64_t index, const struct record *r);
    int rc;
    struct tx_error *error;
    struct record_reader reader;
};

static void replay_entry(void *arg, uint64_t index, const void *data, size_t len)
{
    struct replay *p = arg;
    struct record r;
    int rc;

    if (p->rc != TX_OK)
        return;
    rc = record_open(&p->reader, data, len, p->error);
    while (rc == TX_OK && (rc = record_next(&p->reader, &r, p->error)) > 0)
        rc = p->apply(p->salvage, index, &r) == TX_OK ? TX_OK : err_set(p->error, TX_ENOMEM, "out of memory");
    if (rc != TX_OK)
        p->rc = err_wrap(p->error, rc, "log entry %" PRIu64, index);
}

/* Makes *l a copy of the applied ledger, and then passes all later records to p->apply. */
static int replay_log(struct replay *p, const struct salvage_source *from, struct ledger **l)
{
    struct buf snapshot;

    buf_init(&snapshot);
    ledger_snapshot(from->applied, &snapshot);
    *l = ledger_new(ledger_group(from->applied));
    p->rc = *l == NULL || snapshot.failed ? err_set(p->error, TX_ENOMEM, "out of memory")
                                          : ledger_restore(*l, snapshot.data, snapshot.len, p->error);
    buf_release(&snapshot);
    from->each_entry(from->log, replay_entry, p);
    return p->rc;
}

int salvage_run(struct salvage *s, const struct salvage_source *from, struct tx_error *e)
{
    struct replay p = {.salvage = s, .apply = apply_to_whole, .error = e};

    *s = (struct salvage){.confirmed_index = from->applied_index};
    if (replay_log(&p, from, &s->whole) != TX_OK)
        return p.rc;
    p.apply = apply_to_safe;
    return replay_log(&p, from, &s->safe);
}

bool salvage_leaves_out(const struct salvage *s, const struct decision *d)
{
    const struct decision *kept = ledger_decision(s->safe, d->id.session, d->id.sequence);

    return !d->ended && d->verdict != VERDICT_STAGED && (kept == NULL || kept->verdict != d->verdict);
}

void salvage_release(struct salvage *s)
{
    ledger_free(s->safe);
    ledger_free(s->whole);
}
