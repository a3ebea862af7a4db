/* ledger_adopt: turns a backup or an old image into a restored ledger. The later log is lost, so this ends
 * the open sessions and skips all numbers that the lost log may have used. */
#include <assert.h>
#include <utlist.h>

#include "coordinator/ledger/ledger_table.h"
#include "libtx/shared/db/postgresql.h"

/* Far more than the sessions that can be opened, or the changes of keys that can be made, after a backup. */
#define RESTORE_GAP (1ULL << 32)
/* A backup's counters must be below this. No group reaches it, however often it is restored. */
#define RESTORE_LIMIT (1ULL << 62)
/* A restore skips 2^12 session numbers for each millisecond since 1970, far more than can be used. Until 2039
 * the result still fits into a double, as JSON needs. */
enum { RESTORE_PER_MS_BITS = 12 };

/* Evidence in a ledger whose databases were restored to its restore point.
 *
 * Such a restore begins a new timeline in PostgreSQL. An agent then trusts evidence only if its LSN is before
 * the fork, and the evidence of a branch that recovery discovered has none. But a branch with a COMMIT in this
 * ledger was prepared before the point (docs/internals/architecture.md). So its evidence gets the lowest LSN.
 * The agent still checks the server, the timeline's ancestry and the xid's status.
 */

/* If the branch's evidence lacks an LSN, builds new evidence with the lowest LSN in `text`, and returns
 * true. */
static bool complete_evidence(struct decision_branch *b, char text[EVIDENCE_LIMIT + 1])
{
    struct pg_xid_info evidence;

    if (!pg_xid_info_parse(b->evidence, &evidence) || evidence.timeline == 0 || evidence.lsn != 0)
        return false;
    evidence.lsn = 1;
    pg_xid_info_format(&evidence, text);
    b->evidence = text;
    return true;
}

static int complete_decision(struct ledger *l, struct decision_entry *e)
{
    struct decision_branch branches[BRANCH_LIMIT];
    char evidence_texts[BRANCH_LIMIT][EVIDENCE_LIMIT + 1];
    struct decision d = e->d;
    bool has_changed = false;

    for (size_t i = 0; i < d.n_branches; i++) {
        branches[i] = d.branches[i];
        has_changed = complete_evidence(&branches[i], evidence_texts[i]) || has_changed;
    }
    d.branches = branches;
    return has_changed && ledger_replace_decision(l, e, &d) == NULL ? TX_ENOMEM : 0;
}

/* Completing a decision moves it to the end of the table, so the loop visits it again. That changes nothing. */
static int complete_decisions(struct ledger *l)
{
    struct decision_entry *e, *next;

    HASH_ITER(hh, l->decisions, e, next)
    {
        if (e->d.verdict == VERDICT_COMMIT && !e->d.ended && complete_decision(l, e) != 0)
            return TX_ENOMEM;
    }
    return 0;
}

/* Sessions, counters and nodes */

/* Backups never contain positions, a join term, a drain or a restore's state, so a ledger that has one is
 * refused. */
bool ledger_may_begin(const struct ledger *l)
{
    return !ledger_has_positions(l) && !ledger_has_drains(l) && !l->is_confirmed && !l->is_old_image &&
           l->join_term == 0 && l->next_session < RESTORE_LIMIT && l->keys_version < RESTORE_LIMIT &&
           l->locks.next_token < RESTORE_LIMIT;
}

/* Returns the first number to use after a restore. `next` is the next number according to the backup, below
 * RESTORE_LIMIT.
 *
 * The result depends on the time of the restore, because the same backup may have been restored before. Then
 * numbers beyond the fixed gap were used, too, and their log is lost as well. If the clock is off by millennia,
 * only the gap counts. */
static uint64_t first_after_restore(uint64_t next, uint64_t at_ms)
{
    uint64_t after_gap = next + RESTORE_GAP, by_time = at_ms << RESTORE_PER_MS_BITS;

    assert(after_gap > next);
    return at_ms < RESTORE_LIMIT >> RESTORE_PER_MS_BITS && by_time > after_gap ? by_time : after_gap;
}

