/* xa_mock: keeps a list of prepared branches, and runs the product's recovery on it. */
#include "tests/lib/xa_mock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FIRST_TURNS = 60 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static int end_branch(struct xa_mock *m, const char *gid, atomic_uint *count)
{
    int code = XAER_NOTA;

    pthread_mutex_lock(&mutex);
    for (unsigned i = 0; i < m->n_prepared && code != XA_OK; i++) {
        if (strcmp(m->gids[i], gid) != 0)
            continue;
        (*count)++;
        memmove(m->gids[i], m->gids[--m->n_prepared], GID_SIZE);
        code = XA_OK;
    }
    pthread_mutex_unlock(&mutex);
    return code;
}

static int mock_call(void *mock, enum xa_call call, const char *gid, char text[XA_TEXT_SIZE])
{
    struct xa_mock *m = mock;
    int code = m->is_down ? XAER_RMFAIL : m->finish_code;

    if (call == XA_CALL_FORGET && !m->is_down)
        code = end_branch(m, gid, &m->n_forgets);
    else if (code == XA_OK)
        code = end_branch(m, gid, call == XA_CALL_COMMIT ? &m->n_commits : &m->n_rollbacks);
    snprintf(text, XA_TEXT_SIZE, "%s",
             code == XA_OK || xa_is_missing(code) ? m->identity : "a scripted \"error\"");
    return code;
}

static int mock_list(void *mock, void (*found)(void *list, const char *gid), void *list,
                     char text[XA_TEXT_SIZE])
{
    struct xa_mock *m = mock;
    bool is_down = m->is_down;

    pthread_mutex_lock(&mutex);
    for (unsigned i = 0; i < m->n_prepared && !is_down; i++)
        found(list, m->gids[i]);
    pthread_mutex_unlock(&mutex);
    m->n_scans++;
    snprintf(text, XA_TEXT_SIZE, "%s", is_down ? "the \"broker\" is down" : m->identity);
    return is_down ? XAER_RMFAIL : XA_OK;
}

static bool has_verb(const char *request, const char *verb)
{
    return strncmp(request, verb, strlen(verb)) == 0;
}

int xa_mock_execute(struct xa_mock *m, const char *request)
{
    const char *gid = strchr(request, ' ') + 1;
    char text[XA_TEXT_SIZE];

    if (has_verb(request, "commit") || has_verb(request, "rollback"))
        return mock_call(m, has_verb(request, "commit") ? XA_CALL_COMMIT : XA_CALL_ROLLBACK, gid, text);
    if (m->is_down || m->n_prepared == XA_MOCK_BRANCHES)
        return XAER_RMFAIL;
    m->n_commits += has_verb(request, "onephase");
    pthread_mutex_lock(&mutex);
    if (has_verb(request, "prepare"))
        snprintf(m->gids[m->n_prepared++], GID_SIZE, "%s", gid);
    pthread_mutex_unlock(&mutex);
    return XA_OK;
}

void xa_mock_reply(const struct xa_mock *m, txn *t, const struct tx_request *r, int code)
{
    const struct tx_reply done = {.kind = TX_REPLY_OK, .text = m->identity};
    const struct tx_reply failed = {
        .kind = TX_REPLY_ERROR, .number = (unsigned)(XA_NUMBER_BASE + code), .text = "a scripted error"};

    if (txn_reply(t, r->id, code == XA_OK ? &done : &failed, NULL) != TX_OK)
        abort();
}

static int take_turn(struct xa_instance *i, struct tx_error *e)
{
    return xa_recovery_turn(i->recovery, &(struct xa_server){i->mock, mock_list, mock_call}, e);
}

static void *run_instance(void *instance)
{
    struct xa_instance *i = instance;
    struct tx_error e;

    while (!i->is_stopping)
        (void)take_turn(i, &e);
    return NULL;
}

int xa_instance_start(struct xa_instance *i, tx_client *client, const char *resource, struct xa_mock *m,
                      struct tx_error *e)
{
    int rc = xa_recovery_open(&i->recovery, client, resource, e);

    if (rc != TX_OK)
        return rc;
    i->mock = m;
    i->is_stopping = false;
    rc = TX_EUNREACHABLE;
    for (unsigned turn = 0; turn < FIRST_TURNS && rc == TX_EUNREACHABLE; turn++)
        rc = take_turn(i, e);
    if (rc != TX_OK) {
        xa_recovery_close(i->recovery);
        i->mock = NULL;
    } else if (pthread_create(&i->thread, NULL, run_instance, i) != 0) {
        abort();
    }
    return rc;
}

void xa_instance_stop(struct xa_instance *i)
{
    if (i->mock == NULL)
        return;
    i->is_stopping = true;
    pthread_join(i->thread, NULL);
    xa_recovery_close(i->recovery);
    i->mock = NULL;
}
