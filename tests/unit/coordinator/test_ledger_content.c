/* Tests every field of every table in the ledger by comparing a text dump: after the records that set the
 * fields, and again after a snapshot. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { TEXT = 8192 };

static void add(char text[TEXT], const char *format, ...) __attribute__((format(printf, 2, 3)));
static void add(char text[TEXT], const char *format, ...)
{
    size_t used = strlen(text);
    va_list args;

    va_start(args, format);
    assert_in_range(vsnprintf(text + used, TEXT - used, format, args), 1, TEXT - used - 1);
    va_end(args);
}

static const char *or_dash(const char *s)
{
    return s == NULL ? "-" : s;
}

static bool add_session(void *text, const struct session *s)
{
    add(text,
        "session %" PRIu64 " nonce=%" PRIu64 " state=%d timeouts=%u,%u opened=%" PRIu64 " ended=%" PRIu64
        " over=%d name=%s owner=%u decisions=%zu acknowledged=",
        s->id, s->nonce, (int)s->state, s->session_timeout_ms, s->transaction_timeout_ms, s->opened_ms,
        s->ended_ms, s->retention_over, s->name, s->owner[0], s->n_decisions);
    for (size_t i = 0; i < s->acknowledged->n; i++)
        add(text, "%" PRIu64 "-%" PRIu64 ",", s->acknowledged->items[i].from, s->acknowledged->items[i].to);
    add(text, "\n");
    return true;
}

static bool add_decision(void *text, const struct decision *d)
{
    add(text,
        "decision %" PRIx64 ".%" PRIu64 ".%" PRIu64
        " verdict=%d origin=%d agents=%d ended=%d acknowledged=%d at=%" PRIu64 " index=%" PRIu64
        " reason=%s worst=%d\n",
        d->id.group, d->id.session, d->id.sequence, (int)d->verdict, (int)d->origin, d->agents_finish, d->ended,
        d->acknowledged, d->at_ms, d->index, or_dash(d->reason), (int)d->heuristic);
    for (const struct decision_branch *b = d->branches; b < d->branches + d->n_branches; b++)
        add(text, "  branch %u kind=%d heuristic=%d resource=%s proof=%s text=%s\n", b->number, b->kind,
            b->heuristic, b->resource, or_dash(b->evidence), or_dash(b->heuristic_text));
    return true;
}

static bool add_resource(void *text, const struct ledger_resource *r)
{
    add(text, "resource %s kind=%s settings=%s declared=%d added=%" PRIu64 " altered=%" PRIu64 "\n", r->name,
        r->kind, r->settings, r->declared, r->added_ms, r->altered_ms);
    return true;
}

static bool add_node(void *text, const struct ledger_node *n)
{
    add(text, "node %" PRIu64 " %s\n", n->id, n->address);
    return true;
}

static bool add_key(void *text, const struct ledger_key *k)
{
    add(text, "key %u name=%s grant=%s roles=%u revoked=%d added=%" PRIu64 " revoked=%" PRIu64 "\n", k->key[0],
        k->name, k->grant, k->roles, k->revoked, k->added_ms, k->revoked_ms);
    return true;
}

static void assert_content(const struct ledger_kit *k, const char *expected)
{
    struct ledger_counts c = kit_counts(k);
    char text[TEXT] = "";

    ledger_each_session(k->l, add_session, text);
    ledger_each_decision(k->l, add_decision, text);
    ledger_each_resource(k->l, add_resource, text);
    ledger_each_node(k->l, add_node, text);
    ledger_each_key(k->l, add_key, text);
    add(text,
        "sessions=%zu open=%zu decisions=%zu resources=%zu heuristic=%zu keys=%zu next=%" PRIu64
        " version=%" PRIu64 "\n",
        c.sessions, c.open_sessions, c.decisions, c.resources, c.heuristic, c.keys, c.next_session,
        ledger_keys_version(k->l));
    assert_string_equal(text, expected);
}

/* Record n has the timestamp 1000 + n. */
static const char all_fields[] =
    "session 1 nonce=71 state=0 timeouts=30000,60000 opened=1004 ended=0 over=0 name=application "
    "owner=5 decisions=3 acknowledged=1-2,4-6,\n"
    "session 2 nonce=72 state=2 timeouts=30000,60000 opened=1005 ended=1022 over=0 "
    "name=application owner=0 decisions=1 acknowledged=\n"
    "session 3 nonce=73 state=1 timeouts=30000,60000 opened=1006 ended=1023 over=0 "
    "name=application owner=0 decisions=1 acknowledged=\n"
    "session 4 nonce=74 state=2 timeouts=30000,60000 opened=1007 ended=1024 over=1 "
    "name=application owner=0 decisions=1 acknowledged=\n"
    "decision 6001.1.4 verdict=2 origin=1 agents=0 ended=0 acknowledged=1 at=1013 index=13 "
    "reason=no vote worst=0\n"
    "  branch 1 kind=0 heuristic=0 resource=bank_a proof=proof text=-\n"
    "decision 6001.2.1 verdict=3 origin=0 agents=0 ended=0 acknowledged=0 at=1014 index=14 "
    "reason=- worst=0\n"
    "  branch 1 kind=0 heuristic=0 resource=bank_a proof=pid=1 start=2 text=-\n"
    "  branch 2 kind=0 heuristic=0 resource=bank_b proof=pid=3 start=4 text=-\n"
    "decision 6001.3.1 verdict=1 origin=0 agents=0 ended=0 acknowledged=0 at=1015 index=15 "
    "reason=- worst=0\n"
    "  branch 1 kind=0 heuristic=0 resource=bank_a proof=proof text=-\n"
    "  branch 2 kind=1 heuristic=0 resource=bank_b proof=- text=-\n"
    "decision 6001.4.1 verdict=1 origin=0 agents=0 ended=0 acknowledged=0 at=1016 index=16 "
    "reason=- worst=0\n"
    "  branch 1 kind=0 heuristic=0 resource=bank_a proof=proof text=-\n"
    "  branch 2 kind=1 heuristic=0 resource=bank_b proof=- text=-\n"
    "decision 6001.1.3 verdict=1 origin=0 agents=0 ended=1 acknowledged=0 at=1012 index=12 "
    "reason=- worst=2\n"
    "  branch 1 kind=0 heuristic=0 resource=bank_a proof=proof text=-\n"
    "  branch 2 kind=1 heuristic=2 resource=bank_b proof=- text=by hand\n"
    "decision 6001.1.8 verdict=2 origin=2 agents=0 ended=1 acknowledged=0 at=1021 index=21 "
    "reason=no decision stood when a heuristic outcome was reported worst=1\n"
    "  branch 1 kind=0 heuristic=1 resource=bank_a proof=- text=by hand\n"
    "resource bank_a kind=postgresql settings=host=b declared=1 added=1008 altered=1010\n"
    "resource bank_b kind=mariadb settings= declared=0 added=1009 altered=0\n"
    "node 1 tcp://10.0.0.1:7401\n"
    "key 5 name=shop grant= roles=1 revoked=0 added=1001 revoked=0\n"
    "key 6 name=agent grant=bank_a roles=2 revoked=1 added=1002 revoked=1026\n"
    "key 7 name=stranger grant= roles=0 revoked=1 added=0 revoked=1003\n"
    "sessions=4 open=1 decisions=6 resources=2 heuristic=2 keys=3 next=5 version=26\n";