/* Derives the time of the restore from its first session number. */
uint64_t ledger_restored_ms(const struct ledger *l)
{
    return (ledger_generation(l) + 1) >> RESTORE_PER_MS_BITS;
}

static bool has_staged(const struct session_entry *s)
{
    const struct decision_entry *e;

    DL_FOREACH(s->decisions, e)
    {
        if (e->d.verdict == VERDICT_STAGED)
            return true;
    }
    return false;
}

/* Marks the sessions that may have decisions in the lost log. These are sessions that were open when the backup
 * was made, sessions with staged transactions, and sessions that were opened later, whose numbers the restore
 * skips. Any of their transactions may have been committed.
 *
 * ◆ If the databases were restored to the same point (`rewound`), none has such a commit, so the sessions only
 * expire. The skipped numbers stay lost: their branches can only be in a database that was not rewound. */
static int lose_later_sessions(struct ledger *l, uint64_t at_ms, bool rewound)
{
    uint64_t first = first_after_restore(l->next_session, at_ms);
    struct session_entry *s, *next;

    HASH_ITER(hh, l->sessions, s, next)
    {
        if (s->s.state != SESSION_OPEN && !has_staged(s))
            continue;
        if (!rewound && !ranges_add(&l->lost, s->s.id, s->s.id))
            return TX_ENOMEM;
        if (s->s.state == SESSION_OPEN)
            ledger_end_session(l, s, SESSION_EXPIRED, at_ms);
        ledger_collect_session(l, s);
    }
    if (!ranges_add(&l->lost, l->next_session, first - 1))
        return TX_ENOMEM;
    l->next_session = first;
    l->keys_version = first_after_restore(l->keys_version, at_ms);
    l->locks.now_ms = at_ms;
    if (ledger_uses_locks(l))
        l->locks.next_token = first_after_restore(l->locks.next_token, at_ms);
    return 0;
}

/* ◆ Loses every session, because this log may have expired one, or issued its number again, before anybody knew
 * that it is old. Removes those without a decision, or their nonces would hide the lost log's sessions of the
 * same numbers. */
int ledger_restore_in_place(struct ledger *l, uint64_t at_ms)
{
    struct session_entry *s, *next;

    if (lose_later_sessions(l, at_ms, false) != 0 || !ranges_add(&l->lost, 1, l->next_session - 1))
        return TX_ENOMEM;
    HASH_ITER(hh, l->sessions, s, next)
    {
        if (s->s.n_decisions == 0)
            ledger_remove_session(l, s);
    }
    l->is_confirmed = false;
    l->is_old_image = true;
    return 0;
}

static int adopt_nodes(struct ledger *to, const struct ledger *from)
{
    struct node_entry *n, *next;

    HASH_ITER(hh, to->nodes, n, next)
    {
        ledger_remove_node(to, n);
    }
    for (n = from->nodes; n != NULL; n = n->hh.next) {
        if (ledger_put_node(to, &n->n) == NULL)
            return TX_ENOMEM;
    }
    return 0;
}

int ledger_adopt(struct ledger *l, const void *data, size_t len, uint64_t at_ms)
{
    struct ledger *fresh = ledger_new(l->group);
    struct ledger old;
    int rc = fresh == NULL ? TX_ENOMEM : ledger_restore(fresh, data, len, NULL);

    if (rc == 0 && !ledger_may_begin(fresh))
        rc = TX_ECORRUPT;
    if (rc == 0)
        rc = lose_later_sessions(fresh, at_ms, ledger_snapshot_is_rewound(data));
    if (rc == 0 && ledger_snapshot_is_rewound(data))
        rc = complete_decisions(fresh);
    if (rc == 0)
        rc = adopt_nodes(fresh, l);
    if (rc == 0) {
        old = *l;
        *l = *fresh;
        *fresh = old;
        /* Keep the buffer with the backup's bytes: the caller still reads it, and releases it later. */
        l->incoming = old.incoming;
        buf_init(&fresh->incoming);
    }
    ledger_free(fresh);
    return rc;
}
