/* sim_rows: grants, queues and cancels the row locks of the simulated servers. */
#include "tests/sim/sim_rows.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "participant/rm/report.h"
#include "tests/sim/sim_deadlock.h"

enum { LOCK_TIMEOUT_US = 1500000, HOLDERS_SIZE = 1024 };

static struct row_claim *claims;
static uint64_t statements;

const struct row_claim *rows_claims(void)
{
    return claims;
}

/* Returns the pointer that leads to `c`; for NULL, the end of the list. */
static struct row_claim **link_to(const struct row_claim *c)
{
    struct row_claim **at = &claims;

    while (*at != c)
        at = &(*at)->next;
    return at;
}

static struct row_claim *claim_of(const struct work_item *w)
{
    struct row_claim *c = claims;

    while (c != NULL && c->work != w)
        c = c->next;
    return c;
}

static bool is_same_row(const struct row_claim *a, const struct row_claim *b)
{
    return a->work->server == b->work->server && a->row == b->row;
}

static struct row_claim *first_claim(const struct row_claim *like)
{
    struct row_claim *c = claims;

    while (c != NULL && !is_same_row(c, like))
        c = c->next;
    return c;
}

const struct row_claim *rows_holder(const struct row_claim *c)
{
    return first_claim(c);
}

static void log_claim(const struct row_claim *c, const char *what)
{
    sim_log(server_name(c->work->server), "%" PRIu64 "/%" PRIu64 " session %u, row %" PRIu64 ": %s",
            c->work->id.session, c->work->id.sequence, c->work->pid, c->row, what);
}

/* Removes the claim. Its statement fails if it still waits, and the next in the queue may get the lock. */
static void drop_claim(struct row_claim *c, const char *why)
{
    struct row_claim *next;

    *link_to(c) = c->next;
    if (c->waiting != NULL) {
        log_claim(c, why);
        server_resume(c->waiting, false);
    }
    next = first_claim(c);
    free(c);
    if (next != NULL && next->waiting != NULL) {
        log_claim(next, "locked after a wait");
        server_resume(next->waiting, true);
        next->waiting = NULL;
    }
    deadlock_note_cycles();
}

/*
 * The server's lock timeout frees those who wait for a dead application. Unlike a real one it spares cycles, so
 * that it cannot hide a blind detector. It ends a cycle only as an injected fault, which then races with the
 * detector.
 */
static void time_out(void *arg, uint64_t statement)
{
    struct row_claim *c = claims;

    (void)arg;
    while (c != NULL && c->statement != statement)
        c = c->next;
    if (c == NULL || c->waiting == NULL)
        return;
    if (deadlock_is_stuck(&c->work->id) && (world_calm() || !sim_chance(500))) {
        sim_at(LOCK_TIMEOUT_US, time_out, NULL, statement);
        return;
    }
    sim_count(FAULT_row_timeout);
    drop_claim(c, "lock timeout");
}

bool rows_lock(struct server_request *r)
{
    uint64_t row = deadlock_wanted_row(r->work);
    struct row_claim *c;

    if (row == 0 || claim_of(r->work) != NULL || r->work->state != WORK_ACTIVE)
        return true;
    c = calloc(1, sizeof *c);
    assert(c != NULL);
    *c = (struct row_claim){.work = r->work, .row = row, .statement = ++statements};
    *link_to(NULL) = c;
    if (first_claim(c) == c) {
        log_claim(c, "locked");
        return true;
    }
    log_claim(c, "waits");
    sim_count(FAULT_row_wait);
    c->waiting = r;
    sim_at(sim_random(sim_chance(5000) ? LOCK_TIMEOUT_US / 5 : 2 * LOCK_TIMEOUT_US), time_out, NULL,
           c->statement);
    deadlock_note_cycles();
    return false;
}

bool rows_is_waiting(const struct work_item *w)
{
    const struct row_claim *c = claim_of(w);

    return c != NULL && c->waiting != NULL;
}

void rows_release(const struct work_item *w)
{
    struct row_claim *c = claim_of(w);

    if (c != NULL)
        drop_claim(c, "its transaction has ended");
}

void rows_cancel(const struct work_item *w)
{
    struct row_claim *c = claims;

    while (c != NULL && (c->waiting == NULL || c->work->backend != w->backend))
        c = c->next;
    if (c == NULL)
        return;
    if (c->work != w) {
        sim_about(c->work->id.session, c->work->id.sequence);
        sim_fail("victim: a cancel request hits a later transaction");
    }
    sim_count(FAULT_row_cancel);
    drop_claim(c, "cancelled");
}

void rows_cancel_statement(unsigned server, uint64_t pid, uint64_t statement, const struct txid *victim)
{
    const struct row_claim *c = claims;

    while (c != NULL && (c->waiting == NULL || c->work->server != server || c->work->pid != pid ||
                         c->statement != statement))
        c = c->next;
    if (c == NULL)
        return;
    if (!deadlock_is_named(&c->work->id, victim))
        sim_fail("victim: an agent cancels the statement of another transaction");
    sim_count(FAULT_cancel_by_agent);
    rows_cancel(c->work);
}

/* Like pg_blocking_pids(), names the holder and those ahead in the queue. A prepared branch has no session. */
static void list_holders(const struct row_claim *waiter, char text[HOLDERS_SIZE])
{
    size_t len = 0;

    for (const struct row_claim *c = claims; c != waiter && len + GID_SIZE < HOLDERS_SIZE; c = c->next) {
        if (!is_same_row(c, waiter))
            continue;
        if (c->work->state == WORK_PREPARED)
            len += (size_t)snprintf(text + len, HOLDERS_SIZE - len, "%s ", c->work->gid);
        else
            len += (size_t)snprintf(text + len, HOLDERS_SIZE - len, "%u ", c->work->pid);
    }
    text[len > 0 ? len - 1 : 0] = '\0';
}

void rows_report(unsigned server, cJSON *answer)
{
    char backend[24], statement[24], holders[HOLDERS_SIZE];
    const char *const row[RM_WAIT_COLUMNS] = {[RM_WAIT_BACKEND] = backend,
                                              [RM_WAIT_STATEMENT] = statement,
                                              [RM_WAIT_QUERY] = "write",
                                              [RM_WAIT_HOLDERS] = holders};

    for (const struct row_claim *c = claims; c != NULL; c = c->next) {
        if (c->waiting == NULL || c->work->server != server)
            continue;
        snprintf(backend, sizeof backend, "%u", c->work->pid);
        snprintf(statement, sizeof statement, "%" PRIu64, c->statement);
        list_holders(c, holders);
        rm_waits_add(answer, row);
    }
}
