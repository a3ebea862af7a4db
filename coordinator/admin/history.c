/* history: the command history, and the searches that other commands make there. */
#include "coordinator/admin/history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "coordinator/admin/commands.h"
#include "libtx/shared/util/clock.h"

#define PLACE_FORMAT(u64, u32) "%" u64 ".%" u32 ".%" u64

/* Searches */

static int read_text(const struct admin_request *rq, const char *name, char *out, size_t size,
                     struct tx_error *e)
{
    const char *text = json_text(rq->question, name);

    if (strlen(text) >= size)
        return err_set(e, TX_EINVAL, "\"%.80s\" is too long: the %s has at most %zu bytes", text, name,
                       size - 1);
    strcpy(out, text);
    return TX_OK;
}

int admin_search_read(struct admin_search *s, const struct admin_request *rq, struct tx_error *e)
{
    struct history_filter *f = &s->search.filter;
    struct history_place *p = &s->search.place;
    const char *after = json_string(rq->question, "after");
    int rc = read_text(rq, "resource", f->resource, sizeof f->resource, e);

    if (rc == TX_OK)
        rc = read_text(rq, "application", f->application, sizeof f->application, e);
    if (rc == TX_OK)
        rc = read_text(rq, "name", f->name, sizeof f->name, e);
    if (rc == TX_OK)
        rc = read_text(rq, "id", f->id, sizeof f->id, e);
    if (rc == TX_OK)
        rc = read_text(rq, "id_or_name", f->id_or_name, sizeof f->id_or_name, e);
    f->since_ms = admin_request_number(rq, "since_ms", 0);
    f->until_ms = admin_request_number(rq, "until_ms", 0);
    if (rc == TX_OK && after != NULL &&
        (sscanf(after, PLACE_FORMAT(SCNu64, SCNu32), &p->index, &p->number, &p->at_ms) != 3 || p->index == 0))
        return err_set(e, TX_EINVAL, "\"%.80s\" is not a place in the history", after);
    return rc;
}

static void search_run(struct history_job *job, struct history_store *store)
{
    struct admin_search *s = (struct admin_search *)job;

    if (s->search.place.index == 0)
        s->search.place = history_place_behind(store->applied_index, s->until_ms);
    history_search_run(store, &s->search);
}

static void search_done(struct history_job *job)
{
    struct admin_search *s = (struct admin_search *)job;
    struct admin_request *rq = s->request;

    rq->now = leader_now(rq->with->leader);
    s->done(s);
    admin_request_unref(rq);
}

int admin_search_begin(struct admin_search *s, struct admin_request *rq, unsigned within_ms, struct tx_error *e)
{
    struct history *h = rq->with->history;
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    if (h == NULL)
        return err_set(e, TX_EREFUSED,
                       "node %" PRIu64 " keeps no history; remove \"history = 0s\" from its settings",
                       log.node_id);
    s->job = (struct history_job){.run = search_run, .done = search_done};
    s->request = rq;
    s->search.group = replog_group(rq->with->replog);
    s->search.deadline_ms = clock_now_ms() + within_ms;
    /* Only a leader knows that nothing has been decided since its latest record. */
    s->until_ms = rq->was_leader ? rq->wall : history_get_latest_ms(h);
    if (!history_submit(h, &s->job))
        return err_set(e, TX_EBUSY, "node %" PRIu64 " cannot read its history now; check its disk",
                       log.node_id);
    admin_request_ref(rq);
    return TX_OK;
}

static void add_period(cJSON *to, uint64_t from_ms, uint64_t until_ms)
{
    json_add_number(to, "from_ms", from_ms);
    json_add_number(to, "until_ms", until_ms);
}

