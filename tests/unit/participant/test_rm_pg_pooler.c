/*
 * Tests of how the agent detects whether a pooler shares sessions between clients. The test plays the pooler.
 */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

#define SHARES "assigns sessions per transaction"
#define UNKNOWN "cannot be determined: "

struct played_pooler {
    const char *session; /* answer to the query for the session; NULL: each connection has its own */
    const char *ending;  /* the answer to the statement that ends a session */
    const char *next;    /* answer to the next statement after that; NULL: the pooler hangs up */
    unsigned tries;      /* how often the agent must probe the pooler */
    const char *error;   /* a part of the reason why the resource is down; "": it is up */
};

static struct rm_kit k;
static struct played_pooler pooler;
static unsigned ended; /* sessions that the agent has terminated */

/* A session's pid is the number of its connection plus 100. The agent's second connection ends the first's. */
static const char *play(unsigned connection, const char *sql)
{
    const char *set_up = kit_begin_pg(connection + 100, sql);
    static char text[128];

    if (set_up != NULL)
        return set_up;
    if (kit_statement_is(sql, "terminate session")) {
        snprintf(text, sizeof text, "(%u)", connection + 99);
        ended += strstr(sql, text) != NULL && strstr(sql, "'noon'") != NULL;
        if (pooler.next == NULL)
            db_mock_hang_up_one(k.server, connection - 1);
        return pooler.ending;
    }
    snprintf(text, sizeof text, "(%u|noon)", connection + 100);
    if (kit_statement_is(sql, "session"))
        return pooler.session != NULL ? pooler.session : text;
    return kit_statement_is(sql, "query") ? pooler.next : NULL;
}

static void begin(const struct played_pooler *p)
{
    static struct kit_kind kind;

    kind = kit_pg;
    kind.begin = play;
    pooler = *p;
    ended = 0;
    kit_begin(&k, &kind, 4, NULL);
}

static const struct played_pooler poolers[] = {
    {NULL, "(t)", NULL, 1, ""},
    {"(7|noon)", "(t)", NULL, 1, SHARES},
    {NULL, "()", NULL, 1, SHARES}, /* somebody else is using the session */
    {NULL, "!42501", NULL, 3, UNKNOWN "42501"},
    {"!42883", "(t)", NULL, 3, UNKNOWN "42883"},
    {"lost", "(t)", NULL, 3, UNKNOWN "server closed the connection"},
    {NULL, "(t)", "(1)", 1, SHARES},
    {NULL, "(t)", "lost", 3, ""}, /* the pooler notices late that the session has ended */
};

TEST(test_the_mode_can_change)
{
    begin(&poolers[0]);
    kit_pass(&k, 9999);
    assert_int_equal(db_mock_connections(k.server), 3);
    kit_pass(&k, 1);
    assert_int_equal(db_mock_connections(k.server), 5);
    assert_int_equal(ended, 1);
    pooler.session = "!57014"; /* the last verdict still holds */
    kit_pass(&k, 10000);
    assert_true(db_mock_is_open(k.server, 1));
    pooler.session = "(7|noon)";
    kit_pass(&k, 10000);
    assert_int_equal(db_mock_open(k.server), 0);
    kit_assert_has(k.error, SHARES);
    kit_end(&k);
}

TEST(test_a_verdict_lasts_as_long_as_some_connection)
{
    begin(&poolers[0]);
    kit_script(&k, "silent", "=COMMIT PREPARED", NO_STANDBY);
    for (int i = 0; i < 2; i++) {
        kit_ask(&k, &(struct kit_question){.asked = COMMIT});
        kit_settle(&k);
    }
    kit_assert_has(k.log, "DONE");
    assert_int_equal(db_mock_connections(k.server), 4);
    db_mock_hang_up(k.server);
    kit_settle(&k);
    assert_int_equal(ended, 2);
    kit_end(&k);
}

TEST(test_the_operators_trial_names_the_pooler)
{
    for (int i = 0; i < 2; i++) {
        begin(&poolers[i]);
        kit_script(&k, "(agent|on|t|NULL|NULL|9|0|t|f|bank|t|104|f)");
        kit_try(&k);
        kit_assert_has(k.log, i == 0 ? "ok pooler: a pooler is between agent and server, and keeps"
                                     : "needs its own; name the");
        assert_int_equal(strstr(k.log, "role: ") != NULL, i == 0);
        kit_end(&k);
    }
}

TEST(test_verdicts)
{
    for (size_t i = 0; i < sizeof poolers / sizeof *poolers; i++) {
        begin(&poolers[i]);
        kit_assert_has(k.error, pooler.error);
        assert_int_equal(k.up, *pooler.error == '\0');
        assert_int_equal(db_mock_connections(k.server), 1 + 2 * pooler.tries);
        assert_int_equal(db_mock_open(k.server), k.up);
        assert_int_equal(ended, pooler.session == NULL ? pooler.tries : 0);
        kit_end(&k);
    }
}
