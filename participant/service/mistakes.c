/* mistakes: compares the program's lists with its votes, and watches for missing answers; see mistakes.h.
 *
 * The program's own threads may change a branch during a list. So a vote counts only for lists that begin after
 * its answer, and only until the branch's next callback begins. */
#include "participant/service/mistakes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "libtx/shared/util/utf8.h"
#include "participant/rm/report.h"
#include "participant/service/service_internal.h"

enum {
    MISTAKE_VOTES_LIMIT = 16384, /* further votes are not compared */
    MISTAKE_SHOWN_MS = 24 * 3600 * 1000,
};

struct noted_vote {
    UT_hash_handle hh;
    char branch[GID_SIZE];
    bool is_read_only;
    uint64_t after_list, listed_in; /* values of n_lists */
};

struct mistake_wording {
    const char *level, *what, *remedy;
};

static const struct mistake_wording mistake_kinds[MISTAKE_KINDS] = {
    [MISTAKE_OMITTED] = {"error", "list_in_doubt omits a branch that has voted yes",
                         "list each prepared branch until its commit or rollback, or a crash can leave it "
                         "prepared for good"},
    [MISTAKE_READ_ONLY] = {"error", "list_in_doubt names a branch that has voted read-only",
                           "return TX_OK from prepare for yes, because 1 and true mean read-only. Check the "
                           "data: the transaction may have committed without this branch"},
    [MISTAKE_STRANGE_NAME] = {"warning", "list_in_doubt gives a name that libtx has not issued",
                              "pass exactly the name that prepare got, without a path or suffix. libtx never "
                              "finishes any other"},
    [MISTAKE_UNANSWERED] = {"warning", "a callback has returned TX_PARTICIPANT_LATER, and has no answer yet",
                            "call tx_participant_answer(). If the callback meant the error 2, such as ENOENT, "
                            "return tx_participant_fail() instead"},
    [MISTAKE_REPEATED_COMMIT] = {"error", "commit fails for a branch that was committed before",
                                 "return TX_OK for a committed branch, and change nothing. libtx checks the "
                                 "store this way before the service gets work"},
    [MISTAKE_ROLLBACK] = {"warning", "rollback fails for an unprepared branch",
                          "remove the cause; libtx keeps trying. For an unknown branch, return TX_OK"},
};

/* libtx's journal has these symptoms if its disk or its store fails. Its user has written none of the callbacks
 * above. */
static const struct mistake_wording journal_kinds[MISTAKE_KINDS] = {
    [MISTAKE_UNANSWERED] = {"warning", "the journal has not finished a request yet",
                            "check the journal's disk, and that the store's callbacks and the functions for "
                            "tx_journal_access() return soon"},
    [MISTAKE_REPEATED_COMMIT] =
        {"error", "the journal cannot confirm an earlier commit",
         "remove the cause. libtx keeps trying, and the service gets no work until then"},
    [MISTAKE_ROLLBACK] = {"warning", "the journal cannot roll back an unprepared branch",
                          "remove the cause; libtx keeps trying"},
};

/* Reports */

static const struct mistake_wording *mistake_get_wording(const struct service_rm *rm, enum mistake_kind kind)
{
    return rm->service->has_journal && journal_kinds[kind].what != NULL ? &journal_kinds[kind]
                                                                        : &mistake_kinds[kind];
}

/* Logs the mistake, unless it repeats the latest one of its kind. `detail` may be "". */
static void mistake_report(struct service_rm *rm, enum mistake_kind kind, const char *branch,
                           const char *detail)
{
    struct mistake *m = &rm->mistakes.latest[kind];
    const struct mistake_wording *wording = mistake_get_wording(rm, kind);
    bool is_new = m->text[0] == '\0' || strcmp(m->branch, branch) != 0;

    m->at_ms = uv_now(rm->options.loop);
    snprintf(m->branch, sizeof m->branch, "%s", branch);
    utf8_format(m->text, sizeof m->text, "%s: %s%s%s", wording->what, branch, *detail != '\0' ? ": " : "",
                detail);
    utf8_make_line(m->text);
    if (is_new && log_limiter_allows(&rm->mistakes.lines, m->at_ms))
        log_line(LOG_WARN, "mistake", "resource=%s text=\"%s\" remedy=\"%s\"", rm->options.name, m->text,
                 wording->remedy);
}

static void mistake_withdraw(struct mistake *m, const char *branch)
{
    if (strcmp(m->branch, branch) == 0)
        m->text[0] = '\0';
}

void mistakes_note_failure(const struct service_operation *op, enum mistake_kind kind, bool has_failed)
{
    struct mistake *m = &op->rm->mistakes.latest[kind];

    /* Stay with one branch, so that the retries of several do not fill the log. */
    if (m->n_failures > 0 && strcmp(m->branch, op->branch) != 0)
        return;
    memcpy(m->branch, op->branch, sizeof m->branch);
    m->n_failures = has_failed ? m->n_failures + 1 : 0;
    if (m->n_failures < MISTAKE_FAILURES)
        m->text[0] = '\0';
    else
        mistake_report(op->rm, kind, op->branch, service_text(op));
}

