/* rm_mariadb_bind: a prepared statement's parameters and columns; see rm_mariadb_impl.h. */
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/values.h"
#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

/* This many bytes hold any number or timestamp. A longer value is fetched again into a separate buffer. */
enum { BIND_ROOM = 128 };

static void *bind_alloc(size_t n, size_t size)
{
    return memory_require(n + 1, size, "a statement");
}

void rm_mariadb_bind_release(struct maria_bind *b)
{
    for (unsigned i = 0; b->big != NULL && i < b->n; i++)
        free(b->big[i]);
    free(b->binds);
    free(b->lengths);
    free(b->nulls);
    free(b->values);
    free(b->memory);
    free(b->big);
    memset(b, 0, sizeof *b);
}

static void bind_make(struct maria_bind *b, unsigned n)
{
    rm_mariadb_bind_release(b);
    b->n = n;
    b->binds = bind_alloc(n, sizeof *b->binds);
    b->lengths = bind_alloc(n, sizeof *b->lengths);
    b->nulls = bind_alloc(n, sizeof *b->nulls);
    for (unsigned i = 0; i < n; i++) {
        b->binds[i].buffer_type = MYSQL_TYPE_STRING;
        b->binds[i].length = &b->lengths[i];
        b->binds[i].is_null = &b->nulls[i];
    }
}

static void bind_text(MYSQL_BIND *bind, const char *text)
{
    bind->buffer = (void *)(uintptr_t)text;
    bind->buffer_length = *bind->length = strlen(text);
}

/* Binds a number in the type that the server gives to a literal: BIGINT, BIGINT UNSIGNED or DECIMAL. */
static bool bind_number(MYSQL_BIND *bind, const char *text, char room[BIND_ROOM])
{
    char plain[VALUE_NUMBER_SIZE], *end;
    uint64_t bits;

    if (!value_expand_number(text, plain))
        return false;
    errno = 0;
    bits = plain[0] == '-' ? (uint64_t)strtoll(plain, &end, 10) : strtoull(plain, &end, 10);
    if (errno != 0 || *end != '\0') {
        bind->buffer_type = MYSQL_TYPE_NEWDECIMAL;
        bind_text(bind, memcpy(room, plain, sizeof plain));
        return true;
    }
    bind->buffer_type = MYSQL_TYPE_LONGLONG;
    bind->is_unsigned = plain[0] != '-' && bits > INT64_MAX;
    bind->buffer = memcpy(room, &bits, sizeof bits);
    return true;
}

static bool bind_float(MYSQL_BIND *bind, const char *text, char room[BIND_ROOM])
{
    char *end;
    double number = strtod(text, &end);

    bind->buffer_type = MYSQL_TYPE_DOUBLE;
    bind->buffer = memcpy(room, &number, sizeof number);
    return end != text && *end == '\0' && isfinite(number);
}

int rm_mariadb_bind_values(struct maria_bind *b, const struct rm_statement *s, struct tx_error *e)
{
    bind_make(b, (unsigned)s->n_values);
    if (s->types != NULL)
        b->memory = bind_alloc(b->n, BIND_ROOM);
    for (int i = 0; i < s->n_values; i++) {
        enum txn_type type = rm_value_type(s, i);
        const char *text = s->values[i];

        b->nulls[i] = text == NULL;
        bind_text(&b->binds[i], text == NULL ? "" : text);
        if (type == TXN_NUMBER && !bind_number(&b->binds[i], text, b->memory + (size_t)i * BIND_ROOM))
            return err_set(e, TX_ESTATEMENT,
                           "parameter %d is not a number that MariaDB can hold exactly: at most %d digits. "
                           "Round it, or pass it as a float or as text",
                           i + 1, VALUE_DIGITS_LIMIT);
        if (type == TXN_FLOAT && !bind_float(&b->binds[i], text, b->memory + (size_t)i * BIND_ROOM))
            return err_set(
                e, TX_ESTATEMENT,
                "parameter %d is not a finite float. MariaDB has no NaN and no infinity; pass a null "
                "or another value",
                i + 1);
    }
    return TX_OK;
}

void rm_mariadb_bind_columns(struct maria_bind *b, unsigned n)
{
    bind_make(b, n);
    b->memory = bind_alloc(n, BIND_ROOM);
    b->values = bind_alloc(n, sizeof *b->values);
    b->big = bind_alloc(n, sizeof *b->big);
    for (unsigned i = 0; i < n; i++) {
        b->binds[i].buffer = b->memory + (size_t)i * BIND_ROOM;
        b->binds[i].buffer_length = BIND_ROOM - 1;
    }
}

/* Fetches a column's value that was too long for its bound buffer. */
static bool bind_fetch_big(struct maria_bind *b, MYSQL_STMT *stmt, unsigned i)
{
    unsigned long length = b->lengths[i];
    MYSQL_BIND one = {.buffer_type = MYSQL_TYPE_STRING, .length = &length, .buffer_length = length};

    free(b->big[i]);
    b->big[i] = bind_alloc(length, 1);
    one.buffer = b->big[i];
    b->values[i] = b->big[i];
    return mysql_stmt_fetch_column(stmt, &one, i, 0) == 0;
}

const char *const *rm_mariadb_bind_row(struct maria_bind *b, MYSQL_STMT *stmt)
{
    for (unsigned i = 0; i < b->n; i++) {
        char *room = b->memory + (size_t)i * BIND_ROOM;

        b->values[i] = b->nulls[i] ? NULL : room;
        if (b->nulls[i])
            continue;
        if (b->lengths[i] >= BIND_ROOM) {
            if (!bind_fetch_big(b, stmt, i))
                return NULL;
        } else {
            room[b->lengths[i]] = '\0';
        }
    }
    return (const char *const *)b->values;
}
