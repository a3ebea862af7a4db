/* batches: sends a script to its resources in rounds, and waits for all of them after each round. It splits the
 * script separately for each resource, because the split depends on the server's settings.
 *
 * A script takes about REQUESTS rounds. So a short one runs statement by statement, and the progress and an
 * interrupt can name the exact line. */
#include "coordinator/txadmin/exec/batches.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/txadmin/exec/findings.h"
#include "coordinator/txadmin/exec/old_agent.h"
#include "coordinator/txadmin/exec/session.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"

enum { REQUESTS = 100, BATCH_LIMIT = 2000 /* statements */ };

struct shard {
    struct migration migration;
    bool is_old;          /* its agent takes no batches */
    bool has_no_encoding; /* its server refuses to send rows that are not UTF-8 */
    struct migration_statement *batch;
    size_t n, limit; /* of `batch` */
    struct buf texts;
    struct txn_value *values;
    txn_rows *rows;
};

struct script_run {
    struct runner *runner;
    struct plan_step *step;
    struct shard shards[BRANCH_LIMIT];
    txn_rows *roles[BRANCH_LIMIT];
    char activity[sizeof((struct runner *)NULL)->activity];
};

static int read_strings_setting(struct script_run *run, struct tx_error *e)
{
    txn_rows *rows[BRANCH_LIMIT] = {0};
    int rc = session_show(run->runner, &run->step->on, "standard_conforming_strings", rows, e);

    for (size_t i = 0; i < run->step->on.n && rc == TX_OK; i++) {
        const char *value = txn_rows_value(rows[i], 0, 0);

        run->shards[i].migration.lexer.has_standard_strings = value == NULL || strcmp(value, "off") != 0;
        run->shards[i].is_old = run->runner->transcripts[i] == NULL;
        run->shards[i].has_no_encoding = json_is_true(run->runner->transcripts[i], "counts_bytes");
        txn_rows_free(rows[i]);
    }
    return rc;
}

/* Checks the script again, now that the servers' settings are known. */
static int open_shards(struct script_run *run, struct tx_error *e)
{
    size_t limits[2] = {0}; /* for each value of standard_conforming_strings */
    int rc = session_show(run->runner, &run->step->on, "role", run->roles, e);

    for (size_t i = 0; i < run->step->on.n; i++)
        run->shards[i].migration = migration_new(run->step->script, true);
    if (rc == TX_OK)
        rc = read_strings_setting(run, e);
    for (struct shard *h = run->shards; h < run->shards + run->step->on.n && rc == TX_OK; h++) {
        bool is_standard = h->migration.lexer.has_standard_strings;
        size_t n_statements;

        if (limits[is_standard] == 0) {
            rc = migration_check(run->step->script,
                                 is_standard ? MIGRATION_STRINGS_STANDARD : MIGRATION_STRINGS_ESCAPED,
                                 &n_statements, e);
            limits[is_standard] = n_statements <= REQUESTS ? 1 : MIN(n_statements / REQUESTS + 1, BATCH_LIMIT);
        }
        h->limit = limits[is_standard];
        h->batch = memory_require(h->limit, sizeof *h->batch, "a script");
        h->values = memory_require(h->limit, sizeof *h->values, "a script");
    }
    return rc;
}

/* Sending a batch */

static int fill_batch(struct shard *h, struct tx_error *e)
{
    for (h->n = 0; h->n < h->limit; h->n++) {
        const struct migration before = h->migration;
        struct migration_statement *s = &h->batch[h->n];

        if (h->n > 0 && (s[-1].changes_session || (h->is_old && s[-1].controls_transaction)))
            break;
        if (migration_next(&h->migration, s, e) != TX_OK)
            return TX_EINVAL;
        if (s->piece.kind == PIECE_END)
            break;
        if (h->n > 0 && h->is_old && s->controls_transaction) {
            h->migration = before;
            break;
        }
    }
    return TX_OK;
}

static bool is_ascii(const struct shard *h)
{
    for (const struct migration_statement *s = h->batch; s < h->batch + h->n; s++) {
        for (size_t i = 0; i < s->piece.length; i++) {
            if ((unsigned char)s->piece.text[i] >= 0x80)
                return false;
        }
    }
    return true;
}

static bool hides_rows(const struct shard *h, const struct migration_statement *s)
{
    return h->has_no_encoding && s->may_return_rows;
}

static struct txn_typed_statement encode_batch(struct shard *h, const char *resource)
{
    size_t n_texts = h->is_old ? 1 : h->n;
    const char *text;

    buf_reset(&h->texts);
    if (h->is_old)
        old_agent_encode(h->batch, h->n, &h->texts);
    for (const struct migration_statement *s = h->batch; !h->is_old && s < h->batch + h->n; s++) {
        if (hides_rows(h, s))
            old_agent_encode(s, 1, &h->texts);
        else
            migration_put_statement(s, &h->texts);
    }
    if (h->texts.failed)
        memory_exhausted("a script");
    text = (const char *)h->texts.data;
    for (size_t i = 0; i < n_texts; i++, text += strlen(text) + 1)
        h->values[i] = (struct txn_value){.type = TXN_TEXT, .data = text};
    return (struct txn_typed_statement){resource, h->values[0].data, (int)n_texts - 1, h->values + 1, &h->rows};
}