void mistakes_add_findings(const struct service_rm *rm, cJSON *answer)
{
    for (enum mistake_kind i = 0; i < MISTAKE_KINDS; i++) {
        const struct mistake_wording *wording = mistake_get_wording(rm, i);
        const struct mistake *m = &rm->mistakes.latest[i];

        if (m->text[0] != '\0' && uv_now(rm->options.loop) - m->at_ms < MISTAKE_SHOWN_MS)
            rm_report_finding(answer, wording->level, "callbacks", m->text, wording->remedy);
    }
}

/* Votes and lists */

static struct noted_vote *votes_find(const struct service_mistakes *m, const char *branch)
{
    struct noted_vote *v;

    HASH_FIND_STR(m->votes, branch, v);
    return v;
}

static void votes_remove(struct service_mistakes *m, struct noted_vote *v)
{
    HASH_DEL(m->votes, v);
    free(v);
}

static void votes_add(struct service_mistakes *m, const struct service_operation *op)
{
    struct noted_vote *v = HASH_COUNT(m->votes) < MISTAKE_VOTES_LIMIT ? calloc(1, sizeof *v) : NULL;

    if (v == NULL)
        return;
    memcpy(v->branch, op->branch, sizeof v->branch);
    v->is_read_only = op->answer == TX_PARTICIPANT_READ_ONLY;
    v->after_list = m->n_lists;
    HASH_ADD_STR(m->votes, branch, v);
    if (v->hh.tbl == NULL)
        free(v);
}

static void votes_compare(struct service_mistakes *m, const struct service_operation *list)
{
    struct noted_vote *v, *next;

    for (size_t i = 0; i < list->n_found; i++) {
        v = votes_find(m, list->found[i].gid);
        if (v != NULL)
            v->listed_in = m->n_lists;
    }
    HASH_ITER(hh, m->votes, v, next)
    {
        bool is_listed = v->listed_in == m->n_lists;

        if (v->after_list == m->n_lists)
            continue;
        if (is_listed == v->is_read_only)
            mistake_report(list->rm, is_listed ? MISTAKE_READ_ONLY : MISTAKE_OMITTED, v->branch, "");
        if (v->is_read_only || !is_listed)
            votes_remove(m, v);
    }
}

void mistakes_note_call(struct service_operation *op)
{
    struct service_mistakes *m = &op->rm->mistakes;
    struct noted_vote *v;

    if (op->action == SERVICE_LIST)
        m->n_lists++;
    else if (op->action != SERVICE_NOTHING && (v = votes_find(m, op->branch)) != NULL)
        votes_remove(m, v);
}

void mistakes_note_answer(const struct service_operation *op)
{
    struct service_mistakes *m = &op->rm->mistakes;

    mistake_withdraw(&m->latest[MISTAKE_UNANSWERED], op->branch);
    if (op->action == SERVICE_PREPARE && (op->answer == TX_OK || op->answer == TX_PARTICIPANT_READ_ONLY)) {
        votes_add(m, op);
    } else if (op->answer ==
               TX_EHEURISTIC) { /* the list was right to omit a branch that was finished by hand */
        mistake_withdraw(&m->latest[MISTAKE_OMITTED], op->branch);
    } else if (op->answer == TX_OK && service_is_whole_list(op)) {
        votes_compare(m, op);
        if (op->strange_name[0] != '\0')
            mistake_report(op->rm, MISTAKE_STRANGE_NAME, op->strange_name, "");
        else
            m->latest[MISTAKE_STRANGE_NAME].text[0] = '\0';
    }
}

void mistakes_release(struct service_mistakes *m)
{
    while (m->votes != NULL)
        votes_remove(m, m->votes);
}

/* Missing answers */

/* A statement may wait for a lock as long as its transaction lasts. So it is late only if its branch's rollback
 * waits for it. */
static bool answer_is_overdue(const struct service_operation *op, uint64_t now_ms)
{
    const struct service_operation *next = TAILQ_FIRST(&op->rm->service->waiting);

    if (op->answered || op->is_held || now_ms < op->taken_ms + MISTAKE_UNANSWERED_MS)
        return false;
    if (op->action != SERVICE_EXEC)
        return true;
    while (next != NULL && (next->answer_cb == NULL || strcmp(next->branch, op->branch) != 0))
        next = TAILQ_NEXT(next, link);
    return next != NULL;
}

void mistakes_check_answers(struct service_rm *rm, uint64_t now_ms)
{
    const struct service_operation *op = TAILQ_FIRST(&rm->service->running);
    char detail[64];

    while (op != NULL && !answer_is_overdue(op, now_ms))
        op = TAILQ_NEXT(op, link);
    if (op == NULL)
        return;
    snprintf(detail, sizeof detail, "%s, called %u s ago", service_callback_name(op),
             (unsigned)((now_ms - op->taken_ms) / 1000));
    mistake_report(rm, MISTAKE_UNANSWERED, op->branch, detail);
}
