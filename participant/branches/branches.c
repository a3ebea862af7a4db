/* branches: see branches.h. */
#include "participant/branches/branches.h"

#include <stdlib.h>
#include <string.h>

enum { BRANCHES_LIMIT = 16384 };

void branches_init(struct branches *t, uint64_t mark)
{
    memset(t, 0, sizeof *t);
    t->first = t->entered = t->forgotten = mark / 2 + 1; /* room to count */
}

uint64_t branches_mark(const struct branches *t)
{
    return t->entered;
}

bool branches_gave(const struct branches *t, uint64_t mark)
{
    return t->first <= mark && mark <= t->entered;
}

bool branches_knew(const struct branches *t, const struct held *h, uint64_t mark)
{
    return h->entry <= mark && branches_gave(t, mark);
}

bool branches_remember(const struct branches *t, uint64_t mark)
{
    return t->forgotten <= mark && mark <= t->entered;
}

static struct branch_key branches_key(const struct txid *id, uint16_t number)
{
    struct branch_key key;

    memset(&key, 0, sizeof key);
    key.id = *id;
    key.number = number;
    return key;
}

struct held *branches_find(const struct branches *t, const struct txid *id, uint16_t number)
{
    struct branch_key key = branches_key(id, number);
    struct held *h;

    HASH_FIND(hh, t->table, &key, sizeof key, h);
    return h;
}

void branches_remove(struct branches *t, struct held *h)
{
    HASH_DELETE(hh, t->table, h);
    t->n--;
    if (h->entry > t->forgotten)
        t->forgotten = h->entry;
    if (h->statements != NULL)
        free(h->statements->reply);
    free(h->statements);
    free(h->proof);
    free(h->text);
    free(h->backend);
    free(h->stuck);
    free(h);
}

void branches_release(struct branches *t)
{
    while (t->table != NULL)
        branches_remove(t, t->table);
}

/* uthash walks in the order of entry, which is nearly the order of ending. */
static bool branches_make_room(struct branches *t)
{
    struct held *h, *next;

    if (t->n < BRANCHES_LIMIT)
        return true;
    HASH_ITER(hh, t->table, h, next)
    {
        if (branch_is_final(h->state)) {
            branches_remove(t, h);
            return true;
        }
    }
    return false;
}

struct held *branches_add(struct branches *t, const struct txid *id, uint16_t number)
{
    struct held *h;

    if (!branches_make_room(t))
        return NULL;
    h = calloc(1, sizeof *h);
    if (h == NULL)
        return NULL;
    h->key = branches_key(id, number);
    h->entry = ++t->entered;
    h->state = AT_NONE;
    HASH_ADD(hh, t->table, key, sizeof h->key, h);
    if (h->hh.tbl == NULL) {
        free(h);
        return NULL;
    }
    t->n++;
    return h;
}

void branches_set(char **to, const char *text)
{
    char *copy = text == NULL ? NULL : strdup(text);

    free(*to);
    *to = copy;
}
