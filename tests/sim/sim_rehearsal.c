/* sim_rehearsal: plays the log and the agent of a restored leader, and checks its orders to roll back. The
 * agent carries out none, so the running group is not disturbed. This file also has the sabotage switches for
 * that. */
#include "tests/sim/sim_rehearsal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/restore_xid.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/json.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_server.h"

enum {
    TURN_US = 50000,
    TURNS = 30,
    AGENT_TIMEOUT_MS = 400,
    SCAN_MOST = 64,
    ENTRIES_MOST = 16,
};

struct rehearsal {
    struct ledger *restored; /* as it was before the leader began */
    struct leader *leader;
    uint64_t turns, index;
    /* The leader's questions and proposals that the next turn handles. */
    struct {
        struct txid id;
        unsigned server;
        cJSON *json;
    } questions[SCAN_MOST];
    struct {
        uint8_t *data;
        size_t len;
        uint64_t proposal_id;
    } entries[ENTRIES_MOST];
    size_t n_questions, n_entries;
};

static bool is_running, is_confirmation_faked;

bool sim_rehearsal_is_running(void)
{
    return is_running;
}

/* The check */

static void check_rollback(const struct rehearsal *r, const struct txid *id)
{
    const struct decision *d = ledger_decision(r->restored, id->session, id->sequence);

    if ((d != NULL && d->verdict != VERDICT_STAGED) || check_is_meddled(id))
        return;
    sim_about(id->session, id->sequence);
    sim_fail("rehearsal: a restored group rolls back %" PRIu64 "/%" PRIu64 " without a confirmation",
             id->session, id->sequence);
}

/* The agent */

static void take_work(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    struct rehearsal *r = ctx;

    (void)to;
    for (size_t i = 0; m->type == WIRE_WORK && i < m->work.n_items; i++) {
        const struct wire_task *task = &m->work.items[i];
        unsigned server = 0;

        while (strcmp(server_name(server), task->resource) != 0)
            server++;
        if ((task->kind == TASK_ROLLBACK || task->kind == TASK_RESOLVE_STAGED) &&
            task->id.sequence != TXID_TRIAL)
            check_rollback(r, &task->id);
        if (task->kind != TASK_INSPECT || r->n_questions == SCAN_MOST)
            continue;
        r->questions[r->n_questions].id = task->id;
        r->questions[r->n_questions].server = server;
        r->questions[r->n_questions++].json = json_parse(task->text);
    }
}

static void format_evidence(const struct work_item *w, char out[EVIDENCE_LIMIT + 1])
{
    struct pg_xid_info info = {.system = "1", .timeline = 1};

    if (w != NULL && w->server != SIM_SERVICE)
        snprintf(info.xid, sizeof info.xid, "%" PRIu64, w->xid);
    pg_xid_info_format(&info, out);
}

/* The servers are ahead of the backup, so they pass every check. */
static cJSON *make_answer(unsigned server, const struct agent_question *q)
{
    char moment[EVIDENCE_LIMIT + 1];
    cJSON *answer;

    if (q->kind == QUESTION_LINEAGE)
        return lineage_answer_write(&(struct lineage_answer){.position = "ahead", .lacks = ""});
    answer = cJSON_CreateObject();
    if (q->kind == QUESTION_MOMENT && server != SIM_SERVICE) {
        format_evidence(server_works(server), moment);
        cJSON_AddStringToObject(answer, ANSWER_MOMENT, moment);
    }
    return answer;
}

static void send_pull(struct rehearsal *r, const struct wire_report *reports, size_t n)
{
    struct wire_resource resources[SIM_SERVERS];
    struct wire_message m = {.type = WIRE_PULL};

    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        const struct ledger_resource *known = ledger_get_resource(r->restored, server_name(s));

        resources[s] = (struct wire_resource){.name = server_name(s),
                                              .kind = known != NULL ? known->kind : "simulated",
                                              .up = 1,
                                              .checks_lineage = 1};
    }
    m.pull = (struct wire_pull){.instance = 1,
                                .number = r->turns,
                                .name = "rehearsal",
                                .n_resources = SIM_SERVERS,
                                .resources = resources,
                                .n_reports = n,
                                .reports = reports,
                                .availability = {.renew_ms = 1000, .weight = 1}};
    leader_request(r->leader, sim_now_us / 1000, sim_now_us / 1000, &(struct sender){0},
                   &(struct reply_to){.connection = 1}, &m);
}

