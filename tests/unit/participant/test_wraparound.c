/* Tests each comparison of xids, LSNs and Redis's offsets where their lower 32 bits wrap around. */
#include <inttypes.h>

#include "participant/postgresql/marker.h"
#include "participant/redis/sentinel.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

#define HALF (UINT64_C(1) << 31)
#define EPOCH (UINT64_C(1) << 32)

/* Each test runs with each pair, as xids and as positions in a log. */
static const struct order {
    const char *name;
    uint64_t earlier, later;
} pairs[] = {
    {"small", 1000, 1008},
    {"across_the_sign_bit", HALF - 8, HALF + 8},
    {"across_the_wraparound", EPOCH - 8, EPOCH + 8},
    {"across_a_later_wraparound", 10 * EPOCH - 8, 10 * EPOCH + 8},
    {"across_a_longer_text", 16 * EPOCH - 8, 16 * EPOCH + 8},
    {"as_far_apart_as_possible", EPOCH - 8, EPOCH - 8 + HALF - 1},
};

/* The mock server is on timeline 3, and the votes are from its parent unless a test says otherwise. */
enum { PARENT = 2, PRESENT = 3 };

/* Returns a text that lasts for the next 15 calls. */
static __attribute__((format(printf, 1, 2))) const char *text_of(const char *format, ...)
{
    static char texts[16][256];
    static unsigned n;
    char *text = texts[n++ % 16];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof *texts, format, args);
    va_end(args);
    return text;
}

static const char *lsn_text(uint64_t lsn)
{
    return text_of("%" PRIX64 "/%" PRIX64, lsn / EPOCH, lsn % EPOCH);
}

static const char *vote_text(uint64_t xid, unsigned timeline, uint64_t lsn)
{
    return text_of("xid=%" PRIu64 " sys=71 tli=%u lsn=%s", xid, timeline, lsn_text(lsn));
}

static struct pg_xid_info vote_of(uint64_t xid)
{
    struct pg_xid_info vote;

    assert_true(pg_xid_info_parse(vote_text(xid, PARENT, 8), &vote));
    return vote;
}

/* The server's answer if it has a marker with this xid. */
static const char *markers_row(unsigned timeline, uint64_t xid)
{
    return text_of("(%" PRIu64 "|NULL|t)", timeline * EPOCH + xid % EPOCH);
}

static void begin(struct rm_kit *k, bool reads_history, const char *const *answers)
{
    kit_pg_facts = "(1|2024-01-01|agent|f|f|71|000000030000000000000001|f|f)";
    kit_begin(k, &kit_pg, 4, answers);
    pg_rm_of(k->rm)->reads_history = reads_history;
}

/* Commits a branch that is no longer prepared. Returns whether the driver trusts that it has committed. */
#define is_committed(vote, ...) ask_commit(vote, (const char *const[]){"!42704", __VA_ARGS__, NO_STANDBY, NULL})
static bool ask_commit(const char *vote, const char *const *answers)
{
    struct rm_kit k;
    bool is_done;

    begin(&k, false, answers);
    kit_ask(&k, &(struct kit_question){.asked = COMMIT, .evidence = vote});
    kit_settle(&k);
    is_done = strstr(k.log, "\nDONE ") != NULL;
    if (!is_done)
        kit_assert_has(k.log, "\nHAZARD ");
    kit_end(&k);
    return is_done;
}

static void keep_lineage(void *arg, const struct rm_lineage_answer *answer, const char *error)
{
    assert_null(error);
    *(struct rm_lineage_answer *)arg = *answer;
}

/* Checks a server on which the position's xid has committed. `answers` begin with the end of its log. */
#define check_server(reads_history, position, ...) \
    ask_lineage(reads_history, position, (const char *const[]){"(committed)", "(NULL)", __VA_ARGS__, NULL})
static struct rm_lineage_answer ask_lineage(bool reads_history, const char *position,
                                            const char *const *answers)
{
    struct rm_lineage_answer answer = {.position = ""};
    struct rm_kit k;

    begin(&k, reads_history, answers);
    kit_ops->lineage(k.rm, &(struct rm_lineage){position, "", "", false}, keep_lineage, &answer);
    kit_settle(&k);
    assert_string_not_equal(answer.position, "");
    kit_end(&k);
    return answer;
}

/* xids */

static void marker_covers_only_earlier_xids(const struct order *p)
{
    const struct pg_xid_info first = vote_of(p->earlier), second = vote_of(p->later);
    const struct pg_marker earlier = pg_marker_of_evidence(&first), later = pg_marker_of_evidence(&second);

    assert_true(pg_marker_covers(later, earlier));
    assert_true(pg_marker_covers(later, later));
    assert_false(pg_marker_covers(earlier, later));
    assert_false(pg_marker_covers((struct pg_marker){PRESENT, later.xid}, earlier));
}

