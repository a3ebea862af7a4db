/* branch_table: adds, finds and forgets the agent's branches. */
#include "participant/agent/branch_table.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { BRANCHES_LIMIT = 32768 };

/* Kept replies */

static void replies_drop(struct replies *all, struct kept_reply *reply)
{
    if (reply->quota != NULL) {
        DL_DELETE(reply->quota->oldest, reply);
        reply->quota->bytes -= reply->len;
        all->bytes -= reply->len;
    }
    free(reply->data);
    *reply = (struct kept_reply){0};
}

static void replies_count(struct replies *all, struct reply_quota *quota, struct kept_reply *reply)
{
    if (quota->prev == NULL)
        DL_APPEND(all->quotas, quota);
    DL_APPEND(quota->oldest, reply);
    reply->quota = quota;
    quota->bytes += reply->len;
    all->bytes += reply->len;
}

/* Returns the quota that holds the most bytes, or `largest` if none holds more than that. */
static struct reply_quota *replies_find_largest(const struct replies *all, struct reply_quota *largest)
{
    for (struct reply_quota *quota = all->quotas; quota != NULL; quota = quota->next) {
        if (quota->bytes > largest->bytes)
            largest = quota;
    }
    return largest;
}

void replies_keep(struct replies *all, struct reply_quota *quota, struct kept_reply *reply, const void *data,
                  size_t len)
{
    replies_drop(all, reply);
    reply->data = len > 0 ? malloc(len) : NULL;
    if (reply->data == NULL)
        return;
    memcpy(reply->data, data, len);
    reply->len = len;
    if (quota == NULL)
        return;
    replies_count(all, quota, reply);
    while (all->bytes > REPLIES_BYTES)
        replies_drop(all, replies_find_largest(all, quota)->oldest);
}

/* Epochs */

void branch_table_init(struct branch_table *t, uint64_t epoch)
{
    memset(t, 0, sizeof *t);
    t->first = t->entered = t->forgotten = epoch / 2 + 1; /* halved, so that counting up cannot overflow */
}

uint64_t branch_table_epoch(const struct branch_table *t)
{
    return t->entered;
}

bool branch_table_issued_epoch(const struct branch_table *t, uint64_t epoch)
{
    return t->first <= epoch && epoch <= t->entered;
}

bool branch_table_had_at_epoch(const struct branch_table *t, const struct agent_branch *branch, uint64_t epoch)
{
    return branch->entry <= epoch && branch_table_issued_epoch(t, epoch);
}

bool branch_table_complete_since(const struct branch_table *t, uint64_t epoch)
{
    return t->forgotten <= epoch && epoch <= t->entered;
}

void branch_table_outdate_epochs(struct branch_table *t)
{
    t->forgotten = ++t->entered;
}

/* Finding a branch */

_Static_assert(sizeof(struct branch_key) == sizeof(struct txid) + 2 * sizeof(uint32_t),
               "padding would be hashed");

struct agent_branch *branch_table_find_key(const struct branch_table *t, const struct branch_key *key)
{
    struct agent_branch *branch;

    HASH_FIND(hh, t->table, key, sizeof *key, branch);
    return branch;
}

struct agent_branch *branch_table_find(const struct branch_table *t, const struct txid *id, uint16_t number)
{
    return branch_table_find_key(t, &(struct branch_key){.id = *id, .number = number});
}

/* The lists of open and ended branches */

static void table_link(struct branch_table *t, struct agent_branch *branch, enum branch_list list)
{
    branch->list = list;
    DL_APPEND(t->lists[list], branch);
    if (list != BRANCHES_OPEN)
        return;
    t->n_open++;
    branch->quota->n++;
}

static void table_unlink(struct branch_table *t, struct agent_branch *branch)
{
    branch_table_resume(branch);
    DL_DELETE(t->lists[branch->list], branch);
    if (branch->list != BRANCHES_OPEN)
        return;
    t->n_open--;
    branch->quota->n--;
}

