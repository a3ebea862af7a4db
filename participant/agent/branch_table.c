/* branch_table: see branch_table.h. */
#include "participant/agent/branch_table.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { BRANCHES_LIMIT = 32768 };

/* Kept replies */

static void replies_drop(struct replies *all, struct kept_reply *reply)
{
    if (reply->share != NULL) {
        DL_DELETE(reply->share->oldest, reply);
        reply->share->bytes -= reply->len;
        all->bytes -= reply->len;
    }
    free(reply->data);
    *reply = (struct kept_reply){0};
}

static void replies_count(struct replies *all, struct reply_share *share, struct kept_reply *reply)
{
    if (share->prev == NULL)
        DL_APPEND(all->shares, share);
    DL_APPEND(share->oldest, reply);
    reply->share = share;
    share->bytes += reply->len;
    all->bytes += reply->len;
}

/* Returns the share that holds the most bytes, or `largest` if none holds more than that. */
static struct reply_share *replies_find_largest(const struct replies *all, struct reply_share *largest)
{
    for (struct reply_share *share = all->shares; share != NULL; share = share->next) {
        if (share->bytes > largest->bytes)
            largest = share;
    }
    return largest;
}

void replies_keep(struct replies *all, struct reply_share *share, struct kept_reply *reply, const void *data,
                  size_t len)
{
    replies_drop(all, reply);
    reply->data = len > 0 ? malloc(len) : NULL;
    if (reply->data == NULL)
        return;
    memcpy(reply->data, data, len);
    reply->len = len;
    if (share == NULL)
        return;
    replies_count(all, share, reply);
    while (all->bytes > REPLIES_BYTES)
        replies_drop(all, replies_find_largest(all, share)->oldest);
}

/* Epochs */

void branches_init(struct branches *t, uint64_t epoch)
{
    memset(t, 0, sizeof *t);
    t->first = t->entered = t->forgotten = epoch / 2 + 1; /* halved, so that counting up cannot overflow */
}

uint64_t branches_epoch(const struct branches *t)
{
    return t->entered;
}

bool branches_issued_epoch(const struct branches *t, uint64_t epoch)
{
    return t->first <= epoch && epoch <= t->entered;
}

bool branches_had_at_epoch(const struct branches *t, const struct agent_branch *branch, uint64_t epoch)
{
    return branch->entry <= epoch && branches_issued_epoch(t, epoch);
}

bool branches_complete_since(const struct branches *t, uint64_t epoch)
{
    return t->forgotten <= epoch && epoch <= t->entered;
}

void branches_outdate_epochs(struct branches *t)
{
    t->forgotten = ++t->entered;
}

/* Finding a branch */

static struct branch_key branches_key(const struct txid *id, uint16_t number)
{
    struct branch_key key;

    memset(&key, 0, sizeof key);
    key.id = *id;
    key.number = number;
    return key;
}

struct agent_branch *branches_find(const struct branches *t, const struct txid *id, uint16_t number)
{
    struct branch_key key = branches_key(id, number);
    struct agent_branch *branch;

    HASH_FIND(hh, t->table, &key, sizeof key, branch);
    return branch;
}

/* The lists of open and ended branches */

static void branches_link(struct branches *t, struct agent_branch *branch, enum branch_list list)
{
    branch->list = list;
    DL_APPEND(t->lists[list], branch);
    if (list != BRANCHES_OPEN)
        return;
    t->n_open++;
    branch->share->n++;
}

static void branches_unlink(struct branches *t, struct agent_branch *branch)
{
    branches_resume(branch);
    DL_DELETE(t->lists[branch->list], branch);
    if (branch->list != BRANCHES_OPEN)
        return;
    t->n_open--;
    branch->share->n--;
}

/* Frees the kept reply of a branch that has left ACTIVE, unless statements_is_repeated() may still need it. */
static void branches_drop_reply(struct branches *t, struct branch_statements *b)
{
    if (b != NULL && !b->last && !b->ended)
        replies_drop(&t->replies, &b->reply);
}

void branches_moved(struct branches *t, struct agent_branch *branch)
{
    enum branch_list list = !branch_is_final(branch->state) ? BRANCHES_OPEN
                            : branch->statements == NULL    ? BRANCHES_ENDED
                                                            : BRANCHES_SERVED;

    if (branch->state != AT_ACTIVE)
        branches_drop_reply(t, branch->statements);
    if (list == branch->list)
        return;
    branches_unlink(t, branch);
    branches_link(t, branch, list);
}

void branches_pause(struct agent_branch *branch)
{
    if (branch->paused || branch->statements != NULL)
        return;
    branch->paused = true;
    DL_APPEND2(branch->share->paused, branch, pause_prev, pause_next);
    branch->share->n_paused++;
}

void branches_resume(struct agent_branch *branch)
{
    if (!branch->paused)
        return;
    branch->paused = false;
    DL_DELETE2(branch->share->paused, branch, pause_prev, pause_next);
    branch->share->n_paused--;
}

/* Adding and removing */

void branches_remove(struct branches *t, struct agent_branch *branch)
{
    HASH_DELETE(hh, t->table, branch);
    branches_unlink(t, branch);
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

void branches_release(struct branches *t)
{
    while (t->table != NULL)
        branches_remove(t, t->table);
}

void branches_expire(struct branches *t, uint64_t before_ms)
{
    for (enum branch_list i = BRANCHES_ENDED; i < BRANCHES_LISTS; i++) {
        while (t->lists[i] != NULL && t->lists[i]->ended_ms < before_ms)
            branches_remove(t, t->lists[i]);
    }
}

static bool branches_make_room(struct branches *t, const struct branch_share *share)
{
    struct agent_branch *ended;

    if (share->n >= BRANCHES_LIMIT - t->n_open) {
        if (share->paused == NULL)
            return false;
        branches_remove(t, share->paused);
    }
    if (t->n < BRANCHES_LIMIT)
        return true;
    ended = t->lists[BRANCHES_ENDED] != NULL ? t->lists[BRANCHES_ENDED] : t->lists[BRANCHES_SERVED];
    if (ended != NULL)
        branches_remove(t, ended);
    return ended != NULL;
}

bool branches_may_take_work(const struct branches *t, const struct branch_share *share)
{
    return share->n - share->n_paused < (BRANCHES_LIMIT - t->n_open + share->n_paused) / 2;
}

struct agent_branch *branches_add(struct branches *t, struct branch_share *share, const struct txid *id,
                                  uint16_t number)
{
    struct agent_branch *branch;

    if (!branches_make_room(t, share))
        return NULL;
    branch = calloc(1, sizeof *branch);
    if (branch == NULL)
        return NULL;
    branch->key = branches_key(id, number);
    branch->state = AT_NONE;
    HASH_ADD(hh, t->table, key, sizeof branch->key, branch);
    if (branch->hh.tbl == NULL) {
        free(branch);
        return NULL;
    }
    branch->entry = ++t->entered;
    branch->share = share;
    branches_link(t, branch, BRANCHES_OPEN);
    t->n++;
    return branch;
}

void branches_set_text(char **to, const char *text)
{
    char *copy = text == NULL ? NULL : strdup(text);

    free(*to);
    *to = copy;
}
