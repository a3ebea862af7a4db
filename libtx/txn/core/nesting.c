/* nesting: keeps each thread's list of the transactions whose functions it runs. */
#include "libtx/txn/core/nesting.h"

#include "libtx/txn/core/txn.h"

static _Thread_local struct txn *entered;

void nesting_enter(struct txn *t)
{
    t->nesting = (struct nesting){.next = entered, .task = open_txns_thread()};
    entered = t;
}

void nesting_leave(struct txn *t)
{
    struct txn **at = &entered;

    while (*at != NULL && *at != t)
        at = &(*at)->nesting.next;
    if (*at != NULL)
        *at = t->nesting.next;
}

struct txn *nesting_find(void)
{
    for (struct txn *t = entered; t != NULL; t = t->nesting.next) {
        if (t->nesting.task == open_txns_thread() && !t->nesting.is_left && !t->over &&
            client_check_process(t->client, NULL) == TX_OK)
            return t;
    }
    return NULL;
}

int nesting_check(struct tx_error *e)
{
    static const struct tx_error nested = {
        TX_EREFUSED, "a transaction inside the function of txn_run() would commit alone; pass the outer one "
                     "down, or begin it in tx_outside() if you mean that"};
    struct txn *outer = nesting_find();

    return outer != NULL ? txn_end_call(outer, nested.code, &nested, e) : TX_OK;
}
