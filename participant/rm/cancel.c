/* cancel: decides when a driver tries to stop a statement, and logs the sessions that may still run theirs. */
#include "participant/rm/cancel.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "libtx/shared/util/log.h"

static void cancel_queue_if_due(struct rm_cancel *k)
{
    if (rm_pool_now(k->pool) < k->due_ms)
        return;
    k->state = RM_CANCEL_QUEUED;
    k->op->code = 0;
    rm_pool_submit(k->pool, k->op);
}

void rm_cancel_begin(struct rm_cancel *k, const struct rm_conn *c)
{
    rm_cancel_note_answer(c); /* replace an earlier cancel of the same statement */
    k->pool = c->pool;
    k->conn = c;
    k->server_run = c->server.run;
    k->op->first = true;
    k->op->timeout_ms = RM_ABANDON_TIMEOUT_MS; /* also limit a driver's own checks before the attempt */
    DL_APPEND(k->pool->cancels, k);
    cancel_queue_if_due(k);
}

bool rm_cancel_may_send(struct rm_cancel *k, const struct rm_conn *via)
{
    if (k->is_over || via->server.run != k->server_run)
        return false;
    k->state = RM_CANCEL_SENT;
    k->op->deadline_ms = rm_pool_now(k->pool) + RM_ABANDON_TIMEOUT_MS;
    return true;
}

void rm_cancel_retry(struct rm_cancel *k, const char *error)
{
    snprintf(k->error, sizeof k->error, "%s", error);
    k->state = RM_CANCEL_PAUSED;
    k->due_ms = rm_pool_now(k->pool) + RM_CANCEL_AGAIN_MS;
}

void rm_cancel_end_attempt(struct rm_cancel *k, const char *error)
{
    rm_cancel_retry(k, error != NULL ? error : "the statement has not ended");
    if (k->conn == NULL)
        k->is_over = true;
}

void rm_cancel_note_answer(const struct rm_conn *c)
{
    for (struct rm_cancel *k = c->pool->cancels; k != NULL; k = k->next) {
        if (k->conn == c)
            k->is_over = true;
    }
}

bool rm_cancel_holds(const struct rm_conn *c)
{
    for (const struct rm_cancel *k = c->pool->cancels; k != NULL; k = k->next) {
        if (k->conn == c && k->state == RM_CANCEL_SENT)
            return c->state == RM_CONN_IDLE;
    }
    return false;
}

void rm_cancel_note_close(const struct rm_conn *c)
{
    for (struct rm_cancel *k = c->pool->cancels; k != NULL; k = k->next) {
        if (k->conn != c)
            continue;
        k->conn = NULL;
        k->closed_ms = rm_pool_now(k->pool);
        if (k->is_over)
            continue;
        log_line(LOG_WARN, "cancel_dropped",
                 "resource=%s pid=%" PRIu64
                 " error=\"%s\" text=\"if the session still runs the statement, end it in the database\"",
                 k->pool->options.name, k->session,
                 k->error[0] != '\0' ? k->error : "the server has not confirmed the cancel");
        k->is_over = k->closed_ms < k->certain_ms;
    }
}

static bool cancel_has_expired(const struct rm_cancel *k)
{
    return k->conn == NULL && rm_pool_now(k->pool) - k->closed_ms >= RM_CANCEL_GIVE_UP_MS;
}

void rm_cancel_tick(struct rm_pool *p)
{
    for (struct rm_cancel *k = p->cancels, *next; k != NULL; k = next) {
        next = k->next;
        if (k->state != RM_CANCEL_PAUSED)
            continue;
        if (k->is_over || p->closing || cancel_has_expired(k)) {
            DL_DELETE(p->cancels, k);
            free(k->op);
        } else {
            cancel_queue_if_due(k);
        }
    }
}
