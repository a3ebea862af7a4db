/* finish: makes the calls of phase two for recovery, and maps XA's codes to reports. */
#include "libtx/xa/finish.h"

#include <stdio.h>

enum {
    FORGET_MS = 5000
}; /* a heuristic outcome is reported for this long, and then the broker may forget it */

static void report(struct xa_finisher *f, const struct xa_order *o, enum report_kind kind, const char *text)
{
    (void)xa_reports_add(f->reports, kind, &o->id, o->branch, text);
}

static void report_done(struct xa_finisher *f, const struct xa_order *o)
{
    report(f, o, o->commits ? REPORT_COMMITTED : REPORT_ROLLED_BACK, "");
    xa_scan_remove(f->scan, &o->id, o->branch);
}

static int call(struct xa_finisher *f, const struct xa_server *server, enum xa_call what,
                char text[XA_TEXT_SIZE])
{
    char gid[GID_SIZE];

    f->call = what;
    gid_format(&f->order.id, f->order.branch, gid);
    xa_wait_begin(&f->wait);
    return server->call(server->arg, what, gid, text);
}

/* Notes the call's code. Returns whether the broker has answered. */
static bool take_code(struct xa_finisher *f, int code, const char *text)
{
    if (code == XAER_RMFAIL)
        xa_scan_fail(f->scan, text);
    return xa_wait_take(&f->wait, code) && code != XAER_RMFAIL;
}

static void forget(struct xa_finisher *f, const struct xa_server *server)
{
    char text[XA_TEXT_SIZE] = "";
    int code = call(f, server, XA_CALL_FORGET, text);

    (void)take_code(f, code, text);
}

/* The broker lists the branch until it is forgotten, so the leader repeats its task. Forgetting at once would
 * lose the outcome if the leader died before logging it. */
static void report_heuristic(struct xa_finisher *f, const struct xa_server *server, enum report_kind kind,
                             const char *text)
{
    struct xa_listed *l = xa_scan_find(f->scan, &f->order.id, f->order.branch);

    report(f, &f->order, kind, text);
    if (l != NULL && l->heuristic_ms == 0)
        l->heuristic_ms = clock_now_ms();
    else if (l != NULL && clock_now_ms() - l->heuristic_ms >= FORGET_MS)
        forget(f, server);
}

static void keep_not_found(struct xa_finisher *f, const char *error)
{
    struct xa_not_found *kept = &f->not_found[f->n_not_found++];

    kept->order = f->order;
    kept->scan_number = f->scan->number;
    snprintf(kept->error, sizeof kept->error, "%s", error);
}

static void take_answer(struct xa_finisher *f, const struct xa_server *server, int code, const char *text)
{
    bool commits = f->order.commits;

    if (!take_code(f, code, text) || f->call == XA_CALL_FORGET)
        return;
    if (code == (commits ? XA_HEURCOM : XA_HEURRB)) {
        report_done(f, &f->order);
        forget(f, server);
    } else if (code == XA_OK || (!commits && xa_is_rolled_back(code))) {
        report_done(f, &f->order);
    } else if (code == XA_HEURCOM) {
        report_heuristic(f, server, REPORT_HEURISTIC_COMMIT, text);
    } else if (xa_is_rolled_back(code)) {
        report_heuristic(f, server, REPORT_HEURISTIC_ROLLBACK, text);
    } else if (code == XA_HEURMIX || code == XA_HEURHAZ) {
        report_heuristic(f, server, REPORT_HAZARD, text);
    } else if (xa_is_missing(code)) {
        keep_not_found(f, text);
    } else {
        report(f, &f->order, REPORT_STUCK, text);
    }
}

static bool awaits_scan(const struct xa_finisher *f, const struct wire_task *t)
{
    for (size_t i = 0; i < f->n_not_found; i++) {
        if (txid_equal(&f->not_found[i].order.id, &t->id) && f->not_found[i].order.branch == t->branch)
            return true;
    }
    return false;
}

void xa_finisher_start(struct xa_finisher *f, const struct xa_server *server, const struct wire_task *t)
{
    char text[XA_TEXT_SIZE] = "";
    int code;

    if (f->n_not_found == REPORT_LIMIT || awaits_scan(f, t))
        return;
    f->order = (struct xa_order){.id = t->id, .branch = t->branch, .commits = t->kind == TASK_COMMIT};
    snprintf(f->order.prepared_on, sizeof f->order.prepared_on, "%s", t->evidence != NULL ? t->evidence : "");
    code = call(f, server, f->order.commits ? XA_CALL_COMMIT : XA_CALL_ROLLBACK, text);
    take_answer(f, server, code, text);
}

void xa_finisher_resume(struct xa_finisher *f, const struct xa_server *server)
{
    char text[XA_TEXT_SIZE] = "";
    int code = server->resume(server->arg, NULL, NULL, text);

    take_answer(f, server, code, text);
}

/* Trusts "not found", because the branch's program or another instance has usually finished it. ◆ But the list
 * must lack the branch too, because a broker may give that answer while another session holds the branch. */
static void report_not_found(struct xa_finisher *f, const struct xa_not_found *kept)
{
    const struct xa_order *o = &kept->order;
    const char *identity = f->scan->identity;
    char why[TEXT_LIMIT + 1];

    if (xa_scan_find(f->scan, &o->id, o->branch) != NULL) {
        report(f, o, REPORT_STUCK, kept->error);
    } else if (xa_scan_is_of_other_server(f->scan, o->prepared_on)) {
        snprintf(why, sizeof why,
                 "it was prepared on the broker %s, but this instance reaches %s; check its connection factory",
                 o->prepared_on, *identity != '\0' ? identity : "another");
        report(f, o, REPORT_STUCK, why);
    } else {
        report_done(f, o);
    }
}

void xa_finisher_check_not_found(struct xa_finisher *f)
{
    size_t n_kept = 0;

    if (!f->scan->is_up || f->scan->wait.is_pending)
        return;
    for (size_t i = 0; i < f->n_not_found; i++) {
        if (f->not_found[i].scan_number != f->scan->number && xa_reports_have_room(f->reports))
            report_not_found(f, &f->not_found[i]);
        else
            f->not_found[n_kept++] = f->not_found[i];
    }
    f->n_not_found = n_kept;
}