static bool is_proven_by_marker(uint64_t xid, uint64_t marker)
{
    return is_committed(vote_text(xid, PARENT, 8), "!42501", markers_row(PARENT, marker), "(NULL|f)",
                        "(committed|0/200)");
}

static void marker_proves_a_vote(const struct order *p)
{
    assert_true(is_proven_by_marker(p->earlier, p->later));
    assert_false(is_proven_by_marker(p->later, p->earlier));
}

static bool is_proven_by_survivors(uint64_t xid, uint64_t first, uint64_t second)
{
    const struct pg_xid_info vote = vote_of(xid), survivors[] = {vote_of(first), vote_of(second)};
    struct pg_rm rm = {0};
    const struct pg_conn c = {.base.server.run = 1, .rm = &rm, .system = "71", .timeline = PRESENT};
    char text[TEXT_LIMIT + 1];

    rm_pg_timeline_note_prepared(&c, &survivors[0]);
    rm_pg_timeline_note_prepared(&c, &survivors[1]);
    return rm_pg_timeline_descent(&c, &vote, NULL, NULL, text) == PG_DESCENT_PROVEN;
}

static void latest_survivor_proves_a_vote(const struct order *p)
{
    assert_true(is_proven_by_survivors(p->earlier, p->later, p->later));
    assert_false(is_proven_by_survivors(p->later, p->earlier, p->earlier));
    assert_true(is_proven_by_survivors(p->later, p->earlier, p->later));
    assert_true(is_proven_by_survivors(p->later, p->later, p->earlier));
}

static const char *marked_position(uint64_t xid, uint64_t marker)
{
    return text_of("71 %u %s marker=%u/%" PRIu64, PRESENT, vote_text(xid, PRESENT, 8), PRESENT, marker % EPOCH);
}

static void server_needs_the_marker_of_the_position(const struct order *p)
{
    struct rm_lineage_answer a = check_server(false, marked_position(p->earlier, p->earlier), "(0/200|5|6)",
                                              markers_row(PRESENT, p->later));

    assert_string_equal(a.lacks, "");
    a = check_server(false, marked_position(p->earlier, p->later), "(0/200|5|6)",
                     markers_row(PRESENT, p->earlier));
    kit_assert_has(a.lacks, "it lacks the marker");
}

/* The server would give a new marker the xid 77. */
static void assert_next_marker(uint64_t xid, uint64_t marker, uint64_t expected)
{
    const struct rm_lineage_answer a =
        check_server(false, marked_position(xid, marker), "(0/200|5|6)", markers_row(PRESENT, marker),
                     text_of("(on)&(f)&(%" PRIu64 ")", PRESENT * EPOCH + 77), NO_STANDBY);

    assert_string_equal(a.position, marked_position(xid, expected));
}

static void marker_is_due_after_a_later_commit(const struct order *p)
{
    assert_next_marker(p->later, p->earlier, 77);
    assert_next_marker(p->earlier, p->later, p->later);
}

static void assert_widened(uint64_t xid, uint64_t snapshot_end)
{
    const struct pg_conn c = {0};
    char evidence[EVIDENCE_LIMIT + 1];

    rm_pg_evidence_of_prepared(&c, text_of("%" PRIu64, xid % EPOCH), text_of("%" PRIu64, snapshot_end),
                               evidence);
    assert_string_equal(evidence, text_of("xid=%" PRIu64, xid));
}

static void prepared_xid_gets_its_epoch(const struct order *p)
{
    assert_widened(p->earlier, p->later);
    assert_widened(p->later, p->earlier);
}

static void branch_began_after_a_restore(const struct order *p)
{
    const struct pg_xid_info earlier = vote_of(p->earlier), later = vote_of(p->later),
                             next_epoch = vote_of(p->later + EPOCH);

    assert_true(pg_xid_info_is_later(&later, &earlier));
    assert_false(pg_xid_info_is_later(&earlier, &later));
    assert_false(pg_xid_info_is_later(&later, &later));
    assert_false(pg_xid_info_is_later(&next_epoch, &earlier));
}

/* LSNs. Each function returns whether a server whose log reaches `end` has a vote at `lsn`. */

static bool vote_is_before_the_end(uint64_t lsn, uint64_t end)
{
    return is_committed(vote_text(7, PRESENT, lsn), text_of("(committed|%s)", lsn_text(end)));
}

static bool vote_is_before_the_fork(uint64_t lsn, uint64_t end)
{
    return is_committed(vote_text(7, PARENT, lsn), text_of("(2\t%s\tfailover)", lsn_text(end)),
                        "(committed|FF/0)");
}

static bool vote_is_before_the_promotion(uint64_t lsn, uint64_t end)
{
    return is_committed(vote_text(7, PARENT, lsn), "!42501", markers_row(PARENT, 6),
                        text_of("(%s|t)", lsn_text(end)), "(committed|FF/0)");
}