static void note_answer(struct script_run *run, size_t i, const cJSON *transcript)
{
    struct shard *h = &run->shards[i];
    const cJSON *tags = json_member(transcript, "tags"), *tag = tags != NULL ? tags->child : NULL;
    char guess[OLD_AGENT_TAG_SIZE];

    findings_add_messages(run->step, i, transcript, h->batch, h->n);
    for (size_t k = 0; k < h->n && h->rows != NULL; k++) {
        const char *text = hides_rows(h, &h->batch[k]) ? NULL : cJSON_GetStringValue(tag);

        findings_add_statement(run->step, i, h->batch[k].piece.head[0].line,
                               text != NULL ? text : old_agent_tag(h->batch, h->n, k, h->rows, guess));
        tag = tag != NULL ? tag->next : NULL;
    }
    txn_rows_free(h->rows);
    h->rows = NULL;
}

/* Fills the batches. Restores the encoding if it matters for them, because a function may have changed it. */
static int prepare_batches(struct script_run *run, struct tx_error *e)
{
    bool needs_encoding = false;

    for (struct shard *h = run->shards; h < run->shards + run->step->on.n; h++) {
        if (fill_batch(h, e) != TX_OK)
            return e->code;
        needs_encoding = needs_encoding || !is_ascii(h);
    }
    return needs_encoding ? session_restore(run->runner, &run->step->on, e) : TX_OK;
}

static int send_batches(struct script_run *run, bool *is_over, struct tx_error *e)
{
    struct txn_typed_statement statements[BRANCH_LIMIT];
    const struct plan_targets *on = &run->step->on;
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < on->n; i++) {
        struct shard *h = &run->shards[i];

        if (h->n == 0)
            continue;
        on->items[i]->line = h->batch[0].piece.head[0].line;
        on->items[i]->last_line = h->batch[h->n - 1].piece.head[0].line;
        snprintf(run->runner->activity, sizeof run->runner->activity, "%.40s, line %u", run->activity,
                 on->items[i]->line);
        statements[n++] = encode_batch(h, on->items[i]->name);
    }
    *is_over = n == 0;
    rc = runner_exec_batches(run->runner, statements, n, e);
    n = 0;
    for (size_t i = 0; i < on->n; i++) {
        const cJSON *transcript = run->shards[i].n > 0 ? run->runner->transcripts[n++] : NULL;

        note_answer(run, i, transcript);
        if (rc == TX_OK)
            on->items[i]->line = 0;
    }
    return rc;
}

/* Follows or undoes what the batches' last statements may have changed. */
static int follow_session(struct script_run *run, struct tx_error *e)
{
    struct plan_targets reset = {0};
    bool has_changed = false;
    int rc;

    for (size_t i = 0; i < run->step->on.n; i++) {
        const struct shard *h = &run->shards[i];

        has_changed = has_changed || (h->n > 0 && h->batch[h->n - 1].changes_session);
        if (h->n > 0 && h->batch[h->n - 1].resets_path)
            reset.items[reset.n++] = run->step->on.items[i];
    }
    if (!has_changed)
        return TX_OK;
    rc = session_restore(run->runner, &run->step->on, e);
    if (rc == TX_OK)
        rc = session_restore_defaults(run->runner, &reset, e);
    return rc == TX_OK ? read_strings_setting(run, e) : rc;
}

/* The end */

static void add_notes(struct plan_step *s, size_t i, const struct migration *m)
{
    if (m->no_transaction_line != 0)
        findings_add_note(s, i, "WARNING", m->no_transaction_line,
                          "the file asks for no transaction, but it runs in one");
    if (m->variables_line != 0)
        findings_add_note(s, i, "WARNING", m->variables_line, "environment variables are not inserted");
    if (m->set_local_line != 0 && m->commit_line != 0 && s->next != NULL)
        findings_add_note(s, i, "WARNING", m->set_local_line,
                          "SET LOCAL outlasts the file's COMMIT, and applies to the later steps too");
    if (m->down_line != 0)
        findings_add_note(s, i, "NOTICE", m->down_line, "only the Up part runs; the Down part begins here");
}

static void close_shards(struct script_run *run)
{
    for (size_t i = 0; i < run->step->on.n; i++) {
        struct shard *h = &run->shards[i];

        add_notes(run->step, i, &h->migration);
        free(h->batch);
        free(h->values);
        buf_release(&h->texts);
        txn_rows_free(run->roles[i]);
    }
}

int batches_run(struct runner *r, struct plan_step *s, struct tx_error *e)
{
    struct script_run run = {.runner = r, .step = s};
    bool is_over = false;
    int rc = open_shards(&run, e);

    memcpy(run.activity, r->activity, sizeof run.activity);
    while (rc == TX_OK && !is_over) {
        rc = prepare_batches(&run, e);
        if (rc == TX_OK)
            rc = send_batches(&run, &is_over, e);
        if (rc == TX_OK)
            rc = follow_session(&run, e);
    }
    if (rc == TX_OK)
        rc = session_restore(r, &s->on, e);
    if (rc == TX_OK)
        rc = session_restore_roles(r, &s->on, run.roles, e);
    close_shards(&run);
    return rc;
}
