/* remote_values: checks and encodes a statement's values, and decides whether an older agent may get them as
 * text. */
#include "libtx/txn/remote/remote_values.h"

#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/values.h"

enum { SHORT_VALUE_SIZE = 128 }; /* holds every float and time, with its terminating NUL */

static size_t typed_length(const struct txn_value *v)
{
    return v->data == NULL ? 0 : v->length != 0 || v->type == TXN_BYTES ? v->length : strlen(v->data);
}

static enum txn_type typed_type(const struct txn_value *v)
{
    return v->data == NULL ? TXN_TEXT : v->type;
}

/* An invalid count gets no values here, and is rejected later. */
static size_t plain_count(const struct txn_statement *s)
{
    return s->n_values > 0 && s->n_values <= VALUE_LIMIT ? (size_t)s->n_values : 0;
}

struct txn_typed_statement *remote_type_as_text(const struct txn_statement *statements, size_t n)
{
    struct txn_typed_statement *typed;
    struct txn_value *value;
    size_t n_values = 1; /* never allocates 0 bytes */

    for (size_t i = 0; i < n; i++)
        n_values += plain_count(&statements[i]);
    typed = malloc(n * sizeof *typed + n_values * sizeof *value);
    if (typed == NULL)
        return NULL;
    value = (struct txn_value *)(typed + n);
    for (size_t i = 0; i < n; i++) {
        const struct txn_statement *s = &statements[i];

        typed[i] = (struct txn_typed_statement){s->resource, s->text, s->n_values, value, s->rows};
        for (size_t j = 0; j < plain_count(s); j++)
            *value++ = (struct txn_value){TXN_TEXT, s->values[j], 0};
    }
    return typed;
}

int remote_check_values(const struct txn_typed_statement *s, struct tx_error *e)
{
    for (int i = 0; i < s->n_values; i++) {
        const struct txn_value *v = &s->values[i];

        if ((unsigned)v->type > TXN_BYTES)
            return err_set(e, TX_EINVAL, "%s: parameter %d has the unknown type %d; use one of enum txn_type",
                           s->resource, i + 1, (int)v->type);
        if (v->data != NULL && v->type != TXN_BYTES && memchr(v->data, 0, v->length) != NULL)
            return err_set(e, TX_EINVAL,
                           "%s: parameter %d contains a zero byte; pass binary data as bytes, not as text",
                           s->resource, i + 1);
    }
    return TX_OK;
}

static void put_bytes(struct buf *cells, const struct txn_value *v)
{
    char *text = value_encode_bytes(v->data, v->length);

    cells->failed = cells->failed || text == NULL;
    buf_put_str(cells, text);
    free(text);
}

static bool values_fit(const struct txn_typed_statement *s)
{
    size_t room = ROWS_LIMIT;

    for (int i = 0; i < s->n_values; i++) {
        size_t factor = typed_type(&s->values[i]) == TXN_BYTES ? 2 : 1, length = typed_length(&s->values[i]);

        if (length > room / factor)
            return false;
        room -= length * factor;
    }
    return true;
}

int remote_encode_values(const struct txn_typed_statement *s, struct buf *cells, struct wire_exec *out,
                         struct tx_error *e)
{
    bool is_typed = false;

    if (!values_fit(s))
        return err_set(e, TX_ETOOBIG,
                       "%s: the parameters are larger than the size limit of a message, %d MiB; binary ones "
                       "count twice. Split the statement",
                       s->resource, ROWS_LIMIT >> 20);
    for (int i = 0; i < s->n_values; i++) {
        if (typed_type(&s->values[i]) == TXN_BYTES)
            put_bytes(cells, &s->values[i]);
        else
            buf_put_value(cells, s->values[i].data, typed_length(&s->values[i]));
        is_typed = is_typed || typed_type(&s->values[i]) != TXN_TEXT;
    }
    out->values_len = cells->len;
    for (int i = 0; is_typed && i < s->n_values; i++)
        buf_put_u8(cells, (uint8_t)typed_type(&s->values[i]));
    out->n_values = (uint16_t)s->n_values;
    out->values = cells->data;
    out->types = is_typed && !cells->failed ? cells->data + out->values_len : NULL;
    return cells->failed ? err_set(e, TX_ENOMEM, "out of memory") : TX_OK;
}

