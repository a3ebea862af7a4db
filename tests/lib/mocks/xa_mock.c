/* xa_mock: keeps a list of prepared branches, and runs the product's recovery on it. */
#include "tests/lib/mocks/xa_mock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/util/clock.h"
#include "tests/lib/world/world.h"

enum { FIRST_TURNS = 60, LATE_MS = 200 };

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

static int mock_call(struct xa_mock *m, enum xa_call call, const char *gid)
{
    int code = m->is_down ? XAER_RMFAIL : m->finish_code;

    if (strcmp(gid, m->stuck_gid) == 0)
        code = XAER_RMFAIL;
    else if (call == XA_CALL_FORGET && !m->is_down)
        code = end_branch(m, gid, &m->n_forgets);
    else if (code == XA_OK)
        code = end_branch(m, gid, call == XA_CALL_COMMIT ? &m->n_commits : &m->n_rollbacks);
    return code;
}

static bool has_verb(const char *request, const char *verb)
{
    return strncmp(request, verb, strlen(verb)) == 0;
}

int xa_mock_execute(struct xa_mock *m, const char *request)
{
    const char *gid = strchr(request, ' ') + 1;

    if (has_verb(request, "commit") || has_verb(request, "rollback"))
        return mock_call(m, has_verb(request, "commit") ? XA_CALL_COMMIT : XA_CALL_ROLLBACK, gid);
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

static int server_resume(void *instance, xa_found_callback found, void *list, char text[XA_TEXT_SIZE])
{
    const struct xa_mock_answer *a = &((struct xa_instance *)instance)->answer;

    if (clock_now_ms() < a->due_ms)
        return XA_LATE;
    for (unsigned i = 0; i < a->n_gids; i++)
        found(list, a->gids[i]);
    strcpy(text, a->text);
    return a->code;
}

/* Aborts if recovery makes a call while another one is pending. */
static void begin_answer(struct xa_instance *i, int code, const char *text)
{
    if (clock_now_ms() < i->answer.due_ms)
        abort();
    i->answer.due_ms = clock_now_ms() + i->mock->delay_ms;
    i->answer.code = code;
    i->answer.n_gids = 0;
    snprintf(i->answer.text, sizeof i->answer.text, "%s", text);
}

static int server_list(void *instance, xa_found_callback found, void *list, char text[XA_TEXT_SIZE])
{
    struct xa_instance *i = instance;
    struct xa_mock *m = i->mock;
    bool is_down = m->is_down;

    begin_answer(i, is_down ? XAER_RMFAIL : XA_OK, is_down ? "the \"broker\" is down" : m->identity);
    pthread_mutex_lock(&mutex);
    i->answer.n_gids = is_down ? 0 : m->n_prepared;
    memcpy(i->answer.gids, m->gids, i->answer.n_gids * sizeof *m->gids);
    pthread_mutex_unlock(&mutex);
    m->n_scans++;
    /* Like a binding, wait a while before saying XA_LATE. Recovery compares that time with the last list's. */
    world_sleep_ms(MIN(m->delay_ms, LATE_MS));
    return server_resume(i, found, list, text);
}

static int server_call(void *instance, enum xa_call call, const char *gid, char text[XA_TEXT_SIZE])
{
    struct xa_instance *i = instance;

    begin_answer(i, mock_call(i->mock, call, gid), "a scripted \"error\"");
    return server_resume(i, NULL, NULL, text);
}

struct xa_server xa_instance_server(struct xa_instance *i)
{
    return (struct xa_server){i, server_list, server_call, server_resume};
}

static int take_turn(struct xa_instance *i, struct tx_error *e)
{
    const struct xa_server server = xa_instance_server(i);

    return xa_recovery_turn(i->recovery, &server, e);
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
    i->answer.due_ms = 0;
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
