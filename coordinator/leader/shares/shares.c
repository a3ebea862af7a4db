/* shares: see shares.h. */
#include "coordinator/leader/shares/shares.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/base/owners.h"

enum {
    RESOURCE_PART = 3, /* a resource may have this many times the number of free places */
    /* In each resource, a client may always have the free places divided by this. */
    SMALL_PART = 16,
};

_Static_assert(BRANCH_LIMIT <= 64, "flight.counted has a bit for each branch");

/* One resource */

static struct share *find(const struct owner *o, const char *resource)
{
    struct share *s;

    HASH_FIND_STR(o->shares, resource, s);
    return s;
}

/* Returns NULL if the group does not know the resource. Then there is nothing to finish there. */
static struct share *get(struct leader *d, struct owner *o, const char *resource)
{
    struct share *s = find(o, resource);

    if (s != NULL || ledger_resource(d->ledger, resource) == NULL)
        return s;
    s = leader_alloc(1, sizeof *s);
    s->served = seats_of(d, resource);
    s->name = s->served->name;
    HASH_ADD_STR(o->shares, name, s);
    return s;
}

static void put_back(struct owner *o, struct share *s)
{
    s->served->flights--;
    if (--s->n > 0)
        return;
    HASH_DEL(o->shares, s);
    free(s);
}

/* One flight */

static bool is_unfinished(const struct commit_branch *b)
{
    return b->state != BRANCH_DONE && b->state != BRANCH_VOTED_READ_ONLY && b->state != BRANCH_VOTED_NO;
}

/* Returns whether a branch of the flight counts in this resource. Only one does, so that shares count
 * flights. */
static bool is_counted(const struct flight *f, const char *resource)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if ((f->counted & (1ULL << i)) != 0 && strcmp(f->commit.branches[i].resource, resource) == 0)
            return true;
    return false;
}

static void count(struct leader *d, struct flight *f, size_t i)
{
    const struct commit_branch *b = &f->commit.branches[i];
    struct share *s = is_unfinished(b) && !is_counted(f, b->resource) ? get(d, f->owner, b->resource) : NULL;

    if (s == NULL)
        return;
    f->counted |= 1ULL << i;
    s->n++;
    s->served->flights++;
}

static void uncount(struct flight *f, size_t i)
{
    f->counted &= ~(1ULL << i);
    put_back(f->owner, find(f->owner, f->commit.branches[i].resource));
}

void shares_forget(struct flight *f)
{
    for (size_t i = 0; f->counted != 0; i++)
        if ((f->counted & (1ULL << i)) != 0)
            uncount(f, i);
}

/* One branch in the resource is finished; if another one is not, it counts instead. */
static void count_another(struct leader *d, struct flight *f, const char *resource)
{
    for (size_t i = 0; i < f->commit.n; i++)
        if (strcmp(f->commit.branches[i].resource, resource) == 0)
            count(d, f, i);
}

void shares_update(struct leader *d, struct flight *f)
{
    bool begins = f->counted == 0;

    for (size_t i = 0; i < f->commit.n; i++) {
        if (begins) {
            count(d, f, i);
        } else if ((f->counted & (1ULL << i)) != 0 && !is_unfinished(&f->commit.branches[i])) {
            uncount(f, i);
            count_another(d, f, f->commit.branches[i].resource);
        }
    }
}

void shares_join(struct leader *d, struct flight *f)
{
    const struct session *s = ledger_session(d->ledger, f->id.session);

    if (f->origin == ORIGIN_RECOVERY)
        f->owner = &d->recovery;
    else if (s == NULL || !ledger_session_owned(s))
        f->owner = &d->nobody;
    else
        f->owner = f->lease != NULL ? f->lease->owner : owners_get(d, s->owner);
    f->owner->flights++;
}

void shares_leave(struct leader *d, struct flight *f)
{
    shares_forget(f);
    f->owner->flights--;
    owners_tidy(d, f->owner);
}

/* Admission */

/* Returns how many places are free. */
static size_t places(const struct leader *d)
{
    size_t all = HASH_COUNT(d->flights);

    return all < d->options.max_transactions ? d->options.max_transactions - all : 0;
}

/* Returns how many flights the client has in the resource. Clients without a key have no shares of their
 * own. */
static size_t own(const struct leader *d, const struct owner *o, const char *resource)
{
    const struct share *s = o != &d->nobody ? find(o, resource) : NULL;

    return s != NULL ? s->n : 0;
}

/* The client's own flights count several times here. So another client always finds room, even if all
 * together have used up the resource's part. A client that is alone may have half of all places. */
static int check_resource(struct leader *d, const struct owner *o, const char *resource, struct tx_error *e)
{
    size_t all = seats_of(d, resource)->flights;

    if (all + (RESOURCE_PART - 1) * own(d, o, resource) < RESOURCE_PART * places(d))
        return TX_OK;
    return err_set(e, TX_EBUSY,
                   "%zu transactions are unfinished in resource %s, and the rest is kept free for other "
                   "resources: see txadmin doctor",
                   all, resource);
}

static bool is_small(const struct leader *d, const struct owner *o, const struct branch_ref *branches, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (ledger_resource(d->ledger, branches[i].resource) == NULL ||
            SMALL_PART * own(d, o, branches[i].resource) >= places(d))
            return false;
    return n > 0;
}

int shares_check(struct leader *d, const struct owner *o, const struct branch_ref *branches, size_t n,
                 struct tx_error *e)
{
    int rc = TX_OK;

    if (o == NULL)
        o = &d->nobody;
    if (o != &d->nobody && o->flights >= places(d) && !is_small(d, o, branches, n))
        return err_set(
            e, TX_EBUSY,
            "%zu transactions of client %s are under way, and the rest is kept free for other clients",
            o->flights, o->name);
    for (size_t i = 0; i < n && rc == TX_OK; i++)
        if (ledger_resource(d->ledger, branches[i].resource) != NULL)
            rc = check_resource(d, o, branches[i].resource, e);
    return rc;
}

bool shares_keep_heuristic(const struct leader *d, const char *resource)
{
    struct ledger_counts c;

    ledger_count(d->ledger, &c);
    return c.heuristic < d->options.max_transactions &&
           ledger_heuristic_in(d->ledger, resource) <
               RESOURCE_PART * (d->options.max_transactions - c.heuristic);
}
