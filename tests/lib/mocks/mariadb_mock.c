/* mariadb_mock: MariaDB's side of db_mock.h. MariaDB documentation, "Client/Server
 * Protocol". */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/mocks/db_mock.h"

enum {
    QUIT = 1,
    QUERY = 3,
    PING = 14,
    STMT_PREPARE = 22,
    STMT_EXECUTE = 23,
    STMT_CLOSE = 25,
    RESET = 31,
    CAPABILITIES = 0x8aa20d, /* protocol 4.1, initial database, multiple results, authentication plugins */
    AUTOCOMMIT = 2,
    IN_TRANSACTION = 1,
    MORE_RESULTS = 8,
    PACKET_MOST = 0xffffff,

    TEXT_COLUMN = 0xfd,
    STRING_VALUE = 0xfe,
    NULL_VALUE = 0xfb,
};

/* A session. */
struct maria {
    uint8_t next; /* sequence number of the next packet */
    bool in_transaction;
    bool more;                 /* another result follows the present one */
    char sql[DB_MOCK_MESSAGE]; /* the prepared statement */
    unsigned n_values;         /* number of placeholders in `sql` */
};

struct packet {
    uint8_t *bytes;
    size_t len;
};

static void put(struct packet *p, const void *bytes, size_t len)
{
    assert(p->len + len <= DB_MOCK_ROW);
    memcpy(p->bytes + p->len, bytes, len);
    p->len += len;
}

/* Appends a little-endian integer. */
static void put_number(struct packet *p, uint64_t n, unsigned size)
{
    for (unsigned i = 0; i < size; i++) {
        uint8_t byte = (uint8_t)(i < sizeof n ? n >> 8 * i : 0);

        put(p, &byte, 1);
    }
}

/* Appends a string with a length prefix. */
static void put_string(struct packet *p, const char *text, size_t len)
{
    if (len >= NULL_VALUE)
        put_number(p, 0xfe, 1);
    put_number(p, len, len < NULL_VALUE ? 1 : 8);
    put(p, text, len);
}

/* Appends the bytes that a value of the form "0x…" stands for. */
static void put_bytes(struct packet *p, const char *hex, size_t len)
{
    unsigned byte;

    put_number(p, len / 2 - 1, 1);
    for (size_t i = 2; i + 1 < len && sscanf(hex + i, "%2x", &byte) == 1; i += 2)
        put_number(p, byte, 1);
}

static void finish(struct db_mock_client *c, struct packet *p)
{
    struct maria *m = c->state;
    size_t len = PACKET_MOST;

    for (size_t at = 0; len == PACKET_MOST; at += len) {
        len = p->len - at < PACKET_MOST ? p->len - at : PACKET_MOST;
        db_mock_send(c, (const uint8_t[]){(uint8_t)len, (uint8_t)(len >> 8), (uint8_t)(len >> 16), m->next++},
                     4);
        db_mock_send(c, p->bytes + at, len);
    }
}

static unsigned status(const struct db_mock_client *c)
{
    const struct maria *m = c->state;

    return AUTOCOMMIT | (m->in_transaction ? IN_TRANSACTION : 0) | (m->more ? MORE_RESULTS : 0);
}

static void send_ok(struct db_mock_client *c, unsigned affected)
{
    struct packet p = {db_mock_message, 0};

    put_number(&p, 0, 1);
    put_number(&p, affected, 1);
    put_number(&p, 0, 1);
    put_number(&p, status(c), 2);
    put_number(&p, 0, 2);
    finish(c, &p);
}

static void send_error(struct db_mock_client *c, unsigned number)
{
    const char *denial = db_mock_login(c->mock)->denial, *text = denial != NULL ? denial : "as the test says";
    struct packet p = {db_mock_message, 0};

    put_number(&p, 0xff, 1);
    put_number(&p, number, 2);
    put(&p, "#HY000", 6);
    put(&p, text, strlen(text));
    finish(c, &p);
}

