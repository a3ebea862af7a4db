/* backup: see backup.h. */
#include "coordinator/ledger/backup.h"

#define XXH_INLINE_ALL
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>
#include <xxhash.h>

#include "coordinator/ledger/ledger_table.h"
#include "libtx/shared/db/postgresql.h"

/* Completes the evidence of a ledger whose databases were restored to its restore point.
 *
 * Such a restore begins a new timeline in PostgreSQL. An agent then trusts evidence only if its LSN is before
 * the fork, and the evidence of a branch that recovery discovered has none. But a branch with a COMMIT in this
 * ledger was prepared before the point (docs/architecture.md). So its evidence gets the lowest LSN. The agent
 * still checks the server, the timeline's ancestry and the xid's status.
 */

/* If the branch's evidence lacks an LSN, builds one with the lowest LSN in `text`, and returns true. */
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
int ledger_complete_evidence(struct ledger *l)
{
    struct decision_entry *e, *next;

    HASH_ITER(hh, l->decisions, e, next)
    {
        if (e->d.verdict == VERDICT_COMMIT && !e->d.ended && complete_decision(l, e) != 0)
            return TX_ENOMEM;
    }
    return 0;
}

/* Turns a backup into the ledger of a new group. The log after the backup is lost, so this ends
 * the open sessions and skips all numbers that the lost log may have used. */

/* Far more than the sessions that can be opened, or the changes of keys that can be made, after a backup. */
#define RESTORE_GAP (1ULL << 32)
/* A backup's counters must be below this. No group reaches it, however often it is restored. */
#define RESTORE_LIMIT (1ULL << 62)
/* A restore skips 2^12 session numbers for each millisecond since 1970, far more than can be used. Until 2039
 * the result still fits into a double, as JSON needs. */
enum { RESTORE_PER_MS_BITS = 12 };

/* No backup has positions. */
bool ledger_may_begin(const struct ledger *l)
{
    return !ledger_has_positions(l) && l->next_session < RESTORE_LIMIT && l->keys_version < RESTORE_LIMIT &&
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
        rc = ledger_complete_evidence(fresh);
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

/* @MAIN PART */

enum { BACKUP_MAGIC = 0x424e5341 /* "ASNB" */, BACKUP_PLAIN = 1, BACKUP_VERSION = 2 };

void backup_write(const struct backup *b, struct buf *out)
{
    buf_put_u32(out, BACKUP_MAGIC);
    buf_put_u32(out, b->point != NULL ? BACKUP_VERSION : BACKUP_PLAIN);
    buf_put_u64(out, b->group);
    buf_put_u64(out, b->index);
    buf_put_u64(out, b->len);
    buf_put_bytes(out, b->ledger, b->len);
    if (b->point != NULL) {
        buf_put_str(out, b->point);
        buf_put_u64(out, b->next_session);
        buf_put_u8(out, b->is_partial);
    }
    if (!out->failed)
        buf_put_u64(out, XXH3_64bits(out->data, out->len));
}

void backup_make(const struct ledger *l, uint64_t index, struct buf *out)
{
    struct buf snapshot;

    buf_init(&snapshot);
    ledger_snapshot(l, &snapshot);
    out->failed |= snapshot.failed;
    backup_write(
        &(struct backup){
            .group = ledger_group(l), .index = index, .ledger = snapshot.data, .len = snapshot.len},
        out);
    buf_release(&snapshot);
}

static int backup_read_file(struct buf *to, const char *path, struct tx_error *e)
{
    FILE *f = fopen(path, "r");
    char block[65536];
    size_t n;
    int rc = TX_OK;

    if (f == NULL)
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    while ((n = fread(block, 1, sizeof block, f)) > 0)
        buf_put_bytes(to, block, n);
    if (ferror(f))
        rc = err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    else if (to->failed)
        rc = err_set(e, TX_ENOMEM, "%s: out of memory", path);
    fclose(f);
    return rc;
}

static int parse(struct backup *b, const char *path, struct tx_error *e)
{
    uint32_t magic, version;
    uint64_t len;
    struct cur c;

    cur_init(&c, b->file.data, b->file.len);
    magic = cur_u32(&c);
    version = cur_u32(&c);
    if (c.bad || magic != BACKUP_MAGIC)
        return err_set(e, TX_ECORRUPT, "%s is not a backup made by txadmin", path);
    if (version > BACKUP_VERSION)
        return err_set(e, TX_EPROTO, "%s has version %u and this program knows up to %d: upgrade it", path,
                       version, BACKUP_VERSION);
    b->group = cur_u64(&c);
    b->index = cur_u64(&c);
    len = cur_u64(&c);
    b->len = len <= b->file.len ? (size_t)len : b->file.len;
    b->ledger = cur_bytes(&c, b->len);
    if (version > BACKUP_PLAIN) {
        b->point = cur_str_required(&c, NAME_LIMIT);
        b->next_session = cur_u64(&c);
        b->is_partial = cur_u8(&c) != 0;
    }
    if (cur_u64(&c) != XXH3_64bits(b->file.data, b->file.len - sizeof(uint64_t)) || !cur_done(&c) ||
        b->group == 0 || (b->point != NULL && !wire_name_valid(b->point)))
        return err_set(e, TX_ECORRUPT, "%s is damaged, or not complete", path);
    return TX_OK;
}

/* A backup that cannot be restored must be refused now, before the new group's log begins. */
static int try_restore(const struct backup *b, const char *path, struct tx_error *e)
{
    struct ledger *l = ledger_new(b->group);
    int rc = l == NULL ? err_set(e, TX_ENOMEM, "out of memory") : ledger_restore(l, b->ledger, b->len, e);

    if (rc == TX_OK && !ledger_may_begin(l))
        rc = err_set(e, TX_ECORRUPT, "its counters are out of range");
    ledger_free(l);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", path);
}

int backup_load(struct backup *b, const char *path, struct tx_error *e)
{
    int rc;

    memset(b, 0, sizeof *b);
    buf_init(&b->file);
    rc = backup_read_file(&b->file, path, e);
    if (rc == TX_OK)
        rc = parse(b, path, e);
    return rc == TX_OK ? try_restore(b, path, e) : rc;
}

int backup_rewind(struct backup *b, const char *point, const char *path, struct tx_error *e)
{
    if (b->point == NULL)
        return err_set(e, TX_EINVAL,
                       "%s belongs to no restore point; use the file that txadmin restore-point wrote", path);
    if (strcmp(b->point, point) != 0)
        return err_set(e, TX_EINVAL,
                       "%s belongs to %s, not to %s; ledger and databases must be restored to the same target",
                       path, b->point, point);
    ledger_snapshot_rewind(b->file.data + (b->ledger - b->file.data), b->next_session);
    return try_restore(b, path, e);
}

void backup_release(struct backup *b)
{
    buf_release(&b->file);
}