static void register_parties(struct ledger_kit *k)
{
    kit_key(k, 5, "shop", ROLE_CLIENT, "");
    kit_key(k, 6, "agent", ROLE_AGENT, "bank_a");
    kit_key(k, 7, "stranger", 0, NULL); /* revoked before it was ever added */
    kit_open_as(k, 71, 5);
    kit_open(k, 72);
    kit_open(k, 73);
    kit_open(k, 74);
    kit_declare(k, "bank_a", "postgresql", "host=a");
    kit_resource(k, RECORD_ADD_RESOURCE, "bank_b", "mariadb");
    kit_declare(k, "bank_a", NULL, "host=b");
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://10.0.0.1:7401");
}

static void decide_and_end(struct ledger_kit *k)
{
    kit_decide(k, 1, 3, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_decide(k, 1, 4, VERDICT_ABORT, ORIGIN_COORDINATOR, 1);
    kit_decide(k, 2, 1, VERDICT_STAGED, ORIGIN_CLIENT, 2);
    kit_decide(k, 3, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_decide(k, 4, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_acknowledge(k, 1, 4, 6);
    kit_acknowledge(k, 1, 1, 2);
    kit_heuristic(k, 1, 3, 2, HEURISTIC_ROLLBACK);
    kit_do(k, RECORD_END, 1, 3);
    kit_heuristic(k, 1, 8, 1, HEURISTIC_COMMIT); /* the transaction was presumed aborted */
    kit_do(k, RECORD_EXPIRE_SESSION, 2, 0);
    kit_do(k, RECORD_CLOSE_SESSION, 3, 0);
    kit_do(k, RECORD_EXPIRE_SESSION, 4, 0);
    kit_do(k, RECORD_DROP_SESSION, 4, 0);
    kit_key(k, 6, "agent", 0, NULL);
}

TEST(test_all_fields)
{
    struct ledger_kit k;

    kit_init(&k);
    register_parties(&k);
    decide_and_end(&k);
    assert_content(&k, all_fields);
    kit_reload(&k);
    assert_content(&k, all_fields);
    kit_release(&k);
}
