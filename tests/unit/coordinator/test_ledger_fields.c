/* Tests of the ledger's snapshot format: invalid values for each field. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

/* These structs follow the format that ledger_snapshot.c describes. */
struct session_bytes {
    uint64_t id, nonce;
    uint8_t state, over, gone;
    uint64_t n, from1, to1, from2, to2;
    uint8_t owner;
};

static void put_key_bytes(struct buf *b, uint8_t number)
{
    const uint8_t key[KEY_SIZE] = {number};

    buf_put_bytes(b, key, KEY_SIZE);
}

static void put_session(struct buf *b, const struct session_bytes *s)
{
    buf_put_u64(b, s->id);
    buf_put_u64(b, s->nonce);
    buf_put_u8(b, s->state);
    buf_put_u8(b, s->over);
    buf_put_u8(b, s->gone);
    buf_put_u32(b, 1);
    buf_put_u32(b, 1);
    buf_put_u64(b, 1);
    buf_put_u64(b, 1);
    buf_put_str(b, "a");
    put_key_bytes(b, s->owner);
    buf_put_u64(b, s->n);
    if (s->n > 0) {
        buf_put_u64(b, s->from1);
        buf_put_u64(b, s->to1);
    }
    if (s->n > 1) {
        buf_put_u64(b, s->from2);
        buf_put_u64(b, s->to2);
    }
}

struct decision_bytes {
    uint64_t session, sequence;
    uint8_t verdict, origin, agents_finish, ended, presumed, n_branches, branch_kind, heuristic;
    const char *resource, *text;
};

static void put_decision(struct buf *b, const struct decision_bytes *d)
{
    buf_put_u64(b, d->session);
    buf_put_u64(b, d->sequence);
    buf_put_u8(b, d->verdict);
    buf_put_u8(b, d->origin);
    buf_put_u8(b, d->agents_finish);
    buf_put_u8(b, d->ended);
    buf_put_u8(b, d->presumed);
    buf_put_u64(b, 1);
    buf_put_u64(b, 1);
    buf_put_str(b, NULL);
    buf_put_u8(b, d->n_branches);
    for (int i = 0; i < d->n_branches; i++) {
        buf_put_u16(b, 1);
        buf_put_u8(b, d->branch_kind);
        buf_put_u8(b, d->heuristic);
        buf_put_str(b, d->resource);
        buf_put_str(b, NULL);
        buf_put_str(b, d->text);
    }
}

struct key_bytes {
    uint8_t key, roles, revoked;
    const char *name, *grant;
};

static void put_key(struct buf *b, const struct key_bytes *k)
{
    put_key_bytes(b, k->key);
    buf_put_str(b, k->name);
    buf_put_str(b, k->grant);
    buf_put_u8(b, k->roles);
    buf_put_u8(b, k->revoked);
    buf_put_u64(b, 1);
    buf_put_u64(b, 1);
}

static void put_resource(struct buf *b, uint8_t flag)
{
    buf_put_str(b, "bank_a");
    buf_put_str(b, "postgresql");
    buf_put_u64(b, 1);
    buf_put_str(b, "host=a");
    buf_put_u8(b, flag);
    buf_put_u64(b, 0);
}

/* Describes a snapshot to build. Each array has at most two elements, and ends early at a session with nonce 0,
 * a decision with session 0, or a key without a name. The same resource is written `resources` times, with
 * `flag` as its `declared` byte. */
struct made {
    const struct session_bytes *sessions;
    const struct decision_bytes *decisions;
    const struct key_bytes *keys;
    uint64_t resources, keys_version;
    uint8_t version, flag;
};

static void put_keys(struct buf *b, const struct made *m)
{
    uint64_t n = 0;

    while (m->keys != NULL && n < 2 && m->keys[n].name != NULL)
        n++;
    buf_put_u64(b, m->keys_version);
    buf_put_u64(b, n);
    for (uint64_t i = 0; i < n; i++)
        put_key(b, &m->keys[i]);
}

static int restore_version(const struct made *m)
{
    uint64_t sessions = 0, decisions = 0;
    struct ledger_kit k;
    struct buf b;
    int rc;

    kit_init(&k);
    buf_init(&b);
    ledger_snapshot(k.l, &b);
    b.len = 4;
    buf_put_u32(&b, m->version);
    buf_put_u64(&b, GROUP);
    buf_put_u64(&b, 3); /* next session */
    while (m->sessions != NULL && sessions < 2 && m->sessions[sessions].nonce != 0)
        sessions++;
    buf_put_u64(&b, sessions);
    for (uint64_t i = 0; i < sessions; i++)
        put_session(&b, &m->sessions[i]);
    while (m->decisions != NULL && decisions < 2 && m->decisions[decisions].session != 0)
        decisions++;
    buf_put_u64(&b, decisions);
    for (uint64_t i = 0; i < decisions; i++)
        put_decision(&b, &m->decisions[i]);
    buf_put_u64(&b, m->resources);
    for (uint64_t i = 0; i < m->resources; i++)
        put_resource(&b, m->flag);
    buf_put_u64(&b, 0); /* nodes */
    buf_put_u64(&b, 0); /* lost */
    put_keys(&b, m);
    rc = ledger_restore(k.l, b.data, b.len, NULL);
    buf_release(&b);
    kit_release(&k);
    return rc;
}

