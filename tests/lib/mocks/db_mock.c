/* db_mock: accepts and serves the connections of a mock database. pg_mock.c and mariadb_mock.c implement the
 * protocols. */
#include "tests/lib/mocks/db_mock.h"

#include <assert.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { CLIENTS = 128 };

uint8_t db_mock_message[DB_MOCK_ROW];

struct db_mock {
    uv_loop_t *loop;
    const struct db_mock_protocol *protocol;
    char path[108];         /* path of the Unix socket */
    uv_poll_t listeners[2]; /* the local socket, and TCP */
    int fds[2];
    unsigned n_listeners;
    bool refuses;
    struct db_mock_login login;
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

static void client_ready(uv_poll_t *poll, int status, int events);

/* Sends as much as the socket takes. */
static void client_flush(struct db_mock_client *c)
{
    ssize_t n;

    if (c->fd < 0 || c->held || c->sent == c->written)
        return;
    n = send(c->fd, c->output + c->sent, c->written - c->sent, MSG_NOSIGNAL);
    c->sent += n > 0 ? (size_t)n : 0;
    uv_poll_start(&c->poll, UV_READABLE | (c->sent < c->written ? UV_WRITABLE : 0), client_ready);
}

void db_mock_send(struct db_mock_client *c, const uint8_t *bytes, size_t len)
{
    if (c->fd < 0 || c->silent)
        return;
    if (c->written + len > c->room) {
        uint8_t *larger = realloc(c->output, 2 * (c->written + len));

        assert(larger != NULL);
        c->output = larger;
        c->room = 2 * (c->written + len);
    }
    memcpy(c->output + c->written, bytes, len);
    c->written += len;
    client_flush(c);
}

void db_mock_hold(struct db_mock *m, unsigned connection, bool hold)
{
    if (connection > m->connections)
        return;
    m->clients[connection - 1]->held = hold;
    client_flush(m->clients[connection - 1]);
}

uint64_t db_mock_progress(const struct db_mock *m)
{
    uint64_t progress = 0;

    for (unsigned i = 0; i < m->connections; i++) {
        const struct db_mock_client *c = m->clients[i];
        int unread = 0;

        if (c->fd >= 0 && c->sent > DB_MOCK_MESSAGE)
            ioctl(c->fd, SIOCOUTQ, &unread);
        progress += 2 * c->sent - (uint64_t)unread;
    }
    return progress;
}

bool db_mock_refuses(const struct db_mock_client *c)
{
    return c->mock->refuses;
}

bool db_mock_value(const char **row, const char **value, size_t *len)
{
    static char letters[DB_MOCK_ROW];

    if ((*row)[-1] == ')')
        return false;
    *len = strcspn(*row, "|)");
    *value = *len == 4 && memcmp(*row, "NULL", 4) == 0 ? NULL : *row;
    *row += *len + 1;
    if (*value != NULL && **value == '*') {
        *len = strtoul(*value + 1, NULL, 10);
        assert(*len <= sizeof letters);
        *value = memset(letters, 'x', *len);
    }
    return true;
}

unsigned db_mock_columns(const char *rows)
{
    unsigned n = 1;

    for (; *rows != ')'; rows++)
        n += *rows == '|';
    return n;
}

static void client_read(struct db_mock_client *c)
{
    ssize_t n = recv(c->fd, c->input + c->len, DB_MOCK_INPUT - c->len, 0);
    size_t used;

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

static void client_ready(uv_poll_t *poll, int status, int events)
{
    if (status != 0)
        db_mock_end(poll->data);
    else if ((events & UV_READABLE) != 0)
        client_read(poll->data);
    else
        client_flush(poll->data);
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
    c->fd = accept(m->fds[poll - m->listeners], NULL, NULL);
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    uv_poll_init(m->loop, &c->poll, c->fd);
    c->poll.data = c;
    uv_poll_start(&c->poll, UV_READABLE, client_ready);
    m->protocol->greet(c);
}

/* Listens at `at`, and writes the bound address back to it. */
static void listen_at(struct db_mock *m, struct sockaddr *at, socklen_t size)
{
    uv_poll_t *listener = &m->listeners[m->n_listeners];
    int fd = socket(at->sa_family, SOCK_STREAM, 0);

    if (bind(fd, at, size) != 0 || listen(fd, CLIENTS) != 0 || getsockname(fd, at, &size) != 0) {
        perror(m->path);
        abort();
    }
    m->fds[m->n_listeners++] = fd;
    uv_poll_init(m->loop, listener, fd);
    listener->data = m;
    uv_poll_start(listener, UV_READABLE, called);
}

unsigned db_mock_listen_tcp(struct db_mock *m)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};

    listen_at(m, (struct sockaddr *)&at, sizeof at);
    return ntohs(at.sin_port);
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
    listen_at(m, (struct sockaddr *)&at, sizeof at);
    return m;
}

void db_mock_hang_up(struct db_mock *m)
{
    for (unsigned i = 0; i < m->connections; i++)
        db_mock_end(m->clients[i]);
}

void db_mock_hang_up_one(struct db_mock *m, unsigned connection)
{
    if (connection <= m->connections)
        db_mock_end(m->clients[connection - 1]);
}

static void client_closed(uv_handle_t *handle)
{
    struct db_mock_client *c = handle->data;

    free(c->output);
    free(c->state);
    free(c);
}

static void listener_closed(uv_handle_t *handle)
{
    struct db_mock *m = handle->data;

    close(m->fds[(uv_poll_t *)handle - m->listeners]);
    if (--m->n_listeners == 0)
        free(m);
}

void db_mock_free(struct db_mock *m)
{
    unlink(m->path);
    db_mock_hang_up(m);
    for (unsigned i = 0; i < m->connections; i++)
        uv_close((uv_handle_t *)&m->clients[i]->poll, client_closed);
    for (unsigned i = 0; i < m->n_listeners; i++)
        uv_close((uv_handle_t *)&m->listeners[i], listener_closed);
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

bool db_mock_is_open(const struct db_mock *m, unsigned connection)
{
    return connection <= m->connections && m->clients[connection - 1]->fd >= 0;
}

struct db_mock_login *db_mock_login(struct db_mock *m)
{
    return &m->login;
}
