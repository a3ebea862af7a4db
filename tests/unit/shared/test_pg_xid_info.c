/*
 * test_pg_xid_info: formatting and parsing a PostgreSQL vote's evidence and a backend's identity, and reading
 * timeline histories. Needs no server.
 */
#include <stdio.h>
#include <string.h>

#include "libtx/postgresql/libpq/txn_state.h"
#include "libtx/shared/db/postgresql.h"
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"

static void same(const struct pg_xid_info *a, const struct pg_xid_info *b)
{
    assert_string_equal(a->xid, b->xid);
    assert_string_equal(a->system, b->system);
    assert_int_equal(a->timeline, b->timeline);
    assert_true(a->lsn == b->lsn);
}

/* Unknown fields are left out of the text. */
TEST(comes_back_as_it_was)
{
    static const struct {
        struct pg_xid_info evidence;
        const char *text;
    } cases[] = {
        {{.xid = "747"}, "xid=747"},
        {{.xid = "747", .system = "7710375513606715811", .timeline = 3},
         "xid=747 sys=7710375513606715811 tli=3"},
        {{.xid = "747", .system = "7710375513606715811", .timeline = 3, .lsn = 0x16B3748},
         "xid=747 sys=7710375513606715811 tli=3 lsn=0/16B3748"},
        {{.xid = "18446744073709551615",
          .system = "-9223372036854775808",
          .timeline = UINT32_MAX,
          .lsn = UINT64_MAX},
         "xid=18446744073709551615 sys=-9223372036854775808 tli=4294967295 lsn=FFFFFFFF/FFFFFFFF"},
    };
    char text[EVIDENCE_LIMIT + 1];
    struct pg_xid_info p;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        pg_xid_info_format(&cases[i].evidence, text);
        assert_string_equal(text, cases[i].text);
        assert_true(pg_xid_info_parse(text, &p));
        same(&p, &cases[i].evidence);
    }
}

/* An LSN means nothing without its timeline. */
TEST(leaves_out_what_is_no_use_alone)
{
    const struct pg_xid_info none = {.system = "1", .timeline = 1, .lsn = 1},
                             no_system = {.xid = "5", .timeline = 1},
                             no_timeline = {.xid = "5", .system = "1", .lsn = 1};
    char text[EVIDENCE_LIMIT + 1];

    pg_xid_info_format(&none, text);
    assert_string_equal(text, "");
    pg_xid_info_format(&no_system, text);
    assert_string_equal(text, "xid=5");
    pg_xid_info_format(&no_timeline, text);
    assert_string_equal(text, "xid=5");
}

TEST(refuses_other_texts)
{
    static const char *const texts[] = {
        "",
        "xid=",
        "xid=x",
        "xid=123456789012345678901",
        "statements=3",
        "xid=5 ",
        "xid=5 epoch=1.2",
        "xid=5 sys=1",
        "xid=5 sys=1 tli=0",
        "xid=5 sys=1 tli=1 ",
        "xid=5 sys=1 tli=1 lsn=",
        "xid=5 sys=1 tli=1 lsn=0/1 ",
        "xid=5 sys=1 tli=1 lsn=0/1 more",
        "xid=5 sys=1 tli=4294967297",
        "xid=5 sys=1 tli=01",
        "xid=5 sys=1 tli=1 lsn=0",
        "xid=5 sys=1 tli=1 lsn=//",
        "xid=5 sys=1 tli=1 lsn=0/0",
        "xid=5 sys=1 tli=1 lsn=0/01",
        "xid=5 tli=1 sys=1",
        " xid=5",
    };
    struct pg_xid_info p;

    assert_false(pg_xid_info_parse(NULL, &p));
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (pg_xid_info_parse(texts[i], &p))
            fail_msg("taken for a proof: \"%s\"", texts[i]);
    }
}

TEST(names_a_backend)
{
    static const struct {
        struct pg_backend backend;
        const char *text;
    } cases[] = {
        {{4711, 1763675418123456}, "pid=4711 start=1763675418123456"},
        {{1, 1}, "pid=1 start=1"},
        {{INT32_MAX, INT64_MAX}, "pid=2147483647 start=9223372036854775807"},
    };
    char text[PG_BACKEND_SIZE];
    struct pg_backend b;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        pg_backend_format(&cases[i].backend, text);
        assert_string_equal(text, cases[i].text);
        assert_true(pg_backend_parse(text, &b));
        assert_int_equal(b.pid, cases[i].backend.pid);
        assert_true(b.start == cases[i].backend.start);
    }
}