static void send_end(struct db_mock_client *c)
{
    struct packet p = {db_mock_message, 0};

    put_number(&p, 0xfe, 1);
    put_number(&p, 0, 2);
    put_number(&p, status(c), 2);
    finish(c, &p);
}

static void send_column(struct db_mock_client *c)
{
    struct packet p = {db_mock_message, 0};

    put_string(&p, "def", 3);
    put_string(&p, "", 0);
    put_string(&p, "", 0);
    put_string(&p, "", 0);
    put_string(&p, "column", 6);
    put_string(&p, "", 0);
    put_number(&p, 12, 1);
    put_number(&p, 45, 2); /* utf8mb4 */
    put_number(&p, 1024, 4);
    put_number(&p, TEXT_COLUMN, 1);
    put_number(&p, 0, 5);
    finish(c, &p);
}

/* Sends one row and returns the text after it. A prepared statement's rows are `binary`, with a NULL bitmap
 * first. */
static const char *send_row(struct db_mock_client *c, const char *row, bool binary)
{
    struct packet p = {db_mock_message, 0};
    const char *value;
    size_t len;

    if (binary)
        put_number(&p, 0, 1 + (db_mock_columns(row) + 9) / 8);
    for (unsigned bit = 10; db_mock_value(&row, &value, &len); bit++) {
        if (value == NULL && binary)
            p.bytes[bit / 8] |= (uint8_t)(1 << bit % 8);
        else if (value == NULL)
            put_number(&p, NULL_VALUE, 1);
        else if (strncmp(value, "0x", 2) == 0)
            put_bytes(&p, value, len);
        else
            put_string(&p, value, len);
    }
    finish(c, &p);
    return row;
}

/* An error may follow the rows. */
static void send_rows(struct db_mock_client *c, const char *row, bool binary)
{
    unsigned n = db_mock_columns(row);
    struct packet p = {db_mock_message, 0};

    put_number(&p, n, 1);
    finish(c, &p);
    for (unsigned i = 0; i < n; i++)
        send_column(c);
    send_end(c);
    while (*row == '(' && row[1] != ')')
        row = send_row(c, row + 1, binary);
    if (*row == '!')
        send_error(c, (unsigned)strtoul(row + 1, NULL, 10));
    else
        send_end(c);
}

/* Tracks whether the session is in an XA transaction. The statement that ends one may be inside a block. */
static void follow(struct db_mock_client *c, const char *sql)
{
    struct maria *m = c->state;

    if (*c->answer == '!')
        return;
    if (strncmp(sql, "XA START", 8) == 0)
        m->in_transaction = true;
    else if (*c->answer == '~' || strstr(sql, "XA PREPARE") != NULL || strstr(sql, "XA COMMIT") != NULL ||
             strstr(sql, "XA ROLLBACK") != NULL)
        m->in_transaction = false;
}

/* `values` is NULL unless this is a prepared statement. */
static void send_answer(struct db_mock_client *c, const char *sql, const char *values)
{
    struct maria *m = c->state;

    db_mock_ask(c, sql, values == NULL ? "" : values);
    follow(c, sql);
    for (const char *result = c->answer; result != NULL; result = m->more ? strchr(result, '&') + 1 : NULL) {
        m->more = strchr(result, '&') != NULL;
        if (*result == '(')
            send_rows(c, result, values != NULL);
        else if (*result == '!')
            send_error(c, (unsigned)strtoul(result + 1, NULL, 10));
        else
            send_ok(c, (unsigned)strtoul(result + 1, NULL, 10));
    }
}

static void query(struct db_mock_client *c, const char *text, size_t len)
{
    char sql[DB_MOCK_INPUT];

    snprintf(sql, sizeof sql, "%.*s", (int)len, text);
    send_answer(c, sql, NULL);
}