void admin_search_add_coverage(const struct admin_search *s)
{
    const struct ledger *l = leader_ledger(s->request->with->leader);
    const struct history_filter *f = &s->search.filter;
    const struct history_place *p = &s->search.place;
    cJSON *covered = cJSON_AddObjectToObject(s->request->answer, "covered"), *gaps;
    char next[64];

    add_period(covered, MAX(p->at_ms, f->since_ms),
               f->until_ms != 0 ? MIN(s->until_ms, f->until_ms) : s->until_ms);
    cJSON_AddBoolToObject(covered, "whole",
                          p->index == 0 && f->since_ms <= p->at_ms && !ledger_was_restored(l));
    if (ledger_was_restored(l) && ledger_restored_ms(l) >= f->since_ms)
        json_add_number(covered, "restored_ms", ledger_restored_ms(l));
    gaps = cJSON_AddArrayToObject(covered, "gaps");
    for (const struct history_gap *g = s->search.gaps; g < s->search.gaps + s->search.n_gaps; g++) {
        cJSON *gap = cJSON_CreateObject();

        add_period(gap, g->from_ms, g->until_ms);
        cJSON_AddItemToArray(gaps, gap);
    }
    snprintf(next, sizeof next, PLACE_FORMAT(PRIu64, PRIu32), p->index, p->number, p->at_ms);
    if (!s->search.is_finished)
        cJSON_AddStringToObject(s->request->answer, "next", next);
}

char *admin_history_print(const struct history_item *item)
{
    cJSON *o = cJSON_CreateObject(), *branches;
    char id[TXID_TEXT_SIZE], *text;

    txid_format(&item->id, id);
    cJSON_AddStringToObject(o, "id", id);
    json_add_number(o, "time_ms", item->place.at_ms);
    admin_add_text(o, "name", item->name);
    admin_add_text(o, "application", item->application);
    cJSON_AddStringToObject(o, "verdict", verdict_name((enum verdict)item->verdict));
    cJSON_AddStringToObject(o, "origin", origin_name((enum origin)item->origin));
    admin_add_text(o, "reason", item->reason);
    branches = cJSON_AddArrayToObject(o, "branches");
    for (const struct branch_ref *b = item->branches; b < item->branches + item->n_branches; b++) {
        cJSON *branch = cJSON_CreateObject();

        json_add_number(branch, "branch", b->number);
        cJSON_AddStringToObject(branch, "kind", branch_kind_name((enum branch_kind)b->kind));
        cJSON_AddStringToObject(branch, "resource", b->resource);
        admin_add_text(branch, "evidence", b->evidence);
        cJSON_AddItemToArray(branches, branch);
    }
    text = cJSON_PrintUnformatted(o);
    cJSON_Delete(o);
    return text;
}

/* history: {the filter of admin_search_read(), limit} -> transactions, the newest first; covered, next */

struct history_page {
    struct admin_search search; /* must be first, because it is cast to this struct */
    struct buf text;
    uint64_t room; /* for how many more transactions */
};

static bool page_take(void *arg, const struct history_item *item)
{
    struct history_page *p = arg;
    char *text = p->room > 0 ? admin_history_print(item) : NULL;
    bool fits = text != NULL && p->text.len + strlen(text) < ADMIN_LIST_BYTES;

    p->text.failed = p->text.failed || (p->room > 0 && text == NULL);
    if (fits) {
        buf_put_bytes(&p->text, ",", p->text.len > 1);
        buf_put_bytes(&p->text, text, strlen(text));
        p->room--;
    }
    cJSON_free(text);
    p->search.search.is_satisfied = p->room == 0;
    return fits;
}

static void page_done(struct admin_search *s)
{
    struct history_page *p = (struct history_page *)s;
    const char *resource = s->search.filter.resource;

    buf_put_bytes(&p->text, "]", sizeof "]");
    if (p->text.failed ||
        cJSON_AddRawToObject(s->request->answer, "transactions", (char *)p->text.data) == NULL)
        err_set(&s->request->error, TX_ENOMEM, "no memory for the answer");
    if (*resource != '\0' && ledger_get_resource(leader_ledger(s->request->with->leader), resource) == NULL)
        cJSON_AddTrueToObject(s->request->answer, "unknown_resource");
    admin_search_add_coverage(s);
    buf_release(&p->text);
    free(p);
}

int admin_history(struct admin_request *rq, struct tx_error *e)
{
    struct history_page *p = calloc(1, sizeof *p);
    int rc;

    if (p == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    p->search.search.take = page_take;
    p->search.search.arg = p;
    p->search.done = page_done;
    p->room = admin_request_number(rq, "limit", UINT64_MAX);
    buf_put_u8(&p->text, '[');
    rc = admin_search_read(&p->search, rq, e);
    if (rc == TX_OK)
        rc = admin_search_begin(&p->search, rq, ADMIN_PAGE_MS, e);
    if (rc != TX_OK) {
        buf_release(&p->text);
        free(p);
    }
    return rc;
}