/* Reports the prepared branches, and then answers the last turn's questions. */
static void scan_and_answer(struct rehearsal *r)
{
    struct wire_report reports[2 * SCAN_MOST];
    char evidence[SCAN_MOST][EVIDENCE_LIMIT + 1], *answers[SCAN_MOST];
    size_t n = 0, n_answers = r->n_questions;

    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        for (const struct work_item *w = server_works(s); w != NULL && n < SCAN_MOST; w = w->next) {
            if (w->state != WORK_PREPARED)
                continue;
            format_evidence(w, evidence[n]);
            reports[n] = (struct wire_report){.kind = REPORT_FOUND,
                                              .id = w->id,
                                              .branch = (uint16_t)w->number,
                                              .resource = server_name(s),
                                              .age_ms = (sim_now_us - w->prepared_us) / 1000,
                                              .evidence = evidence[n]};
            n++;
        }
    }
    for (size_t i = 0; i < n_answers; i++) {
        struct agent_question q;
        cJSON *answer;

        if (question_read(r->questions[i].json, &q) != NULL)
            sim_fail("rehearsal: the leader's question cannot be read");
        answer = make_answer(r->questions[i].server, &q);
        answers[i] = cJSON_PrintUnformatted(answer);
        reports[n++] = (struct wire_report){.kind = REPORT_ANSWER,
                                            .id = r->questions[i].id,
                                            .resource = server_name(r->questions[i].server),
                                            .text = answers[i]};
        cJSON_Delete(answer);
        cJSON_Delete(r->questions[i].json);
    }
    r->n_questions = 0;
    send_pull(r, reports, n);
    for (size_t i = 0; i < n_answers; i++)
        cJSON_free(answers[i]);
}

/* The log */

static void take_proposal(void *ctx, uint8_t *entry, size_t len, uint64_t proposal_id)
{
    struct rehearsal *r = ctx;

    assert(r->n_entries < ENTRIES_MOST);
    r->entries[r->n_entries].data = entry;
    r->entries[r->n_entries].len = len;
    r->entries[r->n_entries++].proposal_id = proposal_id;
}

static void apply_proposals(struct rehearsal *r, uint64_t now_ms)
{
    struct tx_error e;

    for (size_t i = 0; i < r->n_entries; i++) {
        if (leader_apply(r->leader, now_ms, ++r->index, r->entries[i].data, r->entries[i].len, &e) != TX_OK)
            sim_fail("rehearsal: %s", e.msg);
        leader_proposed(r->leader, now_ms, r->entries[i].proposal_id, true);
        free(r->entries[i].data);
    }
    r->n_entries = 0;
}

static void take_turn(void *arg, uint64_t x)
{
    struct rehearsal *r = arg;
    uint64_t now_ms = sim_now_us / 1000;

    (void)x;
    is_running = true;
    if (r->turns++ == 0)
        leader_set_role(r->leader, now_ms, now_ms, true, 1);
    scan_and_answer(r);
    leader_tick(r->leader, now_ms, now_ms);
    if (sim_options.sabotage == SABOTAGE_UNCONFIRMED_ABORTS) {
        is_confirmation_faked = true;
        restore_xid_part.tick(r->leader);
        is_confirmation_faked = false;
    }
    leader_flush(r->leader, now_ms);
    apply_proposals(r, now_ms);
    is_running = false;
    if (r->turns < TURNS)
        sim_at(TURN_US, take_turn, r, 0);
}

void sim_rehearsal_begin(struct ledger *restored)
{
    struct rehearsal *r = calloc(1, sizeof *r);
    const struct leader_options options = {
        .agent_timeout_ms = AGENT_TIMEOUT_MS, .node_id = 1, .address = "tcp://127.0.0.9:7401"};
    const struct leader_ops ops = {.ctx = r, .reply = take_work, .propose = take_proposal};
    struct buf snapshot;
    struct tx_error e;

    assert(r != NULL);
    sim_count(FAULT_rehearsed_restore);
    *r = (struct rehearsal){.restored = restored, .index = 1};
    buf_init(&snapshot);
    ledger_snapshot(restored, &snapshot);
    if (leader_new(&r->leader, ledger_group(restored), &options, &ops, &e) != TX_OK ||
        leader_restore(r->leader, snapshot.data, snapshot.len, &e) != TX_OK)
        sim_fail("rehearsal: %s", e.msg);
    buf_release(&snapshot);
    sim_at(sim_random(TURN_US), take_turn, r, 0);
}

/* Sabotage */

__typeof__(ledger_original_may_run) __real_ledger_original_may_run, __wrap_ledger_original_may_run;
__typeof__(ledger_awaits_confirmation) __real_ledger_awaits_confirmation, __wrap_ledger_awaits_confirmation;

bool __wrap_ledger_original_may_run(const struct ledger *l, const struct txid *id)
{
    return __real_ledger_original_may_run(l, id) && sim_options.sabotage != SABOTAGE_REHEARSAL_ABORTS;
}

/* Lets the leader note the databases' xids without the operator's confirmation. */
bool __wrap_ledger_awaits_confirmation(const struct ledger *l)
{
    return __real_ledger_awaits_confirmation(l) && !is_confirmation_faked;
}
