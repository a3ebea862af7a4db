/* pg_mock: PostgreSQL's side of db_mock.h. PostgreSQL 15 manual, "Message Formats". */
#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/mocks/db_mock.h"

enum { PROTOCOL_3 = 196608 };

/* A session. */
struct pg {
    char transaction;          /* the status for ReadyForQuery: I, T or E */
    bool skips;                /* after an error, messages are skipped until Sync */
    char sql[DB_MOCK_MESSAGE]; /* the statement of the last Parse message */
};

static struct pg *pg_of(struct db_mock_client *c)
{
    return c->state;
}

/* Writing */

struct message {
    uint8_t *bytes;
    size_t len;
};

static void put(struct message *m, const void *bytes, size_t len)
{
    assert(m->len + len <= DB_MOCK_ROW);
    memcpy(m->bytes + m->len, bytes, len);
    m->len += len;
}

static void put_text(struct message *m, const char *text)
{
    put(m, text, strlen(text) + 1);
}

static void put32(struct message *m, uint32_t n)
{
    uint32_t big = htonl(n);

    put(m, &big, 4);
}

static void put16(struct message *m, unsigned n)
{
    uint16_t big = htons((uint16_t)n);

    put(m, &big, 2);
}

static struct message begin(char type)
{
    struct message m = {db_mock_message, 5};

    m.bytes[0] = (uint8_t)type;
    return m;
}

static void finish(struct db_mock_client *c, struct message *m)
{
    uint32_t len = htonl((uint32_t)m->len - 1);

    memcpy(m->bytes + 1, &len, 4);
    db_mock_send(c, m->bytes, m->len);
}

static void send_empty(struct db_mock_client *c, char type)
{
    struct message m = begin(type);

    finish(c, &m);
}

static void send_ready(struct db_mock_client *c)
{
    struct message m = begin('Z');

    put(&m, &pg_of(c)->transaction, 1);
    finish(c, &m);
}

static void put_field(struct message *m, char field, const char *text)
{
    put(m, &field, 1);
    put_text(m, text);
}

/* Sends an error (type E) or a notice (type N). `function` names the server routine that raised it. */
static void send_report(struct db_mock_client *c, char type, const char *sqlstate, const char *function)
{
    const char *denial = db_mock_login(c->mock)->denial;
    struct message m = begin(type);

    put_field(&m, 'S', type == 'E' ? "ERROR" : "WARNING");
    put_field(&m, 'C', sqlstate);
    put_field(&m, 'M', denial != NULL ? denial : "as the test says");
    if (strcmp(sqlstate, "53100") == 0)
        put_field(&m, 'H', "make room");
    put_field(&m, 'R', function);
    put(&m, "", 1);
    finish(c, &m);
}

static void send_setting(struct db_mock_client *c, const char *name, const char *value)
{
    struct message m = begin('S');

    put_text(&m, name);
    put_text(&m, value);
    finish(c, &m);
}

static void send_tag(struct db_mock_client *c, const char *tag)
{
    struct message m = begin('C');

    put_text(&m, tag);
    finish(c, &m);
}

static void send_description(struct db_mock_client *c)
{
    unsigned n = db_mock_columns(c->answer);
    struct message m = begin('T');

    put16(&m, n);
    for (unsigned i = 0; i < n; i++) {
        put_text(&m, "column");
        put32(&m, 0);
        put16(&m, 0);
        put32(&m, 25); /* OID of the type text */
        put16(&m, UINT16_MAX);
        put32(&m, UINT32_MAX);
        put16(&m, 0);
    }
    finish(c, &m);
}

/* Sends one row and returns the text after it. */
static const char *send_row(struct db_mock_client *c, const char *row)
{
    struct message m = begin('D');
    const char *value;
    size_t len;

    put16(&m, db_mock_columns(row));
    while (db_mock_value(&row, &value, &len)) {
        put32(&m, value == NULL ? UINT32_MAX : (uint32_t)len);
        put(&m, value == NULL ? "" : value, value == NULL ? 0 : len);
    }
    finish(c, &m);
    return row;
}

static void send_rows(struct db_mock_client *c)
{
    const char *row = c->answer;
    char tag[24];
    unsigned n = 0;

    for (; *row == '(' && row[1] != ')'; n++)
        row = send_row(c, row + 1);
    snprintf(tag, sizeof tag, "SELECT %u", n);
    send_tag(c, tag);
}

static void send_result(struct db_mock_client *c)
{
    if (*c->answer == '~')
        send_report(c, 'N', "01000", "SyncRepWaitForLSN");
    if (*c->answer == '(')
        send_rows(c);
    else if (strcmp(c->answer, "copy") == 0)
        db_mock_send(c, (const uint8_t[]){'H', 0, 0, 0, 7, 0, 0, 0}, 8);
    else
        send_tag(c, c->answer + 1);
}

/* Statements */

static bool is(const char *sql, const char *verb)
{
    return strncmp(sql, verb, strlen(verb)) == 0;
}

