/* lineage: checks whether the program's store has the commits that were finished in the resource.
 *
 * A position is "RUN TIME GID": a random number for one opening of the participant, and a committed branch, the
 * reference commit. TIME is in seconds since 1970, and is not much later than that commit.
 *
 * A store is restored only while its participant is closed. So the check calls the program only if the position
 * is from another run. It then repeats the reference's `commit`, which changes nothing and must return TX_OK.
 * It never does so for a prepared branch, because that would hide the loss.
 *
 * A program may forget a commit after a day. A store that does not know so old a reference counts as a
 * successor: it passes unless it has a prepared branch whose outcome the ledger has forgotten. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/shared/util/memory.h"
#include "participant/service/service_internal.h"

/* A day, less an hour for clocks that differ and for the delay of a check. */
enum { SERVICE_REMEMBERS_S = 23 * 3600 };

struct reference {
    char gid[GID_SIZE]; /* "": none */
    enum { REFERENCE_COMMITTED, REFERENCE_UNKNOWN, REFERENCE_UNCOMMITTED } state;
};

struct service_lineage {
    struct service_rm *rm;
    uint64_t run;
    int64_t at_s;
    struct reference old, newer, *asked;
    rm_lineage_cb done;
    void *arg;
};

static bool lineage_is_of_other_run(const struct service_lineage *l)
{
    return l->run != 0 && l->run != l->rm->run;
}

static void lineage_fail(struct service_lineage *l, const char *error)
{
    l->done(l->arg, NULL, error);
    free(l);
}

static void lineage_answer(struct service_lineage *l)
{
    int64_t now_s = time(NULL);
    bool may_forget = now_s - l->at_s >= SERVICE_REMEMBERS_S;
    bool has_newer = l->newer.gid[0] != '\0' && l->newer.state == REFERENCE_COMMITTED;
    struct rm_lineage_answer a = {.is_successor = may_forget && (l->old.state == REFERENCE_UNKNOWN ||
                                                                 l->newer.state == REFERENCE_UNKNOWN),
                                  .lacks_reference = l->newer.state == REFERENCE_UNCOMMITTED ||
                                                     (l->newer.state == REFERENCE_UNKNOWN && !may_forget)};

    if (l->old.state == REFERENCE_UNCOMMITTED || (l->old.state == REFERENCE_UNKNOWN && !may_forget))
        snprintf(a.lacks, sizeof a.lacks, "the service's store lacks the commit of %s", l->old.gid);
    /* A reference from another run may be almost as old as the position. */
    snprintf(a.position, sizeof a.position, "%016" PRIx64 " %" PRId64 " %s", l->rm->run,
             has_newer && !lineage_is_of_other_run(l) ? now_s : l->at_s, has_newer ? l->newer.gid : l->old.gid);
    if (strcmp(l->newer.gid, l->rm->unchecked) == 0)
        l->rm->unchecked[0] = '\0';
    l->done(l->arg, &a, NULL);
    free(l);
}

/* Only a closing participant answers an operation this way. */
static void lineage_closed(void *arg, const struct rm_answer *a)
{
    lineage_fail(arg, a->text);
}

static void lineage_ask_next(struct service_lineage *l);

static void lineage_committed(struct service_operation *op)
{
    struct service_lineage *l = op->arg;

    mistakes_note_failure(op, MISTAKE_REPEATED_COMMIT,
                          op->answer != TX_OK && op->answer != TX_ENOTFOUND && op->answer != TX_EHEURISTIC);
    if (op->answer == TX_OK) {
        memcpy(l->rm->confirmed, op->branch, sizeof l->rm->confirmed);
    } else if (op->answer == TX_ENOTFOUND) {
        l->asked->state = REFERENCE_UNKNOWN;
    } else if (op->answer == TX_EHEURISTIC) {
        l->asked->state = REFERENCE_UNCOMMITTED;
    } else {
        lineage_fail(l, service_text(op));
        return;
    }
    lineage_ask_next(l);
}

static void lineage_ask_next(struct service_lineage *l)
{
    do {
        l->asked = l->asked == NULL ? &l->old : l->asked == &l->old ? &l->newer : NULL;
    } while (l->asked != NULL && (l->asked->gid[0] == '\0' || l->asked->state != REFERENCE_COMMITTED ||
                                  strcmp(l->asked->gid, l->rm->confirmed) == 0));
    if (l->asked == NULL)
        lineage_answer(l);
    else
        service_queue(l->rm, SERVICE_COMMIT, l->asked->gid, l, lineage_committed)->answer_cb = lineage_closed;
}

/* Another run committed the old reference. So the store lacks it even if this run has committed it again. */
static void lineage_listed(struct service_operation *op)
{
    struct service_lineage *l = op->arg;

    if (op->answer != TX_OK) {
        lineage_fail(l, service_text(op));
        return;
    }
    if (service_seen_has(&l->rm->at_start, l->old.gid) || service_lists(op, l->old.gid))
        l->old.state = REFERENCE_UNCOMMITTED;
    if (service_lists(op, l->newer.gid))
        l->newer.state = REFERENCE_UNCOMMITTED;
    lineage_ask_next(l);
}

static void lineage_skipped(struct service_operation *op)
{
    lineage_answer(op->arg);
}

void service_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg)
{
    struct service_lineage *l = memory_require(1, sizeof *l, "a check of the store");

    *l = (struct service_lineage){.rm = (struct service_rm *)rm, .done = done, .arg = arg};
    (void)sscanf(question->position, "%16" SCNx64 " %12" SCNd64 " %99s", &l->run, &l->at_s, l->old.gid);
    snprintf(l->newer.gid, sizeof l->newer.gid, "%s", question->gid);
    if (lineage_is_of_other_run(l))
        service_queue(l->rm, SERVICE_LIST, GID_PREFIX, l, lineage_listed)->answer_cb = lineage_closed;
    else
        service_queue(l->rm, SERVICE_NOTHING, "", l, lineage_skipped)->answer_cb = lineage_closed;
}

void service_lineage_note_commit(struct service_rm *rm, const char *gid)
{
    snprintf(rm->unchecked, sizeof rm->unchecked, "%s", gid);
}

bool service_answer_checks(struct service *s)
{
    struct service_operation *op, *next;

    for (op = TAILQ_FIRST(&s->waiting); op != NULL; op = next) {
        next = TAILQ_NEXT(op, link);
        if (op->done == lineage_skipped) {
            TAILQ_REMOVE(&s->waiting, op, link);
            TAILQ_INSERT_TAIL(&s->running, op, link);
            service_done(s, op);
        }
    }
    return s->rm != NULL && s->rm->unchecked[0] != '\0';
}