static int restore_made(const struct session_bytes *s, const struct decision_bytes *d, uint64_t resources)
{
    return restore_version(&(struct made){
        .sessions = s, .decisions = d, .resources = resources, .keys_version = 1, .version = 4, .flag = 1});
}

TEST(test_resources_and_versions_refused)
{
    static const struct session_bytes open[] = {{1, 7, SESSION_OPEN, 0, 0, 0, 0, 0, 0, 0, 0}, {0}};
    struct made m = {.sessions = open, .version = 4, .resources = 1, .keys_version = 1};

    assert_int_equal(restore_version(&m), 0);
    m.resources = 2; /* a duplicate resource */
    assert_int_equal(restore_version(&m), TX_ECORRUPT);
    m = (struct made){.sessions = open, .version = 4, .resources = 1, .flag = 1, .keys_version = 1};
    assert_int_equal(restore_version(&m), 0);
    m.flag = 2; /* no such flag */
    assert_int_equal(restore_version(&m), TX_ECORRUPT);
    m = (struct made){.sessions = open, .version = 3, .resources = 1, .flag = 1, .keys_version = 1};
    assert_int_equal(restore_version(&m), TX_ECORRUPT);
    m.version = 5;
    assert_int_equal(restore_version(&m), TX_EPROTO);
}

TEST(test_keys_refused)
{
    static const struct key_bytes good[] = {{1, ROLE_CLIENT, 0, "shop", ""}, {2, 0, 1, "gone", ""}};
    static const struct key_bytes bad[][2] = {
        {{0, ROLE_CLIENT, 0, "shop", ""}},                                  /* all-zero key */
        {{1, ROLE_CLIENT, 0, "", ""}},                                      /* no name */
        {{1, ROLE_CLIENT, 0, "shop", NULL}},                                /* no grant */
        {{1, 0, 0, "shop", ""}},                                            /* no role */
        {{1, ROLES_ALL + 1, 0, "shop", ""}},                                /* no such role */
        {{1, ROLE_CLIENT, 2, "shop", ""}},                                  /* no such flag */
        {{1, ROLE_CLIENT, 0, "shop", ""}, {1, ROLE_AGENT, 0, "bank", "*"}}, /* duplicate key */
        {{9, ROLE_CLIENT, 1, "shop", ""}},                                  /* revoked, but session open */
    };
    static const struct session_bytes open[] = {{1, 7, SESSION_OPEN, 0, 0, 0, 0, 0, 0, 0, 9}, {0}};
    struct made m = {.sessions = open, .keys = good, .version = 4, .keys_version = 1};

    assert_int_equal(restore_version(&m), 0);
    m.keys_version = 0;
    assert_int_equal(restore_version(&m), TX_ECORRUPT);
    m.keys_version = 1;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        m.keys = bad[i];
        assert_int_equal(restore_version(&m), TX_ECORRUPT);
    }
}

TEST(test_sessions_refused)
{
    static const struct session_bytes good[] = {
        {1, 7, SESSION_OPEN, 0, 0, 2, 1, 2, 4, 4, 0},
        {2, 7, SESSION_EXPIRED, 0, 0, 1, 1, UINT64_MAX, 0, 0, 0},
    };
    static const struct session_bytes bad[][2] = {
        {{0, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0}},          /* id 0 is never assigned */
        {{3, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0}},          /* id not assigned yet */
        {{1, 7, 3, 0, 0, 0, 0, 0, 0, 0, 0}},          /* no such state */
        {{1, 7, 0, 1, 0, 0, 0, 0, 0, 0, 0}},          /* open, but past retention */
        {{1, 7, 0, 2, 0, 0, 0, 0, 0, 0, 0}},          /* no such flag */
        {{1, 7, 0, 0, 1, 0, 0, 0, 0, 0, 0}},          /* open, but gone */
        {{1, 7, 2, 0, 1, 0, 0, 0, 0, 0, 0}},          /* expired, but gone */
        {{1, 7, 1, 0, 0, 0, 0, 0, 0, 0, 0}},          /* closed and empty: would have been dropped */
        {{1, 7, 2, 1, 0, 0, 0, 0, 0, 0, 0}},          /* past retention and empty: would have been dropped */
        {{1, 7, 0, 0, 0, 1, 2, 1, 0, 0, 0}},          /* reversed range */
        {{1, 7, 0, 0, 0, 2, 1, 2, 3, 4, 0}},          /* ranges touch */
        {{1, 7, 0, 0, 0, 2, 5, 6, 1, 2, 0}},          /* ranges not sorted */
        {{1, 7, 0, 0, 0, 2, 1, UINT64_MAX, 0, 0, 0}}, /* a range after UINT64_MAX */
        {{1, 7, 0, 0, 0, UINT64_MAX, 1, 1, 0, 0, 0}}, /* wrong number of ranges */
        {{1, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0}, {1, 8, 2, 0, 0, 0, 0, 0, 0, 0, 0}}, /* duplicate id */
        {{1, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0}, {2, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0}}, /* duplicate nonce */
    };
    static const struct decision_bytes none[2];

    assert_int_equal(restore_made(good, none, 1), 0);
    assert_int_equal(restore_made(good, none, 2), TX_ECORRUPT);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_int_equal(restore_made(bad[i], none, 0), TX_ECORRUPT);
}