/* Frees the kept reply of a branch that has left ACTIVE, unless agent_exec_is_repeated() may still need it. */
static void table_drop_reply(struct branch_table *t, struct branch_statements *b)
{
    if (b != NULL && !b->last && !b->ended)
        replies_drop(&t->replies, &b->reply);
}

void branch_table_moved(struct branch_table *t, struct agent_branch *branch)
{
    enum branch_list list = !branch_is_final(branch->state) ? BRANCHES_OPEN
                            : branch->statements == NULL    ? BRANCHES_ENDED
                                                            : BRANCHES_SERVED;

    if (branch->state != AT_ACTIVE)
        table_drop_reply(t, branch->statements);
    if (list == branch->list)
        return;
    table_unlink(t, branch);
    table_link(t, branch, list);
}

void branch_table_pause(struct agent_branch *branch)
{
    if (branch->paused || branch->statements != NULL)
        return;
    branch->paused = true;
    DL_APPEND2(branch->quota->paused, branch, pause_prev, pause_next);
    branch->quota->n_paused++;
}

void branch_table_resume(struct agent_branch *branch)
{
    if (!branch->paused)
        return;
    branch->paused = false;
    DL_DELETE2(branch->quota->paused, branch, pause_prev, pause_next);
    branch->quota->n_paused--;
}

/* Adding and removing */

void branch_table_remove(struct branch_table *t, struct agent_branch *branch)
{
    HASH_DELETE(hh, t->table, branch);
    table_unlink(t, branch);
    t->n--;
    if (branch->entry > t->forgotten)
        t->forgotten = branch->entry;
    if (branch->statements != NULL)
        replies_drop(&t->replies, &branch->statements->reply);
    free(branch->statements);
    free(branch->evidence);
    free(branch->text);
    free(branch->backend);
    free(branch->stuck);
    free(branch->label);
    free(branch);
}

void branch_table_release(struct branch_table *t)
{
    while (t->table != NULL)
        branch_table_remove(t, t->table);
}

void branch_table_expire(struct branch_table *t, uint64_t before_ms)
{
    for (enum branch_list i = BRANCHES_ENDED; i < BRANCHES_LISTS; i++) {
        while (t->lists[i] != NULL && t->lists[i]->ended_ms < before_ms)
            branch_table_remove(t, t->lists[i]);
    }
}

static bool table_make_room(struct branch_table *t, const struct branch_quota *quota)
{
    struct agent_branch *ended;

    if (quota->n >= BRANCHES_LIMIT - t->n_open) {
        if (quota->paused == NULL)
            return false;
        branch_table_remove(t, quota->paused);
    }
    if (t->n < BRANCHES_LIMIT)
        return true;
    ended = t->lists[BRANCHES_ENDED] != NULL ? t->lists[BRANCHES_ENDED] : t->lists[BRANCHES_SERVED];
    if (ended != NULL)
        branch_table_remove(t, ended);
    return ended != NULL;
}

bool branch_table_may_take_task(const struct branch_table *t, const struct branch_quota *quota)
{
    return quota->n - quota->n_paused < (BRANCHES_LIMIT - t->n_open + quota->n_paused) / 2;
}

struct agent_branch *branch_table_add(struct branch_table *t, struct branch_quota *quota,
                                      const struct branch_key *key)
{
    struct agent_branch *branch;

    if (!table_make_room(t, quota))
        return NULL;
    branch = calloc(1, sizeof *branch);
    if (branch == NULL)
        return NULL;
    branch->key = *key;
    branch->state = AT_NONE;
    HASH_ADD(hh, t->table, key, sizeof branch->key, branch);
    if (branch->hh.tbl == NULL) {
        free(branch);
        return NULL;
    }
    branch->entry = ++t->entered;
    branch->quota = quota;
    table_link(t, branch, BRANCHES_OPEN);
    t->n++;
    return branch;
}

void branch_table_set_text(char **to, const char *text)
{
    char *copy = text == NULL ? NULL : strdup(text);

    free(*to);
    *to = copy;
}