/* Agents that know no types */

/* Which databases may change a value that they get as plain text. */
enum harm { HARM_NOWHERE, HARM_IN_MARIADB, HARM_ANYWHERE };

static enum harm untyped_harm(const struct txn_value *v)
{
    size_t length = typed_length(v);
    char text[SHORT_VALUE_SIZE] = "";

    if (length > 0 && length < sizeof text)
        memcpy(text, v->data, length);
    switch (typed_type(v)) {
    case TXN_TEXT:
        return HARM_NOWHERE;
    case TXN_NUMBER:
    case TXN_BYTES:
        return HARM_IN_MARIADB;
    case TXN_FLOAT: /* MariaDB computes with a string as a double anyway, but reads "nan" as 0 */
        return value_is_finite(text) ? HARM_NOWHERE : HARM_IN_MARIADB;
    case TXN_ZONED_TIME:
        return value_is_utc(text) ? HARM_IN_MARIADB : HARM_ANYWHERE;
    }
    return HARM_ANYWHERE;
}

/* Returns TX_EREFUSED if the values may reach MariaDB. It accepts values only for a statement with a question
 * mark. A named statement hides its text. */
static int untyped_rule_out_mariadb(struct tx_client *client, struct rpc_server *agent,
                                    const struct txn_typed_statement *s, struct question *q,
                                    uint64_t deadline_ms)
{
    const struct wire_message m = {.type = WIRE_IDENTIFY, .locate = {.resource = s->resource}};
    const struct wire_message *reply;
    bool is_pg;
    int rc;

    if (s->text[0] != '@' && strchr(s->text, '?') == NULL)
        return TX_OK;
    if (!rpc_is_open(&q->rpc)) {
        if (directory_has_fact(&client->directory, s->resource, AGENT_SERVES_PG, agent))
            return TX_OK;
        q->generation = rpcs_generation(client->rpcs, agent);
    }
    rc = rpc_try(&q->rpc, client->rpcs, q->waiter, &m, NULL, deadline_ms, &reply, NULL);
    if (rc == RPC_PENDING)
        return rc;
    is_pg = rc == TX_OK && reply->identity.identity != NULL && identity_is_pg(reply->identity.identity);
    rpc_end(&q->rpc);
    if (is_pg)
        directory_note_fact(&client->directory, s->resource, AGENT_SERVES_PG, agent, q->generation);
    return is_pg ? TX_OK : TX_EREFUSED;
}

int remote_check_untyped(struct tx_client *client, struct rpc_server *agent,
                         const struct txn_typed_statement *s, struct question *q, uint64_t deadline_ms,
                         struct tx_error *e)
{
    enum harm worst = HARM_NOWHERE;
    int number = 0, rc;

    for (int i = 0; i < s->n_values; i++) {
        enum harm harm = untyped_harm(&s->values[i]);

        if (harm > worst) {
            worst = harm;
            number = i + 1;
        }
    }
    if (worst == HARM_NOWHERE)
        return TX_OK;
    if (worst == HARM_IN_MARIADB &&
        (rc = untyped_rule_out_mariadb(client, agent, s, q, deadline_ms)) != TX_EREFUSED)
        return rc;
    if (s->values[number - 1].type == TXN_BYTES)
        return err_set(
            e, TX_EREFUSED,
            "%s: its agent is too old for the binary data in parameter %d. Upgrade the agent to 0.3.0, "
            "or pass hexadecimal digits as text and use UNHEX(?)",
            s->resource, number);
    return err_set(e, TX_EREFUSED,
                   "%s: its agent is too old for typed values, so parameter %d could be rounded or lose its "
                   "offset. Upgrade the agent to 0.3.0, or pass text and CAST it in the statement",
                   s->resource, number);
}
