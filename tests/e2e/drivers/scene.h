/* scene: what the files of scenarios share. Most scenarios run once with two branches, and once with a single
 * branch, which commits in one phase. */
#ifndef ASSENT_TESTS_DRIVERS_SCENE_H
#define ASSENT_TESTS_DRIVERS_SCENE_H

#include "tests/e2e/drivers/scenarios.h"

enum {
    SESSION_MS = 30000,
    SHORT_SESSION_MS = 2000, /* recovery begins only when a killed program's session has expired */
    WRONG_ANSWER_MS = 500,   /* time for an answer to show that must not come */
    TAKE_OVER_MS = 800,      /* agents take a decided branch over a little later than this */
    NAME_SIZE = 2 * MARK_SIZE,
};

#define OK RESULT(TX_OK)
#define ROLLED_BACK RESULT(TX_EROLLBACK)
#define HEURISTIC RESULT(TX_EHEURISTIC)
#define HAZARD RESULT(TX_EHAZARD)
#define FAILED RESULT(TX_ESTATEMENT)

struct program *scene_start(struct scene *s);
/* Executes a statement in the first bank. */
void scene_execute(struct program *p, const char *sql, unsigned results);
/* Writes another mark to the first bank, and returns it in `name`. */
void scene_write_extra_mark(struct program *p, char name[NAME_SIZE]);
/* Fails with a duplicate key. */
void scene_fail_statement(struct program *p);
bool scene_is_pooled(const struct program *p);
/* Sends `commit` or `rollback`, and waits for the answer. Behind the pooler, each request that is outside of a
 * transaction gets another session. */
void scene_send_end(struct program *p, const char *command);
void scene_end(struct program *p, const char *command, unsigned results);
/* Shows that the client and both connections are fit for the next transaction. */
void scene_assert_commits(struct program *p);
/* Each program locks a row in one bank, and then wants the other's row. Neither server sees a cycle. */
void scene_start_deadlock(struct program p[2]);
/* Waits for the victim, and commits both transactions. `results` are the other one's. Returns the victim. */
struct program *scene_end_deadlock(struct program p[2], unsigned results);

/* The rows of a list of scenarios */

extern const struct exclusion scene_has_no_standby, scene_has_no_pooler;

/* clang-format off */
#define SCENARIO(prefix, f, ...) {prefix #f, f, __VA_ARGS__}
#define DIRECT(f, e)          SCENARIO("", f, .exclusion = (e), .needs_daemons = true, .involves_orm = true)
#define WITHOUT_DAEMONS(f, e) SCENARIO("", f, .exclusion = (e), .involves_orm = true)
#define CRASH(f)              SCENARIO("", f, .needs_daemons = true)
#define WARM(f, e)            SCENARIO("warm_", f, .exclusion = (e), .needs_daemons = true, .is_warm = true)
#define REPLICATED(f)         SCENARIO("", f, ROUTE_REPLICATED, &scene_has_no_standby, .needs_daemons = true)
#define POOLED(f)             SCENARIO("pooled_", f, ROUTE_POOLED, &scene_has_no_pooler, .needs_daemons = true)
#define PGPOOL(f)             SCENARIO("pgpool_", f, ROUTE_PGPOOL, &scene_has_no_pooler, .needs_daemons = true)
/* clang-format on */

#endif