/* Parsing must be strict, because the agent terminates the backend that the text names. */
TEST(refuses_what_names_no_backend)
{
    static const char *const texts[] = {
        "",
        "pid=",
        "pid=5",
        "pid=5 start=",
        "pid=5 start=7 ",
        "pid=5 start=7 more",
        " pid=5 start=7",
        "pid= 5 start=7",
        "pid=5  start=7",
        "pid=05 start=7",
        "pid=+5 start=7",
        "pid=-5 start=7",
        "pid=0 start=7",
        "pid=5 start=0",
        "pid=5 start=-7",
        "pid=2147483648 start=7",
        "pid=4294967301 start=7",
        "pid=5 start=9223372036854775808",
        "pid=5 start=1763675418.123456",
        "pid=5 start=7; DROP TABLE t",
        "start=7 pid=5",
        "xid=5",
        "pid=2147483647 start=92233720368547758070000000000000000",
    };
    struct pg_backend b;

    assert_false(pg_backend_parse(NULL, &b));
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (pg_backend_parse(texts[i], &b))
            fail_msg("taken for a backend: \"%s\"", texts[i]);
    }
}

TEST(reads_places_and_timelines)
{
    assert_true(pg_lsn_parse("0/16B3748") == 0x16B3748);
    assert_true(pg_lsn_parse("1A/0") == 0x1A00000000);
    assert_true(pg_lsn_parse("FFFFFFFF/FFFFFFFF") == UINT64_MAX);
    assert_true(pg_lsn_parse(NULL) == 0 && pg_lsn_parse("") == 0 && pg_lsn_parse("16B3748") == 0 &&
                pg_lsn_parse("0/1 ") == 0 && pg_lsn_parse("0/1FFFFFFFF") == 0);
    assert_true(pg_lsn_parse("-1/0") == 0 && pg_lsn_parse(" 1/0") == 0 && pg_lsn_parse("0x1/0") == 0);
    assert_int_equal(pg_timeline_parse("0000000A000000010000007F"), 10);
    assert_int_equal(pg_timeline_parse(NULL), 0);
    assert_int_equal(pg_timeline_parse(""), 0);
    assert_int_equal(pg_timeline_parse("0000000A"), 0);
    assert_int_equal(pg_timeline_parse("0000000A000000010000007F.partial"), 0);
}

static const char history[] = "1\t0/3000148\tno recovery target specified\n"
                              "\n"
                              "# a comment is no timeline: 3 0/1\n"
                              "2\t1/A0\tbefore 2026-01-01 00:00:00+00\n";

TEST(finds_the_fork)
{
    uint64_t fork = 0;

    assert_true(rm_pg_history_fork(history, 1, &fork));
    assert_true(fork == 0x3000148);
    assert_true(rm_pg_history_fork(history, 2, &fork));
    assert_true(fork == 0x1000000A0);
    assert_false(rm_pg_history_fork(history, 3, &fork));
    assert_false(rm_pg_history_fork("", 1, &fork));
    assert_false(rm_pg_history_fork("\n\n", 1, &fork));
}

static const char *lineage(const char *system, uint32_t timeline, bool *ask, char text[TEXT_LIMIT + 1])
{
    const struct pg_xid_info vote = {.xid = "5", .system = "77", .timeline = 2, .lsn = 1};
    struct pg_conn c = {.timeline = timeline};

    snprintf(c.system, sizeof c.system, "%s", system);
    return rm_pg_timeline_check(&c, &vote, ask, text);
}