TEST(test_decisions_refused)
{
    static const struct session_bytes sessions[] = {
        {1, 7, SESSION_OPEN, 0, 0, 1, 9, 9, 0, 0, 0},
        {2, 8, SESSION_EXPIRED, 0, 0, 0, 0, 0, 0, 0, 0},
    };
    static const struct decision_bytes good[] = {
        {1, 1, VERDICT_COMMIT, 0, 0, 1, 0, 2, 0, 0, "a", NULL},
        {2, 1, VERDICT_ABORT, 3, 1, 1, 1, 1, 1, 3, "a", "b"},
    };
    static const struct decision_bytes staged[] = {{1, 9, VERDICT_STAGED, 0, 1, 0, 0, 2, 0, 0, "a", NULL},
                                                   {2, 1, VERDICT_STAGED, 0, 0, 0, 0, 1, 0, 0, "a", NULL}};
    static const struct decision_bytes bad[][2] = {
        {{3, 1, 1, 0, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* no such session */
        {{1, 1, 0, 0, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* no verdict */
        {{1, 1, 4, 0, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* no such verdict */
        {{1, 1, 1, 5, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* no such origin */
        {{1, 1, 3, 4, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* staged, but not by its client */
        {{1, 1, 3, 0, 0, 1, 0, 1, 0, 0, "a", NULL}}, /* staged, but ended */
        {{1, 1, 3, 0, 0, 0, 1, 1, 0, 0, "a", NULL}}, /* staged, but presumed */
        {{1, 1, 3, 0, 0, 0, 0, 0, 0, 0, "a", NULL}}, /* staged without a branch */
        {{1, 1, 3, 0, 0, 0, 0, 1, 1, 0, "a", NULL}}, /* staged with a remote branch */
        {{1, 1, 3, 0, 0, 0, 0, 1, 0, 1, "a", NULL}}, /* staged, but heuristic */
        {{1, 1, 1, 0, 2, 0, 0, 1, 0, 0, "a", NULL}}, /* no such flags */
        {{1, 1, 1, 0, 0, 2, 0, 1, 0, 0, "a", NULL}},
        {{1, 1, 2, 0, 0, 1, 2, 1, 0, 0, "a", NULL}},
        {{1, 1, 1, 0, 0, 1, 1, 1, 0, 1, "a", NULL}},  /* presumed to be committed */
        {{1, 1, 2, 0, 0, 0, 1, 1, 0, 1, "a", NULL}},  /* presumed, but not ended */
        {{1, 1, 1, 0, 0, 0, 0, 65, 0, 0, "a", NULL}}, /* too many branches */
        {{1, 1, 1, 0, 0, 0, 0, 1, 2, 0, "a", NULL}},  /* no such kind */
        {{1, 1, 1, 0, 0, 0, 0, 1, 0, 4, "a", NULL}},  /* no such heuristic outcome */
        {{1, 1, 1, 0, 0, 0, 0, 1, 0, 0, NULL, NULL}}, /* no resource */
        {{1, 1, 1, 0, 0, 0, 0, 1, 0, 0, "a", "b"}},   /* a heuristic text without an outcome */
        {{1, 9, 1, 0, 0, 1, 0, 1, 0, 0, "a", NULL}},  /* ended and acknowledged: would have been dropped */
        {{2, 1, 2, 0, 0, 1, 0, 1, 0, 0, "a", NULL}}, /* ended abort, session expired: would have been dropped */
        {{1, 1, 1, 0, 0, 0, 0, 1, 0, 0, "a", NULL}, {1, 1, 1, 0, 0, 0, 0, 1, 0, 0, "a", NULL}}, /* duplicate */
    };

    assert_int_equal(restore_made(sessions, good, 0), 0);
    assert_int_equal(restore_made(sessions, staged, 0), 0); /* valid even if acknowledged or expired */
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert_int_equal(restore_made(sessions, bad[i], 0), TX_ECORRUPT);
}
