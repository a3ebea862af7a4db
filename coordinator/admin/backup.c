/* backup: the commands that copy the ledger or fix a moment in the databases: backup, restore points and
 * snapshots. They send the ledger as a file, in pieces. The node keeps one backup until the next one begins. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/admin/restore_point.h"
#include "coordinator/leader/operator/transient.h"
#include "coordinator/ledger/backup.h"
#include "coordinator/ledger/salvage.h"

enum {
    BACKUP_PIECE = 192 << 10, /* bytes of a backup in one answer, before hexadecimal encoding doubles them */
    POINT_PIECE = 64 << 10,   /* bytes of a restore point in one answer, which also lists the resources */
    UNCONFIRMED_LIMIT = 500,  /* decisions that a salvage lists, which share an answer with the first piece */
};

/* A JSON number is a double, which holds 48 bits without rounding. */
static uint64_t random_48_bits(void)
{
    uint8_t bytes[6];

    randombytes_buf(bytes, sizeof bytes);
    return le_get(bytes, sizeof bytes);
}

static int keep_backup(struct kept_backup *b, const struct ledger *l, uint64_t index, struct tx_error *e)
{
    buf_release(&b->file);
    buf_init(&b->file);
    b->number = random_48_bits(); /* random, so that backups of different nodes get different numbers */
    b->index = index;
    backup_make(l, index, &b->file);
    return b->file.failed ? err_set(e, TX_ENOMEM, "no memory for a backup") : TX_OK;
}