/* Gets the test's answer, and updates the transaction status. */
static void ask(struct db_mock_client *c, const char *sql, const char *values)
{
    bool ends =
        is(sql, "COMMIT") || (is(sql, "ROLLBACK") && !is(sql, "ROLLBACK TO")) || is(sql, "PREPARE TRANSACTION");
    struct pg *pg = pg_of(c);

    db_mock_ask(c, sql, values);
    if (*c->answer == '!')
        pg->transaction = pg->transaction == 'I' || ends ? 'I' : 'E';
    else if (is(sql, "BEGIN") || is(c->answer, "=BEGIN"))
        pg->transaction = 'T';
    else if (ends || is(c->answer, "=COMMIT"))
        pg->transaction = 'I';
}

static void query(struct db_mock_client *c, const char *sql)
{
    const char *next;

    ask(c, sql, "");
    for (; *c->answer == '(' && (next = strstr(c->answer, ")&")) != NULL; c->answer = next + 2) {
        send_description(c);
        send_rows(c);
    }
    if (*c->answer == '(')
        send_description(c);
    if (*c->answer == '!')
        send_report(c, 'E', c->answer + 1, "mock");
    else
        send_result(c);
    send_ready(c);
}

static uint32_t length_at(const void *p)
{
    uint32_t n;

    memcpy(&n, p, 4);
    return ntohl(n);
}

/* Reads the parameters of a Bind message. They must all be text, without format codes. */
static void read_values(const char *body, char out[DB_MOCK_MESSAGE])
{
    const char *p = body + strlen(body) + 1;
    unsigned n;

    p += strlen(p) + 1 + 2;
    n = (unsigned)(uint8_t)p[0] << 8 | (uint8_t)p[1];
    p += 2;
    out[0] = '\0';
    for (unsigned i = 0; i < n; i++) {
        size_t used = strlen(out);
        bool is_null = length_at(p) == UINT32_MAX;

        snprintf(out + used, DB_MOCK_MESSAGE - used, "%s%.*s", i > 0 ? "," : "",
                 is_null ? 4 : (int)length_at(p), is_null ? "NULL" : p + 4);
        p += 4 + (is_null ? 0 : length_at(p));
    }
}

/* After an error, the rest of the pipeline is skipped. */
static void bind_values(struct db_mock_client *c, const char *body)
{
    char values[DB_MOCK_MESSAGE];

    read_values(body, values);
    ask(c, pg_of(c)->sql, values);
    pg_of(c)->skips = *c->answer == '!';
    if (*c->answer == '!')
        send_report(c, 'E', c->answer + 1, "mock");
    else
        send_empty(c, '2');
}

static void take_message(struct db_mock_client *c, char type, const char *body)
{
    struct pg *pg = pg_of(c);

    if (type == 'X') {
        db_mock_end(c);
    } else if (type == 'Q') {
        query(c, body);
    } else if (type == 'S') {
        pg->skips = false;
        send_ready(c);
    } else if (pg->skips) {
        return;
    } else if (type == 'P') {
        snprintf(pg->sql, sizeof pg->sql, "%s", body + strlen(body) + 1);
        send_empty(c, '1');
    } else if (type == 'B') {
        bind_values(c, body);
    } else if (type == 'D' && *c->answer == '(') {
        send_description(c);
    } else if (type == 'D') {
        send_empty(c, 'n');
    } else if (type == 'E') {
        send_result(c);
    }
}

/* Connection start-up */

static void start(struct db_mock_client *c)
{
    const struct db_mock_login *login = db_mock_login(c->mock);
    struct message m = begin('R');

    c->started = true;
    if (db_mock_refuses(c) || login->denial != NULL) {
        send_report(c, 'E', "57P03", "mock");
        db_mock_end(c);
        return;
    }
    put32(&m, 0);
    finish(c, &m);
    send_setting(c, "server_version", login->version != NULL ? login->version : "15.4");
    send_setting(c, "client_encoding", "UTF8");
    send_setting(c, "standard_conforming_strings", "on");
    m = begin('K');
    put32(&m, c->number); /* the connection's number serves as the backend's pid */
    put32(&m, 0);
    finish(c, &m);
    send_ready(c);
}

static void cancel(struct db_mock_client *c)
{
    char pid[12];

    snprintf(pid, sizeof pid, "%u", (unsigned)length_at(c->input + 8));
    db_mock_ask(c, "CANCEL", pid);
    db_mock_end(c);
}

/* Sends nothing, because a PostgreSQL client speaks first. */
static void greet(struct db_mock_client *c)
{
    struct pg *pg = calloc(1, sizeof *pg);

    assert(pg != NULL);
    pg->transaction = 'I';
    c->state = pg;
}

/* A connection's first message has no type byte. If it names no protocol version, it is a cancel request. */
static size_t take(struct db_mock_client *c)
{
    size_t head = c->started ? 1 : 0, len;

    if (c->len < head + 4 || c->len < head + length_at(c->input + head))
        return 0;
    len = head + length_at(c->input + head);
    if (c->started)
        take_message(c, (char)c->input[0], (const char *)c->input + 5);
    else if (length_at(c->input + 4) == PROTOCOL_3)
        start(c);
    else
        cancel(c);
    return len;
}

struct db_mock *pg_mock_new(uv_loop_t *loop, const char *directory, db_mock_answer_cb answer, void *arg)
{
    static const struct db_mock_protocol protocol = {".s.PGSQL.5432", greet, take};

    return db_mock_new(loop, directory, &protocol, answer, arg);
}
