/* db_mock: see db_mock.h. The connections; what is said on them stands in pg_mock.c and mariadb_mock.c. */
#include "tests/lib/db_mock.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { CLIENTS = 64 };

struct db_mock {
    uv_loop_t *loop;
    const struct db_mock_protocol *protocol;
    char path[108]; /* of the socket */
    uv_poll_t listener;
    int fd;
    bool refuses;
    unsigned connections, open;
    db_mock_answer_cb answer;
    void *arg;
    struct db_mock_client *clients[CLIENTS];
};

void db_mock_end(struct db_mock_client *c)
{
    if (c->fd < 0)
        return;
    uv_poll_stop(&c->poll);
    close(c->fd);
    c->fd = -1;
    c->mock->open--;
}

void db_mock_ask(struct db_mock_client *c, const char *sql, const char *values)
{
    c->answer = c->mock->answer(c->mock->arg, c->number, sql, values);
    c->silent = c->silent || strcmp(c->answer, "silent") == 0;
    if (strcmp(c->answer, "lost") == 0)
        db_mock_end(c);
}

void db_mock_send(struct db_mock_client *c, const uint8_t *bytes, size_t len)
{
    if (c->fd >= 0 && !c->silent && send(c->fd, bytes, len, MSG_NOSIGNAL) < 0)
        assert(!"the test's own socket is full");
}

bool db_mock_refuses(const struct db_mock_client *c)
{
    return c->mock->refuses;
}

bool db_mock_value(const char **row, const char **value, size_t *len)
{
    if ((*row)[-1] == ')')
        return false;
    *len = strcspn(*row, "|)");
    *value = *len == 4 && memcmp(*row, "NULL", 4) == 0 ? NULL : *row;
    *row += *len + 1;
    return true;
}

unsigned db_mock_columns(const char *rows)
{
    unsigned n = 1;

    for (; *rows != ')'; rows++)
        n += *rows == '|';
    return n;
}

static void readable(uv_poll_t *poll, int status, int events)
{
    struct db_mock_client *c = poll->data;
    ssize_t n = recv(c->fd, c->input + c->len, DB_MOCK_INPUT - c->len, 0);
    size_t used;

    (void)status;
    (void)events;
    if (n <= 0) {
        db_mock_end(c);
        return;
    }
    c->len += (size_t)n;
    while (c->fd >= 0 && !c->silent && (used = c->mock->protocol->take(c)) > 0) {
        c->len -= used;
        memmove(c->input, c->input + used, c->len);
    }
}

static void called(uv_poll_t *poll, int status, int events)
{
    struct db_mock *m = poll->data;
    struct db_mock_client *c = calloc(1, sizeof *c);

    (void)status;
    (void)events;
    assert(c != NULL && m->connections < CLIENTS);
    m->clients[m->connections++] = c;
    m->open++;
    c->mock = m;
    c->number = m->connections;
    c->fd = accept(m->fd, NULL, NULL);
    uv_poll_init(m->loop, &c->poll, c->fd);
    c->poll.data = c;
    uv_poll_start(&c->poll, UV_READABLE, readable);
    m->protocol->greet(c);
}

struct db_mock *db_mock_new(uv_loop_t *loop, const char *directory, const struct db_mock_protocol *protocol,
                            db_mock_answer_cb answer, void *arg)
{
    struct db_mock *m = calloc(1, sizeof *m);
    struct sockaddr_un at = {.sun_family = AF_UNIX};

    if (m == NULL)
        abort();
    m->loop = loop;
    m->protocol = protocol;
    m->answer = answer;
    m->arg = arg;
    snprintf(m->path, sizeof m->path, "%s/%s", directory, protocol->socket);
    memcpy(at.sun_path, m->path, sizeof at.sun_path);
    m->fd = socket(AF_UNIX, SOCK_STREAM, 0);
    if (bind(m->fd, (struct sockaddr *)&at, sizeof at) != 0 || listen(m->fd, CLIENTS) != 0) {
        perror(at.sun_path);
        abort();
    }
    uv_poll_init(loop, &m->listener, m->fd);
    m->listener.data = m;
    uv_poll_start(&m->listener, UV_READABLE, called);
    return m;
}

void db_mock_hang_up(struct db_mock *m)
{
    for (unsigned i = 0; i < m->connections; i++)
        db_mock_end(m->clients[i]);
}

static void client_closed(uv_handle_t *handle)
{
    struct db_mock_client *c = handle->data;

    free(c->state);
    free(c);
}

static void listener_closed(uv_handle_t *handle)
{
    struct db_mock *m = handle->data;

    close(m->fd);
    free(m);
}

void db_mock_free(struct db_mock *m)
{
    unlink(m->path);
    db_mock_hang_up(m);
    for (unsigned i = 0; i < m->connections; i++)
        uv_close((uv_handle_t *)&m->clients[i]->poll, client_closed);
    uv_close((uv_handle_t *)&m->listener, listener_closed);
}

void db_mock_refuse(struct db_mock *m, bool refuse)
{
    m->refuses = refuse;
}

unsigned db_mock_connections(const struct db_mock *m)
{
    return m->connections;
}

unsigned db_mock_open(const struct db_mock *m)
{
    return m->open;
}