static const char *position_at(unsigned timeline, uint64_t lsn)
{
    return text_of("71 %u %s", timeline, vote_text(7, timeline, lsn));
}

static bool position_is_before_the_end(uint64_t lsn, uint64_t end)
{
    return *check_server(true, position_at(PRESENT, lsn), text_of("(%s|5|6)", lsn_text(end)), "()").lacks == 0;
}

static bool position_is_before_the_fork(uint64_t lsn, uint64_t end)
{
    const char *history = text_of("(2\t%s\tfailover)", lsn_text(end));

    return *check_server(true, position_at(PARENT, lsn), "(FF/0|5|6)", "()", history, "(NULL|f)").lacks == 0;
}

static bool position_is_before_the_recovery_ends(uint64_t lsn, uint64_t end)
{
    const char *recovery = text_of("(%s|t)", lsn_text(end));

    return *check_server(true, position_at(PARENT, lsn), "(FF/0|5|6)", "()", "!42501", recovery).lacks == 0;
}

#define ROW(function)       \
    {                       \
#function, function \
    }

static void compare_lsns(const struct order *p)
{
    static const struct {
        const char *name;
        bool (*has)(uint64_t lsn, uint64_t end);
    } checks[] = {
        ROW(vote_is_before_the_end),       ROW(vote_is_before_the_fork),
        ROW(vote_is_before_the_promotion), ROW(position_is_before_the_end),
        ROW(position_is_before_the_fork),  ROW(position_is_before_the_recovery_ends),
    };

    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        if (!checks[i].has(p->earlier, p->later) || !checks[i].has(p->later, p->later) ||
            checks[i].has(p->later, p->earlier))
            fail_msg("%s is wrong", checks[i].name);
        /* Unlike xids, LSNs may be any distance apart. */
        if (!checks[i].has(p->later, p->earlier + EPOCH) || checks[i].has(p->earlier + EPOCH, p->later))
            fail_msg("%s ignores the upper half", checks[i].name);
    }
}

static void level_leaves_the_upper_half_of_an_lsn(const struct order *p)
{
    struct pg_xid_info vote;

    pg_xid_info_set_position(&vote, lsn_text(p->earlier), PG_LEVEL_FLUSH);
    assert_int_equal(vote.lsn, p->earlier + PG_LEVEL_FLUSH);
    assert_int_equal(pg_xid_info_level(vote_text(7, PARENT, vote.lsn)), PG_LEVEL_FLUSH);
}

/* Redis */

static bool is_replica_awaited(uint64_t missed_offset, uint64_t offset)
{
    struct redis_rm rm = {.state = REDIS_UP, .replicas.missed_offset = missed_offset};

    redis_replicas_discover(&rm, text_of("slave0:port=1,state=online,offset=%" PRIu64 ",lag=0", offset));
    return rm.replicas.n_awaited == 1;
}

static void replica_counts_again_beyond_what_it_missed(const struct order *p)
{
    assert_true(is_replica_awaited(p->earlier, p->later));
    assert_false(is_replica_awaited(p->later, p->earlier));
    assert_false(is_replica_awaited(p->later, p->later));
}

static const struct comparison {
    const char *name;
    void (*check)(const struct order *p);
} comparisons[] = {
    ROW(marker_covers_only_earlier_xids),       ROW(marker_proves_a_vote),
    ROW(latest_survivor_proves_a_vote),         ROW(server_needs_the_marker_of_the_position),
    ROW(marker_is_due_after_a_later_commit),    ROW(prepared_xid_gets_its_epoch),
    ROW(branch_began_after_a_restore),          ROW(compare_lsns),
    ROW(level_leaves_the_upper_half_of_an_lsn), ROW(replica_counts_again_beyond_what_it_missed),
};

static void check_each_pair(void **state)
{
    const struct comparison *c = *state;

    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        print_message("# %s\n", pairs[i].name);
        c->check(&pairs[i]);
    }
}

TEST_ROWS(comparisons, check_each_pair);

/* Release 0.6.0 has logged this position for a managed server. The samples of stored data have no such server.
 */
TEST(test_a_released_position_keeps_its_marker)
{
    static const char position[] =
        "3838285291857679530 1 xid=742 sys=3838285291857679530 tli=1 lsn=0/1954608 marker=1/743";
    struct rm_lineage_answer answer = {.position = ""};
    struct rm_kit k;

    kit_pg_facts = "(1|2024-01-01|agent|f|f|3838285291857679530|000000010000000000000001|f|f)";
    kit_begin(&k, &kit_pg, 4,
              (const char *const[]){"(committed)", "(NULL)", "(0/2000000|5|6)", markers_row(1, 742), NULL});
    kit_ops->lineage(k.rm, &(struct rm_lineage){position, "", "", false}, keep_lineage, &answer);
    kit_settle(&k);
    kit_assert_has(answer.lacks, "it lacks the marker");
    assert_string_equal(answer.position, position);
    kit_end(&k);
}
