/*
 * ledger_kit: helpers for the ledger's tests that apply one record a call. Each record is encoded and decoded,
 * as in the daemon.
 */
#ifndef ASSENT_TESTS_LEDGER_KIT_H
#define ASSENT_TESTS_LEDGER_KIT_H

#include <stdlib.h>
#include <string.h>

#include "coordinator/ledger/ledger.h"
#include "tests/lib/assertions.h"

enum { GROUP = 0x6001 };

struct ledger_kit {
    struct ledger *l;
    uint64_t index;
    struct ledger_result result; /* of the last record */
};

static inline void kit_init(struct ledger_kit *k)
{
    *k = (struct ledger_kit){.l = ledger_new(GROUP)};
    assert_non_null(k->l);
}

static inline void kit_release(struct ledger_kit *k)
{
    ledger_free(k->l);
}

static inline void kit_apply(struct ledger_kit *k, struct record r)
{
    static struct record_reader reader;
    struct record read;
    struct buf entry;

    k->index++;
    if (r.at_ms == 0)
        r.at_ms = 1000 + k->index;
    buf_init(&entry);
    record_begin(&entry);
    record_append(&entry, &r);
    assert_false(entry.failed);
    assert_int_equal(record_open(&reader, entry.data, entry.len, NULL), 0);
    assert_int_equal(record_next(&reader, &read, NULL), 1);
    assert_int_equal(ledger_apply(k->l, k->index, &read, &k->result), 0);
    assert_int_equal(record_next(&reader, &read, NULL), 0);
    buf_release(&entry);
}

/* `owner` is the number of a key, as in kit_key(), or 0 for a session without an owner. */
static inline uint64_t kit_open_as(struct ledger_kit *k, uint64_t nonce, uint8_t owner)
{
    kit_apply(k, (struct record){.type = RECORD_OPEN_SESSION,
                                 .open_session = {nonce, 30000, 60000, "application", {owner}}});
    return k->result.session;
}

static inline uint64_t kit_open(struct ledger_kit *k, uint64_t nonce)
{
    return kit_open_as(k, nonce, 0);
}

/* Applies ADD_KEY, or REVOKE_KEY if `roles` is 0. */
static inline void kit_key(struct ledger_kit *k, uint8_t number, const char *name, unsigned roles,
                           const char *grant)
{
    kit_apply(k, (struct record){.type = roles != 0 ? RECORD_ADD_KEY : RECORD_REVOKE_KEY,
                                 .key = {{number}, name, (uint8_t)roles, grant}});
}

static inline const struct ledger_key *kit_known(const struct ledger_kit *k, uint8_t number)
{
    const uint8_t key[KEY_SIZE] = {number};

    return ledger_get_key(k->l, key);
}

/* Applies a record without a body: CLOSE, EXPIRE or DROP of a session, END or FORGET of a transaction. */
static inline void kit_do(struct ledger_kit *k, enum record_type type, uint64_t session, uint64_t sequence)
{
    kit_apply(k, (struct record){.type = type, .session = session, .sequence = sequence});
}

/* Applies DECIDE for a transaction with up to two branches, in bank_a and bank_b. */
static inline void kit_decide(struct ledger_kit *k, uint64_t session, uint64_t sequence, enum verdict verdict,
                              enum origin origin, size_t n_branches)
{
    static const struct branch_ref branches[] = {
        {1, BRANCH_DIRECT, "bank_a", "proof", NULL, NULL, .rank = RANK_WRITER},
        {2, BRANCH_REMOTE, "bank_b", NULL, NULL, NULL, .rank = RANK_WRITER}};
    static const struct branch_ref staged[] = {
        {1, BRANCH_DIRECT, "bank_a", "pid=1 start=2", NULL, NULL, .rank = RANK_WRITER},
        {2, BRANCH_DIRECT, "bank_b", "pid=3 start=4", NULL, NULL, .rank = RANK_WRITER}};

    kit_apply(k, (struct record){.type = RECORD_DECIDE,
                                 .session = session,
                                 .sequence = sequence,
                                 .decide = {.verdict = (uint8_t)verdict,
                                            .origin = (uint8_t)origin,
                                            .reason = verdict == VERDICT_ABORT ? "no vote" : NULL,
                                            .n_branches = n_branches,
                                            .branches = verdict == VERDICT_STAGED ? staged : branches}});
}

static inline void kit_acknowledge(struct ledger_kit *k, uint64_t session, uint64_t from, uint64_t to)
{
    const struct range range = {from, to};

    kit_apply(k, (struct record){.type = RECORD_ACKNOWLEDGE, .session = session, .acknowledge = {1, &range}});
}

static inline void kit_heuristic(struct ledger_kit *k, uint64_t session, uint64_t sequence, uint16_t branch,
                                 enum heuristic kind)
{
    kit_apply(
        k, (struct record){.type = RECORD_HEURISTIC,
                           .session = session,
                           .sequence = sequence,
                           .heuristic = {branch, (uint8_t)kind, branch == 2 ? "bank_b" : "bank_a", "by hand"}});
}

static inline void kit_resource(struct ledger_kit *k, enum record_type type, const char *name, const char *kind)
{
    kit_apply(k, (struct record){.type = type, .resource = {.name = name, .kind = kind}});
}

/* Applies DECLARE_RESOURCE, or ALTER_RESOURCE if `kind` is NULL. */
static inline void kit_declare(struct ledger_kit *k, const char *name, const char *kind, const char *settings)
{
    kit_apply(k, (struct record){.type = kind != NULL ? RECORD_DECLARE_RESOURCE : RECORD_ALTER_RESOURCE,
                                 .resource = {name, kind, settings}});
}

static inline void kit_node(struct ledger_kit *k, enum record_type type, uint64_t id, const char *address)
{
    kit_apply(k, (struct record){.type = type, .node = {id, address}});
}

static inline struct ledger_counts kit_counts(const struct ledger_kit *k)
{
    struct ledger_counts counts;

    ledger_count(k->l, &counts);
    return counts;
}

/* Compares two ledgers by their snapshots. */
static inline void kit_assert_same(const struct ledger *a, const struct ledger *b)
{
    struct buf one, two;

    buf_init(&one);
    buf_init(&two);
    ledger_snapshot(a, &one);
    ledger_snapshot(b, &two);
    assert_false(one.failed || two.failed);
    assert_int_equal(one.len, two.len);
    assert_memory_equal(one.data, two.data, one.len);
    buf_release(&one);
    buf_release(&two);
}

/* Replaces the ledger by one that is loaded from its snapshot, as at a restart, and checks that the two are
 * equal. */
static inline void kit_reload(struct ledger_kit *k)
{
    struct ledger *fresh = ledger_new(GROUP);
    struct buf snapshot;

    buf_init(&snapshot);
    ledger_snapshot(k->l, &snapshot);
    assert_int_equal(ledger_restore(fresh, snapshot.data, snapshot.len, NULL), 0);
    kit_assert_same(k->l, fresh);
    ledger_free(k->l);
    k->l = fresh;
    buf_release(&snapshot);
}

#endif