/* A statement without a placeholder counts as a syntax error. Columns come only with the rows. */
static void prepare(struct db_mock_client *c, const char *text, size_t len)
{
    struct packet p = {db_mock_message, 0};
    struct maria *m = c->state;

    snprintf(m->sql, sizeof m->sql, "%.*s", (int)len, text);
    m->n_values = 0;
    for (size_t i = 0; i < len; i++)
        m->n_values += text[i] == '?';
    if (m->n_values == 0) {
        send_error(c, 1064);
        return;
    }
    put_number(&p, 0, 1);
    put_number(&p, 1, 4); /* statement id */
    put_number(&p, 0, 2);
    put_number(&p, m->n_values, 2);
    put_number(&p, 0, 3);
    finish(c, &p);
    for (unsigned i = 0; i < m->n_values; i++)
        send_column(c);
    send_end(c);
}

/* The values must be shorter than 251 bytes. A value that is not a string is shown with a question mark. */
static void execute(struct db_mock_client *c, const uint8_t *body)
{
    const struct maria *m = c->state;
    const uint8_t *nulls = body + 10, *types = nulls + (m->n_values + 7) / 8 + 1,
                  *p = types + (size_t)2 * m->n_values;
    char values[DB_MOCK_MESSAGE] = "", *end = values;

    for (size_t i = 0; i < m->n_values; i++) {
        bool is_null = (nulls[i / 8] >> i % 8 & 1) != 0;

        end += sprintf(end, "%s%s%.*s", i > 0 ? "," : "", types[2 * i] == STRING_VALUE ? "" : "?",
                       is_null ? 4 : *p, is_null ? "NULL" : (const char *)p + 1);
        p += is_null ? 0 : 1 + *p;
    }
    send_answer(c, m->sql, values);
}

static void take_command(struct db_mock_client *c, const uint8_t *body, size_t len)
{
    if (*body == QUIT)
        db_mock_end(c);
    else if (*body == QUERY)
        query(c, (const char *)body + 1, len - 1);
    else if (*body == PING || *body == RESET)
        send_ok(c, 0);
    else if (*body == STMT_PREPARE)
        prepare(c, (const char *)body + 1, len - 1);
    else if (*body == STMT_EXECUTE)
        execute(c, body);
    else if (*body != STMT_CLOSE)
        send_error(c, 1295);
}

static void greet(struct db_mock_client *c)
{
    static const char plugin[] = "mysql_native_password";
    const char *chosen = db_mock_login(c->mock)->version,
               *version = chosen != NULL ? chosen : "5.5.5-10.11.6-MariaDB";
    struct packet p = {db_mock_message, 0};

    c->state = calloc(1, sizeof(struct maria));
    assert(c->state != NULL);
    if (db_mock_refuses(c)) {
        db_mock_end(c);
        return;
    }
    put_number(&p, 10, 1);
    put(&p, version, strlen(version) + 1);
    put_number(&p, c->number, 4);
    put(&p, "01234567", 9);
    put_number(&p, CAPABILITIES & 0xffff, 2);
    put_number(&p, 45, 1);
    put_number(&p, AUTOCOMMIT, 2);
    put_number(&p, CAPABILITIES >> 16, 2);
    put_number(&p, 21, 1);
    put_number(&p, 0, 10);
    put(&p, "012345678901", 13);
    put(&p, plugin, sizeof plugin);
    finish(c, &p);
}

/* Handles one packet. The first packet of a connection is the login. */
static size_t take(struct db_mock_client *c)
{
    size_t len = c->len < 4 ? 0 : c->input[0] | (size_t)c->input[1] << 8 | (size_t)c->input[2] << 16;

    if (c->len < 4 || c->len < 4 + len)
        return 0;
    ((struct maria *)c->state)->next = (uint8_t)(c->input[3] + 1);
    if (c->started)
        take_command(c, c->input + 4, len);
    else if (db_mock_login(c->mock)->denial != NULL)
        send_error(c, 1045);
    else
        send_ok(c, 0);
    c->started = true;
    return 4 + len;
}

struct db_mock *mariadb_mock_new(uv_loop_t *loop, const char *directory, db_mock_answer_cb answer, void *arg)
{
    static const struct db_mock_protocol protocol = {"mariadb", greet, take};

    return db_mock_new(loop, directory, &protocol, answer, arg);
}
