/* admin_backup: the verb backup, which sends the ledger as a file, in pieces. The node keeps one backup until
 * the next one begins. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "coordinator/admin/admin_task.h"
#include "coordinator/ledger/backup.h"

enum {
    BACKUP_PIECE = 192 << 10, /* in bytes; the answer has them in hexadecimal, twice as long */
    LAG_ENTRIES = 1000,       /* a follower may be this far behind under load without a warning */
};

/* Makes a backup of the state that this node has applied. */
static int begin(struct admin_task *t, struct admin_backup *b, struct tx_error *e)
{
    struct replog_status log;
    uint64_t number;

    if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number)
        return err_set(e, TX_EIO, "getrandom gives no random bytes");
    replog_status(t->with->replog, &log);
    buf_release(&b->file);
    buf_init(&b->file);
    b->number =
        number >>
        12; /* fits exactly into a JSON number (a double); random, so that no other node's backup has it */
    b->index = log.applied_index;
    backup_make(driver_ledger(t->with->driver), b->index, &b->file);
    return b->file.failed ? err_set(e, TX_ENOMEM, "no memory for a backup") : TX_OK;
}

static int add_piece(struct admin_task *t, const struct admin_backup *b, size_t at, struct tx_error *e)
{
    static const char digits[] = "0123456789abcdef";
    size_t n = b->file.len - at < BACKUP_PIECE ? b->file.len - at : BACKUP_PIECE;
    char *text = malloc(2 * n + 1);

    if (text == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    for (size_t i = 0; i < n; i++) {
        text[2 * i] = digits[b->file.data[at + i] >> 4];
        text[2 * i + 1] = digits[b->file.data[at + i] & 15];
    }
    text[2 * n] = '\0';
    cJSON_AddStringToObject(t->answer, "data", text);
    free(text);
    return TX_OK;
}

static void warn_of_lag(struct admin_task *t)
{
    const struct group_node *leader = group_find(t->with->group, driver_leader_id(t->with->driver));
    uint64_t index = admin_task_backup(t)->index;
    char text[TEXT_LIMIT + 1];

    if (leader == NULL || leader->last_index <= index + LAG_ENTRIES)
        return;
    snprintf(text, sizeof text,
             "this node is behind: what was decided after index %" PRIu64
             " is not in it, and the leader's log goes on to %" PRIu64 "; ask the leader",
             index, leader->last_index);
    cJSON_AddStringToObject(t->answer, "warning", text);
}

/* Without a leader, this node does not know how much of its log is committed, so the backup may lack committed
 * entries. */
static void add_warning(struct admin_task *t)
{
    struct replog_status log;
    char text[TEXT_LIMIT + 1];

    if (*driver_leader(t->with->driver) != '\0') {
        warn_of_lag(t);
        return;
    }
    replog_status(t->with->replog, &log);
    snprintf(text, sizeof text,
             "node %" PRIu64 " has no leader: what was decided after index %" PRIu64
             " is not in it, and its log goes on to %" PRIu64 " at least",
             log.node_id, admin_task_backup(t)->index, log.last_index);
    cJSON_AddStringToObject(t->answer, "warning", text);
}

/* backup: {at, number} -> number, index, size, data (hexadecimal), warning. `at` 0 begins a new backup; its
 * answer has the `number` that fetches the other pieces. */
int admin_backup(struct admin_task *t, struct tx_error *e)
{
    struct admin_backup *b = admin_task_backup(t);
    uint64_t at = admin_task_number(t, "at", 0);
    const char *remedy, *outside = admin_outside(t->with->replog, &remedy);
    int rc = TX_OK;

    t->quiet = at != 0;
    if (outside != NULL)
        return err_set(e, TX_EREFUSED, "%s: %s", outside, remedy);
    if (at == 0)
        rc = begin(t, b, e);
    else if (admin_task_number(t, "number", 0) != b->number || at >= b->file.len)
        rc = err_set(e, TX_EREFUSED,
                     "another backup was begun at this node meanwhile, or the node lost the lead; begin again");
    if (rc == TX_OK)
        rc = add_piece(t, b, (size_t)at, e);
    if (rc != TX_OK)
        return rc;
    json_add_number(t->answer, "number", b->number);
    json_add_number(t->answer, "index", b->index);
    json_add_number(t->answer, "size", b->file.len);
    add_warning(t);
    return TX_OK;
}
