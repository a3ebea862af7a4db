/*
 * fuzz_record: fuzzes log entries and their effect on a ledger (record.h, ledger.h).
 *
 * Input: an entry. Its version is mapped to one that exists.
 * Checks: a decoded entry can be encoded again, to the same bytes. The ledger's
 * snapshot survives a round trip. A decision never changes.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/fuzz/fuzz_ledger.h"
#include "tests/fuzz/targets.h"

enum { STANDING_MAX = 256 };

/*
 * A verdict that a DECIDE record produced. STAGED may change once. An ABORT record that was dropped with its
 * session may be created again as work for agents. An operator may override a verdict, and a restore may lose
 * it.
 */
struct decided {
    uint64_t session, sequence;
    enum verdict verdict;
};

struct standings {
    size_t n;
    bool off;
    struct decided all[STANDING_MAX];
};

static void note_verdict(struct standings *s, const struct record *r, const struct ledger_result *result,
                         bool gone)
{
    size_t i = 0;

    if (r->type == RECORD_RESTORE || (r->type == RECORD_DECIDE && r->decide.origin == ORIGIN_OPERATOR))
        s->off = true;
    if (r->type != RECORD_DECIDE || result->verdict == VERDICT_NONE || s->off)
        return;
    while (i < s->n && (s->all[i].session != r->session || s->all[i].sequence != r->sequence))
        i++;
    if (i < s->n && s->all[i].verdict == VERDICT_STAGED)
        fuzz_check(result->first == (result->verdict != VERDICT_STAGED));
    else if (i < s->n)
        fuzz_check(s->all[i].verdict == result->verdict &&
                   (!result->first || (gone && result->verdict == VERDICT_ABORT)));
    if (i < s->n)
        s->all[i].verdict = result->verdict;
    else if (i < STANDING_MAX && result->first)
        s->all[s->n++] = (struct decided){r->session, r->sequence, result->verdict};
}

/*
 * Returns whether `r` must leave a staged transaction staged. Only an informed decision or a restore may change
 * it.
 */
static bool spares_staged(const struct record *r)
{
    if (r->type == RECORD_DECIDE && r->decide.verdict == VERDICT_ABORT)
        return r->decide.origin == ORIGIN_COORDINATOR || r->decide.origin == ORIGIN_RECOVERY;
    return r->type != RECORD_RESTORE && (r->type != RECORD_DECIDE || r->decide.verdict == VERDICT_STAGED);
}

static void apply(struct ledger *l, uint64_t index, const struct record *r, struct standings *standings)
{
    const struct session *s = ledger_session(l, r->session);
    const struct decision *d = ledger_decision(l, r->session, r->sequence);
    bool open = s != NULL && s->state == SESSION_OPEN, staged = d != NULL && d->verdict == VERDICT_STAGED;
    bool gone = d == NULL && !open;
    struct ledger_result result;

    fuzz_check(ledger_apply(l, index, r, &result) == 0);
    if (r->type == RECORD_DECIDE && r->decide.origin != ORIGIN_OPERATOR && !open && !staged) /* the fence */
        fuzz_check(!result.first || result.verdict == VERDICT_ABORT);
    if (staged && spares_staged(r)) {
        d = ledger_decision(l, r->session, r->sequence);
        fuzz_check(d != NULL && d->verdict == VERDICT_STAGED && !d->ended && d->heuristic == HEURISTIC_NONE);
    }
    note_verdict(standings, r, &result, gone);
}

static void read_entry(struct ledger *l, const uint8_t *data, size_t len)
{
    static struct record_reader reader;
    struct standings *standings = calloc(1, sizeof *standings);
    struct tx_error e = {0};
    const uint8_t *from;
    struct record r;
    struct buf again;
    int rc;

    fuzz_check(standings != NULL && record_open(&reader, data, len, &e) == 0);
    buf_init(&again);
    for (uint64_t index = 1;; index++) {
        from = reader.cur.p;
        rc = record_next(&reader, &r, &e);
        if (rc != 1)
            break;
        buf_reset(&again);
        record_append(&again, &r);
        fuzz_check(!again.failed);
        fuzz_check(again.len == (size_t)(reader.cur.p - from) && memcmp(again.data, from, again.len) == 0);
        apply(l, index, &r, standings);
    }
    fuzz_check(rc == 0 || (rc == TX_ECORRUPT && e.code == rc && *e.msg != '\0'));
    buf_release(&again);
    free(standings);
}

/* A node that starts from a snapshot after any record must end up like one that has applied them all. */
static void check_restarts(const struct ledger *l, const uint8_t *data, size_t len)
{
    static struct record_reader reader;
    struct ledger *other = ledger_new(FUZZ_GROUP);
    struct ledger_result result;
    struct buf expected, state;
    struct record r = {0};

    buf_init(&expected);
    buf_init(&state);
    ledger_snapshot(l, &expected);
    fuzz_check(other != NULL && record_open(&reader, data, len, NULL) == 0);
    ledger_snapshot(other, &state);
    for (uint64_t index = 1; record_next(&reader, &r, NULL) == 1 && r.type != RECORD_RESTORE; index++) {
        fuzz_check(ledger_restore(other, state.data, state.len, NULL) == 0);
        fuzz_check(ledger_apply(other, index, &r, &result) == 0);
        buf_reset(&state);
        ledger_snapshot(other, &state);
    }
    if (r.type != RECORD_RESTORE) /* a snapshot lacks the pieces of an incomplete backup */
        fuzz_check(state.len == expected.len && memcmp(state.data, expected.data, state.len) == 0);
    buf_release(&expected);
    buf_release(&state);
    ledger_free(other);
}