TEST(knows_the_same_server_from_another)
{
    const struct pg_xid_info old = {.xid = "5"};
    const struct pg_conn c = {.system = "77", .timeline = 9};
    char text[TEXT_LIMIT + 1];
    bool ask;

    assert_null(lineage("77", 2, &ask, text));
    assert_false(ask);
    assert_null(lineage("77", 3, &ask, text));
    assert_true(ask);
    assert_null(lineage("77", 1, &ask, text));
    assert_true(ask);
    assert_non_null(lineage("78", 2, &ask, text));
    assert_false(ask);
    assert_non_null(strstr(text, "77 at the vote, 78 now"));
    assert_null(rm_pg_timeline_check(&c, &old, &ask, text)); /* evidence that names no server */
    assert_false(ask);
}

TEST(one_phase_proof_holds_an_incarnation)
{
    static const char incarnation[] = "1763675418.123456/FFFFFFFF";
    char text[EVIDENCE_LIMIT + 1], xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE];

    rm_pg_evidence_format_one_phase("18446744073709551615", incarnation, PG_LEVEL_APPLY, text);
    assert_int_equal(rm_pg_evidence_level_one_phase(text), PG_LEVEL_APPLY);
    assert_true(rm_pg_evidence_parse_one_phase(text, xid, epoch));
    assert_string_equal(xid, "18446744073709551615");
    assert_string_equal(epoch, incarnation);
    assert_true(rm_pg_evidence_parse_one_phase("xid=5 epoch=1763675418.123456", xid, epoch));
    assert_string_equal(epoch, "1763675418.123456");
    assert_true(rm_pg_evidence_parse_one_phase("xid=5", xid, epoch));
    assert_string_equal(epoch, "");
    assert_false(rm_pg_evidence_parse_one_phase("xid=5 epoch=x", xid, epoch));
}

TEST(knows_a_server_for_a_while)
{
    static const char backend[] = "pid=7 start=1763675418123456";
    struct pg_system s = {.until_ms = 0};

    pg_system_learn(&s, &(struct pg_system_answer){"77", backend, "5", "bank", 3}, 7, 1000);
    pg_system_age(&s, 1000 + PG_SYSTEM_MS - 1);
    assert_string_equal(s.system, "77");
    assert_string_equal(s.backend, backend);
    assert_string_equal(s.identity, "77/5 bank");
    assert_int_equal(s.timeline, 3);
    pg_system_age(&s, 1000 + PG_SYSTEM_MS);
    assert_string_equal(s.system, "");
    assert_string_equal(s.backend, "");
    assert_int_equal(s.timeline, 0);
}

/* Behind a pooler, the next transaction may run in another backend. */
TEST(trusts_no_backend_of_another_pid)
{
    static const char *const texts[] = {"", "pid=8 start=1763675418123456", "pid=7", "pid=07 start=5"};
    struct pg_system s = {.backend = "of before", .timeline = 2};

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        pg_system_learn(&s, &(struct pg_system_answer){"77", texts[i], "5", "bank", 3}, 7, 1000);
        assert_string_equal(s.system, "77");
        assert_string_equal(s.backend, "");
        assert_int_equal(s.timeline, 0); /* the pooler may switch to a server on another timeline */
    }
}

TEST(trusts_a_commit_only_in_its_incarnation)
{
    static const struct {
        const char *sqlstate, *status, *then, *now;
        enum pg_xact read, outcome;
    } rows[] = {
        {NULL, "committed", "1", "1", PG_XACT_COMMITTED, PG_XACT_COMMITTED},
        {NULL, "committed", "1", "2", PG_XACT_COMMITTED, PG_XACT_AMBIGUOUS},
        {NULL, "committed", "", "", PG_XACT_COMMITTED, PG_XACT_AMBIGUOUS},
        {"", "aborted", "1", "2", PG_XACT_ABORTED, PG_XACT_ABORTED},
        {"", "in progress", "1", "1", PG_XACT_OPEN, PG_XACT_OPEN},
        {"", "", "1", "1", PG_XACT_FORGOTTEN, PG_XACT_FORGOTTEN},
        {"22023", NULL, "1", "", PG_XACT_UNISSUED, PG_XACT_ABORTED},
        {"57014", NULL, "1", "", PG_XACT_ERROR, PG_XACT_ERROR},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        assert_int_equal(pg_xact_read(rows[i].sqlstate, rows[i].status), rows[i].read);
        assert_int_equal(pg_xact_one_phase_outcome(rows[i].read, rows[i].then, rows[i].now), rows[i].outcome);
    }
}
