/* state: creates and frees a journal's branches and their changes. */
#define uthash_fatal(text) memory_exhausted("the journal's branches")
#include "participant/journal/state.h"

#include <inttypes.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"

void journal_init(struct journal *j, const struct journal_config *config)
{
    *j = (struct journal){.config = *config, .fd = -1};
    TAILQ_INIT(&j->queued);
    TAILQ_INIT(&j->writing);
    TAILQ_INIT(&j->committed);
}

void journal_release(struct journal *j)
{
    struct journal_branch *b, *next;

    HASH_ITER(hh, j->branches, b, next)
    {
        journal_end_branch(j, b);
    }
    journal_names_release(&j->names);
    free(j->frame);
    if (j->fd >= 0)
        j->config.disk->close(j->fd);
}

const char *journal_obstacle(const struct journal *j)
{
    if (j->write_error.code != TX_OK)
        return j->write_error.msg;
    return j->apply_error.code != TX_OK ? j->apply_error.msg : NULL;
}

void journal_note_result(struct tx_error *last, int rc, const struct tx_error *e)
{
    if (rc == TX_OK && last->code != TX_OK) {
        log_line(LOG_INFO, "journal", "state=resumed");
        *last = (struct tx_error){0};
    } else if (rc != TX_OK && strcmp(last->msg, e->msg) != 0) {
        log_line(LOG_ERROR, "journal", "state=blocked error=\"%s\"", e->msg);
        err_set(last, rc, "%s", e->msg);
    }
}

const char *journal_reason(struct tx_error *e, const char *callback, int result)
{
    e->msg[sizeof e->msg - 1] = '\0';
    if (*e->msg == '\0')
        snprintf(e->msg, sizeof e->msg, "%s returned %d, and wrote no reason to error->msg", callback, result);
    return e->msg;
}

void journal_format_position(const struct journal_position *p, char out[TX_POSITION_SIZE])
{
    snprintf(out, TX_POSITION_SIZE, "%016" PRIx64 "-%" PRIu64 "-%016" PRIx64, p->journal, p->commits,
             p->digest);
}

struct journal_branch *journal_find_branch(const struct journal *j, const char *name)
{
    struct journal_branch *b;

    HASH_FIND_STR(j->branches, name, b);
    return b;
}

struct journal_branch *journal_begin_branch(struct journal *j, const char *name)
{
    struct journal_branch *b = memory_require(1, sizeof *b, "the journal's branches");

    snprintf(b->name, sizeof b->name, "%s", name);
    STAILQ_INIT(&b->changes);
    buf_init(&b->record);
    buf_put_str(&b->record, b->name);
    j->flight_bytes += b->record.len;
    HASH_ADD_STR(j->branches, name, b);
    return b;
}

int journal_copy_change(struct journal *j, struct journal_branch *b, const struct tx_change *c,
                        struct journal_change **out, struct tx_error *e)
{
    size_t n = (size_t)c->n_values, text_bytes = packed_text_size(c->statement), before = b->record.len;
    struct journal_change *copy;
    char *at;

    for (size_t i = 0; i < n; i++)
        text_bytes += packed_text_size(c->values[i]);
    if (before + text_bytes + (n + 2) * sizeof(uint32_t) > JOURNAL_BRANCH_BYTES)
        return err_set(e, TX_ETOOBIG,
                       "the transaction's changes exceed the journal's limit of %d MiB. Split the transaction",
                       JOURNAL_BRANCH_BYTES >> 20);
    buf_put_str(&b->record, c->statement);
    buf_put_u32(&b->record, (uint32_t)n);
    for (size_t i = 0; i < n; i++)
        buf_put_str(&b->record, c->values[i]);
    j->flight_bytes += b->record.len - before;
    copy = b->record.failed ? NULL : calloc(1, sizeof *copy + n * sizeof *copy->values + text_bytes);
    if (copy == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    at = (char *)&copy->values[n];
    copy->change = *c;
    copy->change.branch = b->name;
    copy->change.statement = pack_text(&at, c->statement);
    copy->change.values = copy->values;
    for (size_t i = 0; i < n; i++)
        copy->values[i] = pack_text(&at, c->values[i]);
    STAILQ_INSERT_TAIL(&b->changes, copy, link);
    *out = copy;
    return TX_OK;
}

/* The result is never passed on as a code, because an errno or a store's own code may look like one of ours. */
int journal_reserve_change(struct journal *j, struct journal_change *c, struct tx_error *e)
{
    struct tx_error why = {0};
    int result = j->config.store.reserve(j->config.store.arg, &c->change, &why);

    c->is_reserved = result == 0;
    if (c->is_reserved)
        return TX_OK;
    if (result == TX_EBUSY && why.code == TX_OK && *why.msg == '\0')
        return err_set(e, TX_ESTATEMENT, "reserve returned %d. To ask for a retry, set error->code to TX_EBUSY",
                       result);
    return err_set(e, why.code == TX_EBUSY ? TX_EBUSY : TX_ESTATEMENT, "%s",
                   journal_reason(&why, "reserve", result));
}

void journal_log_changes(const struct journal_branch *b, const char *state)
{
    for (const struct journal_change *c = STAILQ_FIRST(&b->changes); c != NULL; c = STAILQ_NEXT(c, link)) {
        log_line(LOG_WARN, "journal", "state=%s branch=%s statement=\"%s\"", state, b->name,
                 c->change.statement);
        for (int i = 0; i < c->change.n_values; i++)
            log_line(LOG_WARN, "journal", "state=%s branch=%s value_%d=\"%s\"", state, b->name, i + 1,
                     c->values[i]);
    }
}

void journal_queue_branch(struct journal *j, struct journal_branch *b, enum journal_phase phase)
{
    b->phase = phase;
    TAILQ_INSERT_TAIL(&j->queued, b, link);
}

void journal_commit_branch(struct journal *j, struct journal_branch *b)
{
    j->head.commits++;
    j->head.digest = XXH3_64bits_withSeed(b->name, strlen(b->name), j->head.digest);
    journal_names_add(&j->names, b->name);
    b->position = j->head;
    b->phase = PHASE_APPLYING;
    TAILQ_INSERT_TAIL(&j->committed, b, link);
}

void journal_answer_branch(struct journal *j, struct journal_branch *b, int answer, const char *reason)
{
    if (!b->is_awaited)
        return;
    b->is_awaited = false;
    if (b->phase == PHASE_PREPARING && answer != TX_OK)
        err_set(&b->refusal, answer, "%s", reason);
    j->config.answer(j->config.arg, b->name, answer, reason);
}

void journal_fail_queue(struct journal *j, struct journal_queue *q, const char *reason)
{
    for (struct journal_branch *b = TAILQ_FIRST(q); b != NULL; b = TAILQ_NEXT(b, link))
        journal_answer_branch(j, b, TX_EBUSY, reason);
}

void journal_end_branch(struct journal *j, struct journal_branch *b)
{
    for (struct journal_change *c = STAILQ_FIRST(&b->changes), *next; c != NULL; c = next) {
        next = STAILQ_NEXT(c, link);
        if (c->is_reserved)
            j->config.store.release(j->config.store.arg, &c->change);
        free(c);
    }
    j->flight_bytes -= b->record.len;
    buf_release(&b->record);
    HASH_DEL(j->branches, b);
    free(b);
}