static int add_piece(cJSON *to, const struct kept_backup *b, size_t at, size_t most, struct tx_error *e)
{
    size_t n = b->file.len - at < most ? b->file.len - at : most;
    char *text = malloc(2 * n + 1);

    if (text == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    sodium_bin2hex(text, 2 * n + 1, b->file.data + at, n);
    cJSON_AddStringToObject(to, "data", text);
    json_add_number(to, "number", b->number);
    json_add_number(to, "size", b->file.len);
    free(text);
    return TX_OK;
}

static int make_from_ledger(struct admin_request *rq, struct tx_error *e)
{
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    return keep_backup(&rq->admin->backup, leader_ledger(rq->with->leader), log.applied_index, e);
}

struct unconfirmed {
    const struct salvage *salvage;
    cJSON *list;
    uint64_t total;
};

static bool add_unconfirmed(void *arg, const struct decision *d)
{
    struct unconfirmed *u = arg;
    char id[TXID_TEXT_SIZE];
    cJSON *item;

    if (!salvage_leaves_out(u->salvage, d) || ++u->total > UNCONFIRMED_LIMIT)
        return true;
    txid_format(&d->id, id);
    item = cJSON_CreateObject();
    cJSON_AddStringToObject(item, "id", id);
    cJSON_AddStringToObject(item, "decision", verdict_name(d->verdict));
    if (!cJSON_AddItemToArray(u->list, item))
        cJSON_Delete(item);
    return true;
}

static void describe_salvage(cJSON *to, const struct salvage *s)
{
    struct unconfirmed u = {.salvage = s, .list = cJSON_AddArrayToObject(to, "unconfirmed")};

    ledger_each_decision(s->whole, add_unconfirmed, &u);
    json_add_number(to, "unconfirmed_total", u.total);
    json_add_number(to, "confirmed_index", s->confirmed_index);
}

static void each_unapplied(const void *replog, salvage_entry_cb f, void *arg)
{
    replog_each_ahead(replog, f, arg);
}

static int make_from_log(struct admin_request *rq, struct tx_error *e)
{
    struct salvage_source from = {
        .applied = leader_ledger(rq->with->leader), .each_entry = each_unapplied, .log = rq->with->replog};
    struct replog_status log;
    struct salvage s;
    int rc;

    replog_get_status(rq->with->replog, &log);
    from.applied_index = log.applied_index;
    rc = salvage_run(&s, &from, e);
    if (rc == TX_OK)
        rc = keep_backup(&rq->admin->backup, s.safe, log.last_index, e);
    if (rc == TX_OK)
        describe_salvage(cJSON_AddObjectToObject(rq->answer, "salvage"), &s);
    salvage_release(&s);
    return rc;
}

/* Answers with one piece of the kept backup. Calls `make` before the first. */
static int serve_backup(struct admin_request *rq, admin_run make, struct tx_error *e)
{
    struct kept_backup *b = &rq->admin->backup;
    uint64_t at = admin_request_number(rq, "at", 0);
    const char *remedy, *outside = admin_outside(rq->with->replog, &remedy);
    int rc = TX_OK;

    rq->quiet = at != 0;
    if (outside != NULL)
        return err_set(e, TX_EREFUSED, "%s: %s", outside, remedy);
    if (at == 0)
        rc = make(rq, e);
    else if (admin_request_number(rq, "number", 0) != b->number || at >= b->file.len)
        rc =
            err_set(e, TX_EREFUSED,
                    "another backup has started on this node, or the leader has changed; run the backup again");
    if (rc == TX_OK)
        rc = add_piece(rq->answer, b, (size_t)at, BACKUP_PIECE, e);
    if (rc != TX_OK)
        return rc;
    json_add_number(rq->answer, "index", b->index);
    return TX_OK;
}

/* backup: {at, number} -> number, index, size, data (hexadecimal). `at` 0 begins a new backup; its answer has
 * the `number` that fetches the other pieces. Only the leader answers: another node's ledger may be of any age.
 */
int admin_backup(struct admin_request *rq, struct tx_error *e)
{
    return serve_backup(rq, make_from_ledger, e);
}

/* salvage: like backup, from any node's log. The first answer also has salvage: {confirmed_index, unconfirmed:
 * [{id, decision}], unconfirmed_total}. */
int admin_salvage(struct admin_request *rq, struct tx_error *e)
{
    return serve_backup(rq, make_from_log, e);
}

/* Restore points and snapshots */

/* Adds the first piece of a restore point's backup to the answer, and keeps the backup if it has more
 * pieces. */
static void add_point_backup(struct admin_request *rq, struct buf *file)
{
    const struct kept_backup b = {.file = *file, .number = random_48_bits()};
    struct kept_backup *kept;

    if (add_piece(cJSON_AddObjectToObject(rq->answer, "backup"), &b, 0, POINT_PIECE, &rq->error) != TX_OK ||
        file->len <= POINT_PIECE)
        return;
    kept = &rq->admin->point_backups[rq->admin->n_point_backups++ % ADMIN_POINT_BACKUPS];
    buf_release(&kept->file);
    *kept = b;
    buf_init(file);
}

static bool is_passing_failure(const struct admin_request *rq, int code)
{
    /* TX_ENOTFOUND: the agent that keeps a snapshot is not connected. After a finished dump (`verify`), txadmin
     * waits for that agent even if the leader is not new any more. */
    return !leader_is_active(rq->with->leader) ||
           (code == TX_ENOTFOUND && transient_is_new(rq->with->leader, rq->now)) ||
           (code != TX_EREFUSED && json_is_true(rq->question, "verify"));
}

static void on_point_done(void *arg, const struct tx_error *e, struct buf *backup)
{
    struct admin_request *rq = arg;

    rq->error = *e;
    rq->is_early = e->code != TX_OK && is_passing_failure(rq, e->code);
    if (e->code == TX_OK)
        json_add_number(rq->answer, "created_ms", rq->wall);
    if (e->code == TX_OK && backup->len > 0)
        add_point_backup(rq, backup);
    admin_request_unref(rq);
}

static bool await_member(void *arg, const struct ledger_resource *r)
{
    struct admin_request *rq = arg;

    return point_skips_kind(r->kind) || point_leaves_out(rq->question, r->name) ||
           admin_await_agent(rq, r->name, &rq->error) == TX_OK;
}

/* ◆ Starts an attempt at a restore point or snapshot under a unique name, its target. Targets are never reused:
 * a failed attempt leaves restore points behind, and PostgreSQL's recovery stops at the first one of that
 * name. */
static int run_point(struct admin_request *rq, enum point_step step, struct tx_error *e)
{
    bool is_new = step == POINT_CHECK || step == POINT_RESERVE;
    char target[NAME_LIMIT + 1];
    const char *name;
    int rc = admin_request_string(rq, is_new ? "name" : "target", &name, e);

    if (rc != TX_OK)
        return rc;
    if (!wire_name_valid(name) || (is_new && strlen(name) > POINT_NAME_LIMIT))
        return err_set(e, TX_EINVAL, "the name is too long, or has characters that are not allowed");
    if (is_new) {
        ledger_each_resource(leader_ledger(rq->with->leader), await_member, rq);
        if (rq->error.code != TX_OK)
            return rq->error.code;
        snprintf(target, sizeof target, "%s-%012" PRIx64, name, random_48_bits());
        admin_audit_add(rq, "target", target);
    }
    admin_request_ref(rq);
    point_begin(&rq->admin->points, rq->with->leader, rq->now,
                &(struct point_request){.step = step,
                                        .target = is_new ? target : name,
                                        .question = rq->question,
                                        .answer = rq->answer,
                                        .done = on_point_done,
                                        .arg = rq});
    return TX_OK;
}

/* point_create: {name, without, max_pause_ms} -> see restore_point.h; also backup: {number, size, data}. */
int admin_point_create(struct admin_request *rq, struct tx_error *e)
{
    return run_point(rq, POINT_CHECK, e);
}

/* point_ledger: {number, at} -> number, size, data. */
int admin_point_ledger(struct admin_request *rq, struct tx_error *e)
{
    uint64_t at = admin_request_number(rq, "at", 0);

    rq->quiet = true;
    for (size_t i = 0; i < ADMIN_POINT_BACKUPS; i++) {
        const struct kept_backup *b = &rq->admin->point_backups[i];

        if (b->number == admin_request_number(rq, "number", 0) && at < b->file.len)
            return add_piece(rq->answer, b, (size_t)at, BACKUP_PIECE, e);
    }
    return err_set(
        e, TX_EREFUSED,
        "the leader has changed, or %d newer restore points have replaced this one's ledger; try again",
        ADMIN_POINT_BACKUPS);
}

/* snapshot_open: {name, without, max_pause_ms} -> see restore_point.h. */
int admin_snapshot_open(struct admin_request *rq, struct tx_error *e)
{
    return run_point(rq, POINT_RESERVE, e);
}

/* snapshot_keep and snapshot_close: {target, resources}, as snapshot_open returned them. With
 * {verify: true}, snapshot_keep also returns "changed" for each resource whose kind can check that. */
int admin_snapshot_keep(struct admin_request *rq, struct tx_error *e)
{
    rq->quiet = true;
    return run_point(rq, json_is_true(rq->question, "verify") ? POINT_VERIFY : POINT_KEEP, e);
}

int admin_snapshot_close(struct admin_request *rq, struct tx_error *e)
{
    return run_point(rq, POINT_CLOSE, e);
}

bool admin_continues_backup(const struct admin_request *rq)
{
    admin_run run = rq->command->run;

    if (run == admin_backup || run == admin_salvage)
        return admin_request_number(rq, "at", 0) != 0;
    return run == admin_point_ledger || run == admin_snapshot_keep || run == admin_snapshot_close;
}

/* confirm_restore: {} -> {} */
int admin_confirm_restore(struct admin_request *rq, struct tx_error *e)
{
    return admin_act_begin(rq,
                           leader_confirm_restore(rq->with->leader, rq->now, rq->wall, admin_act_done, rq, e));
}

/* confirm_restart: {} -> {} */
int admin_confirm_restart(struct admin_request *rq, struct tx_error *e)
{
    (void)e;
    leader_trust_from(rq->with->leader, TRUST_ALL);
    return TX_OK;
}