void fuzz_record_run(const uint8_t *data, size_t len)
{
    struct ledger *l = ledger_new(FUZZ_GROUP);
    uint8_t *exact;
    struct cur c;

    fuzz_check(l != NULL);
    cur_init(&c, data, len);
    exact = fuzz_bytes(&c, &len);
    if (len > 0) {
        exact[0] = (uint8_t)(1 + (exact[0] + RECORD_VERSION - 1) % RECORD_VERSION);
        if (exact[0] < RECORD_OLDEST)
            exact[0] = RECORD_OLDEST;
        read_entry(l, exact, len);
        if (ledger_uses_locks(l))
            check_restarts(l, exact, len);
    }
    fuzz_ledger_check(l);
    free(exact);
    ledger_free(l);
}

void fuzz_ledger_entry(struct buf *entry)
{
    static const struct range ranges[] = {{1, 2}, {5, 5}};
    static const struct branch_ref branches[] = {
        {1, BRANCH_DIRECT, "a", "xid=7", NULL, NULL, RANK_WRITER, NULL, NULL},
        {2, BRANCH_REMOTE, "b", NULL, NULL, NULL, RANK_WRITER, NULL, NULL}};
    static const struct branch_ref staged[] = {
        {1, BRANCH_DIRECT, "a", "pid=7 start=8", NULL, NULL, RANK_WRITER, NULL, NULL},
        {2, BRANCH_DIRECT, "b", "pid=9 start=8", NULL, NULL, RANK_WRITER, NULL, NULL}};
    static const struct record records[] = {
        {.type = RECORD_ADD_KEY, .key = {{1}, "shop", ROLE_CLIENT, ""}},
        {.type = RECORD_ADD_KEY, .key = {{2}, "bank", ROLE_AGENT, "a,b"}},
        {.type = RECORD_GRANT_KEY, .key = {.key = {2}, .name = "bank", .grant = "b,c"}},
        {.type = RECORD_STATEMENT_GRANT, .key = {.key = {1}, .name = "shop", .grant = "b,c"}},
        {.type = RECORD_ADD_NODE, .node = {1, "tcp://h:1"}},
        {.type = RECORD_ADD_NODE, .node = {2, "tcp://h:2"}},
        {.type = RECORD_REMOVE_NODE, .node = {.id = 2}},
        {.type = RECORD_ADD_RESOURCE, .resource = {.name = "a", .kind = "postgresql"}},
        {.type = RECORD_DECLARE_RESOURCE, .resource = {"b", "mariadb", "host=h"}},
        {.type = RECORD_ALTER_RESOURCE, .resource = {.name = "a", .settings = "host=k"}},
        {.type = RECORD_REMOVE_RESOURCE, .resource = {.name = "c"}},
        {.type = RECORD_OPEN_SESSION, .open_session = {1, 30000, 60000, "shop", {1}}},
        {.type = RECORD_OPEN_SESSION, .open_session = {2, 30000, 60000, "shop", {0}}},
        {.type = RECORD_OPEN_SESSION, .open_session = {3, 30000, 60000, "shop", {0}}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 6, .lock = {LOCK_TRY, 0, 1, 1, 0, "a"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 7, .lock = {LOCK_ACQUIRE, 1, 1, 2, 7, "b"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 1, .lock = {LOCK_REQUIRE, 1, 1, 2, 7, "b"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 8, .lock = {LOCK_ACQUIRE, 1, 1, 3, 0, "b"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 8, .lock = {LOCK_ACQUIRE, 0, 2, 3, 0, "b"}},
        {.type = RECORD_LOCK, .session = 3, .sequence = 1, .lock = {LOCK_ACQUIRE, 0, 1, 1, 0, "a"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 9, .lock = {LOCK_ACQUIRE, 0, 1, 4, 0, "a"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 3, .lock = {LOCK_ACQUIRE, 1, 1, 5, 0, "a"}},
        {.type = RECORD_LOCK, .session = 1, .sequence = 4, .lock = {LOCK_WITHDRAW, 0, 1, 1, 0, "a"}},
        {.type = RECORD_BREAK_LOCK, .break_lock = {"a", 1}},
        {.type = RECORD_POSITION, .position = {"a", "1 1", ""}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {VERDICT_COMMIT, ORIGIN_CLIENT, 0, NULL, 2, branches}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 2,
         .decide = {VERDICT_ABORT, ORIGIN_COORDINATOR, 1, "a vote no", 2, branches}},
        {.type = RECORD_DECIDE,
         .session = 2,
         .sequence = 9,
         .decide = {VERDICT_COMMIT, ORIGIN_OPERATOR, 0, "resolve", 1, branches}},
        {.type = RECORD_DECIDE,
         .session = 2,
         .sequence = 10,
         .decide = {VERDICT_STAGED, ORIGIN_CLIENT, 1, NULL, 2, staged}},
        {.type = RECORD_END, .session = 1, .sequence = 2},
        {.type = RECORD_HEURISTIC,
         .session = 1,
         .sequence = 1,
         .heuristic = {2, HEURISTIC_ROLLBACK, "b", "rolled back by hand"}},
        {.type = RECORD_ACKNOWLEDGE, .session = 1, .acknowledge = {2, ranges}},
        {.type = RECORD_CLOSE_SESSION, .session = 3},
        {.type = RECORD_EXPIRE_SESSION, .session = 2},
        {.type = RECORD_DROP_SESSION, .session = 2},
    };

    for (size_t i = 0; i < sizeof records / sizeof *records; i++)
        record_append(entry, &records[i]);
}

/* A seed with late records: a second decision, and a decision after the session has ended. */
static void seed_late(struct fuzz_sink *to)
{
    static const struct branch_ref branch = {1,    BRANCH_DIRECT, "a",  "xid=7", NULL,
                                             NULL, RANK_WRITER,   NULL, NULL};
    static const struct record records[] = {
        {.type = RECORD_OPEN_SESSION, .open_session = {1, 30000, 60000, "shop", {0}}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {VERDICT_COMMIT, ORIGIN_CLIENT, 0, NULL, 1, &branch}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {VERDICT_ABORT, ORIGIN_RECOVERY, 0, "", 0, NULL}},
        {.type = RECORD_EXPIRE_SESSION, .session = 1},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 2,
         .decide = {VERDICT_COMMIT, ORIGIN_CLIENT, 0, NULL, 1, &branch}},
        {.type = RECORD_END, .session = 1, .sequence = 1},
        {.type = RECORD_DROP_SESSION, .session = 1},
    };
    struct buf entry;

    buf_init(&entry);
    record_begin(&entry);
    for (size_t i = 0; i < sizeof records / sizeof *records; i++)
        record_append(&entry, &records[i]);
    fuzz_put_buf(to, &entry);
}

/* A seed with a staged transaction, the records that must not affect it, and then its decision. */
static void seed_staged(struct fuzz_sink *to)
{
    static const struct branch_ref branch = {1,           BRANCH_DIRECT, "a", "pid=7 start=8", NULL, NULL,
                                             RANK_WRITER, NULL,          NULL};
    static const struct range one = {1, 1};
    static const struct record records[] = {
        {.type = RECORD_OPEN_SESSION, .open_session = {1, 30000, 60000, "shop", {0}}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {VERDICT_STAGED, ORIGIN_CLIENT, 1, NULL, 1, &branch}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {.verdict = VERDICT_ABORT, .origin = ORIGIN_RECOVERY}},
        {.type = RECORD_HEURISTIC, .session = 1, .sequence = 1, .heuristic = {1, HEURISTIC_HAZARD, "a", NULL}},
        {.type = RECORD_END, .session = 1, .sequence = 1},
        {.type = RECORD_ACKNOWLEDGE, .session = 1, .acknowledge = {1, &one}},
        {.type = RECORD_EXPIRE_SESSION, .session = 1},
        {.type = RECORD_DROP_SESSION, .session = 1},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 1,
         .decide = {VERDICT_COMMIT, ORIGIN_INSPECTION, 1, NULL, 1, &branch}},
    };
    struct buf entry;

    buf_init(&entry);
    record_begin(&entry);
    for (size_t i = 0; i < sizeof records / sizeof *records; i++)
        record_append(&entry, &records[i]);
    fuzz_put_buf(to, &entry);
}

void fuzz_record_seed(struct fuzz_sink *to)
{
    struct ledger *l = fuzz_ledger_sample();
    struct buf entry, state;
    struct record r = {.type = RECORD_REVOKE_KEY, .key = {{1}, "shop", 0, NULL}};

    buf_init(&entry);
    record_begin(&entry);
    fuzz_ledger_entry(&entry);
    fuzz_put(to, entry.data, entry.len);
    record_append(&entry, &r);
    record_append(&entry, &(struct record){.type = RECORD_FORGET, .session = 1, .sequence = 1});
    fuzz_put_buf(to, &entry);
    buf_init(&state);
    ledger_snapshot(l, &state);
    record_begin(&entry);
    r = (struct record){.type = RECORD_RESTORE, .restore = {0, state.len, (uint32_t)state.len, state.data}};
    record_append(&entry, &r);
    fuzz_put_buf(to, &entry);
    buf_release(&state);
    ledger_free(l);
    record_begin(&entry);
    record_append(&entry, &(struct record){.type = RECORD_JOIN_TERM});
    record_append(&entry, &(struct record){.type = RECORD_CONFIRM_RESTORE});
    record_append(
        &entry, &(struct record){.type = RECORD_DRAIN, .resource = {.name = "a", .drain = DRAIN_CHANGE_BEGIN}});
    fuzz_put_buf(to, &entry);
    seed_late(to);
    seed_staged(to);
}
