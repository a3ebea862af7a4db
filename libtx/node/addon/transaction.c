/* transaction: the step-wise interface, with the event loop's watch on each transaction's descriptor. */
#include <stdlib.h>
#include <string.h>

#include "libtx/node/addon/addon.h"

enum { NAME_SIZE = 256 }; /* above libtx's limits for names, so a name that was cut is still refused */
enum { REASON_SIZE = sizeof((struct tx_error *)NULL)->msg };

struct transaction {
    struct object object;
    struct addon *addon;
    txn *txn;
    napi_ref wake;
    int fd;
    uv_poll_t poll;   /* never keeps the process alive */
    uv_timer_t timer; /* active, and keeps it alive, while an operation waits */

    /* What the current operation borrows */
    char name[NAME_SIZE];
    struct txn_typed_statement statement;
    char *text, *data;
    struct txn_value *values;
    txn_rows *rows;
};

static struct transaction *call_transaction(const struct call *c)
{
    return call_object(c, 0)->pointer;
}

static napi_value transaction_throw_if(struct transaction *t, int rc, const struct tx_error *e)
{
    return rc != TX_OK ? addon_throw(t->addon, e, t->txn) : NULL;
}

/* Connections */

static void conn_dispose(struct object *o)
{
    LIST_REMOVE(o, link);
    tx_conn_free(o->pointer);
    free(o);
}

static napi_value conn_new(const struct call *c)
{
    struct object *o = malloc(sizeof *o);
    void *number = (void *)(uintptr_t)call_number(c, 3);
    struct tx_error e;
    tx_conn *conn;

    if (o == NULL)
        return addon_throw_no_memory(c->addon);
    if (tx_conn_new(&conn, (enum tx_kind)call_number(c, 0), (unsigned)call_number(c, 1),
                    (uint64_t)call_number(c, 2), number, &e) != TX_OK) {
        free(o);
        return addon_throw(c->addon, &e, NULL);
    }
    *o = (struct object){.pointer = conn, .dispose = conn_dispose};
    return addon_add_object(c->addon, OBJECT_CONN, o);
}

static napi_value conn_note_write(const struct call *c)
{
    tx_conn_note_write(call_object(c, 0)->pointer);
    return NULL;
}

static napi_value conn_keep(const struct call *c)
{
    tx_conn_keep(call_object(c, 0)->pointer, (unsigned)call_number(c, 1));
    return NULL;
}

static napi_value conn_is_kept(const struct call *c)
{
    napi_value result = NULL;

    napi_get_boolean(c->env, tx_conn_is_kept(call_object(c, 0)->pointer), &result);
    return result;
}

static napi_value conn_note_result(const struct call *c)
{
    char tag[NAME_SIZE];

    tx_conn_note_result(call_object(c, 0)->pointer, call_text(c, 1, tag, sizeof tag), (int)call_number(c, 2));
    return NULL;
}

static napi_value conn_announce(const struct call *c)
{
    char *sql = call_copy_text(c, 1);
    const char *first = tx_conn_announce(call_object(c, 0)->pointer, sql);

    free(sql);
    return first != NULL ? addon_make_text(c->env, first) : NULL;
}

/* Remote statements */

static void statement_clear(struct transaction *t)
{
    free(t->text);
    free(t->data);
    free(t->values);
    txn_rows_free(t->rows);
    t->text = t->data = NULL;
    t->values = NULL;
    t->rows = NULL;
}

/* Argument 3 has the data of all values, and argument 4 the type and length of each. A null has length -1. */
static bool statement_copy_values(struct transaction *t, const struct call *c)
{
    size_t size, n_numbers, offset = 0;
    void *data, *numbers;

    if (napi_get_buffer_info(c->env, c->arguments[3], &data, &size) != napi_ok ||
        napi_get_typedarray_info(c->env, c->arguments[4], NULL, &n_numbers, &numbers, NULL, NULL) != napi_ok)
        return false;
    t->statement.n_values = (int)(n_numbers / 2);
    t->statement.values = t->values = calloc(n_numbers / 2 + 1, sizeof *t->values);
    t->data = calloc(1, size + n_numbers + 1);
    if (t->values == NULL || t->data == NULL)
        return false;
    for (size_t i = 0; i < n_numbers / 2; i++) {
        const int32_t *pair = (const int32_t *)numbers + 2 * i;
        char *copy = t->data + offset + i; /* a zero byte follows each value */
        size_t length = pair[1] > 0 ? (size_t)pair[1] : 0;

        if (length > 0)
            memcpy(copy, (const char *)data + offset, length);
        t->values[i] = (struct txn_value){(enum txn_type)pair[0], pair[1] < 0 ? NULL : copy, length};
        offset += length;
    }
    return true;
}

static napi_value transaction_start_exec(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;

    statement_clear(t);
    t->statement.resource = call_text(c, 1, t->name, sizeof t->name);
    t->statement.text = t->text = call_copy_text(c, 2);
    t->statement.rows = &t->rows;
    if (t->text == NULL || !statement_copy_values(t, c))
        return addon_throw_no_memory(c->addon);
    txn_watch_writes(t->txn, (int)call_number(c, 5));
    return transaction_throw_if(t, txn_start_exec(t->txn, &t->statement, 1, 0, &e), &e);
}

static napi_value rows_make_value(napi_env env, const txn_rows *rows, int row, int column)
{
    const char *data = txn_rows_value(rows, row, column);
    size_t length = txn_rows_length(rows, row, column), n_ascii = 0;
    napi_value value = NULL;

    while (n_ascii < length && (unsigned char)data[n_ascii] < 0x80)
        n_ascii++;
    if (data == NULL)
        napi_get_null(env, &value);
    else if (n_ascii == length)
        napi_create_string_latin1(env, data, length, &value);
    else
        napi_create_buffer_copy(env, length, data, NULL, &value);
    return value;
}

static napi_value transaction_take_rows(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    int n_rows = txn_rows_count(t->rows), n_columns = txn_rows_columns(t->rows);
    napi_value result = NULL, columns = NULL, values = NULL;
    uint32_t n = 0;

    napi_create_array(c->env, &columns);
    napi_create_array(c->env, &values);
    for (int column = 0; column < n_columns; column++)
        napi_set_element(c->env, columns, (uint32_t)column,
                         addon_make_text(c->env, txn_rows_name(t->rows, column)));
    for (int row = 0; row < n_rows; row++) {
        for (int column = 0; column < n_columns; column++)
            napi_set_element(c->env, values, n++, rows_make_value(c->env, t->rows, row, column));
    }
    napi_create_object(c->env, &result);
    napi_set_named_property(c->env, result, "columns", columns);
    napi_set_named_property(c->env, result, "values", values);
    napi_set_named_property(c->env, result, "affected", addon_make_number(c->env, txn_rows_affected(t->rows)));
    napi_set_named_property(c->env, result, "wrote", addon_make_number(c->env, txn_rows_wrote(t->rows)));
    statement_clear(t);
    return result;
}

/* The start and the end */

static void transaction_free(uv_handle_t *timer)
{
    struct transaction *t = timer->data;

    addon_drop_user(t->addon);
    free(t);
}

static void transaction_close_timer(uv_handle_t *poll)
{
    struct transaction *t = poll->data;

    uv_close((uv_handle_t *)&t->timer, transaction_free);
}

static void spare_dispose(struct object *o)
{
    struct transaction *t = o->pointer;

    LIST_REMOVE(o, link);
    uv_close((uv_handle_t *)&t->poll, transaction_close_timer);
}

/* Frees the txn, but keeps its libuv handles as a spare, because new ones would take five system calls. The
 * client gives the descriptor to a later transaction, and closes it only at its own end. */
static void transaction_dispose(struct object *o)
{
    struct transaction *t = o->pointer;

    uv_timer_stop(&t->timer);
    napi_delete_reference(t->addon->env, t->wake);
    txn_free(t->txn);
    statement_clear(t);
    LIST_REMOVE(o, link);
    o->dispose = spare_dispose;
    LIST_INSERT_HEAD(&t->addon->objects[OBJECT_SPARE], o, link);
}

/* Returns a spare one with this descriptor, or a new one. Neither is listed. NULL: out of memory. */
static struct transaction *transaction_take(struct addon *a, int fd)
{
    struct transaction *t;

    for (struct object *o = LIST_FIRST(&a->objects[OBJECT_SPARE]); o != NULL; o = LIST_NEXT(o, link)) {
        t = o->pointer;
        if (t->fd == fd) {
            LIST_REMOVE(o, link);
            return t;
        }
    }
    t = calloc(1, sizeof *t);
    if (t == NULL || uv_poll_init(a->loop, &t->poll, fd) != 0) {
        free(t);
        return NULL;
    }
    uv_unref((uv_handle_t *)&t->poll);
    uv_timer_init(a->loop, &t->timer);
    t->poll.data = t->timer.data = t;
    t->fd = fd;
    t->addon = a;
    a->n_users++;
    return t;
}

/* Joins if argument 2 is a context. Argument 3 then has the callers, or "" for all. */
static int transaction_begin_or_join(const struct call *c, txn **out, struct tx_error *e)
{
    tx_client *client = call_object(c, 0)->pointer;
    napi_valuetype type;
    char *context, *callers;
    int rc = TX_ENOMEM;

    if (napi_typeof(c->env, c->arguments[2], &type) == napi_ok && type == napi_undefined)
        return txn_start(client, out, e);
    context = call_copy_text(c, 2);
    callers = call_copy_text(c, 3);
    if (context != NULL && callers != NULL)
        rc = txn_start_join(client, context, callers[0] != '\0' ? callers : NULL, out, e);
    else
        *e = (struct tx_error){TX_ENOMEM, "out of memory"};
    free(context);
    free(callers);
    return rc;
}

static napi_value transaction_start(const struct call *c)
{
    struct transaction *t;
    struct tx_error e;
    txn *started;

    if (transaction_begin_or_join(c, &started, &e) != TX_OK)
        return addon_throw(c->addon, &e, NULL);
    t = transaction_take(c->addon, txn_fd(started));
    if (t == NULL) {
        txn_free(started);
        return addon_throw_no_memory(c->addon);
    }
    t->txn = started;
    t->object = (struct object){.pointer = t, .dispose = transaction_dispose};
    napi_create_reference(c->env, c->arguments[1], 1, &t->wake);
    return addon_add_object(c->addon, OBJECT_TRANSACTION, &t->object);
}

/* Steps */

static void transaction_on_timer(uv_timer_t *timer)
{
    struct transaction *t = timer->data;

    addon_call_back(t->addon, t->wake, NULL, NULL);
}

static void transaction_on_poll(uv_poll_t *poll, int status, int events)
{
    struct transaction *t = poll->data;

    (void)status;
    (void)events;
    if (uv_is_active((uv_handle_t *)&t->timer))
        addon_call_back(t->addon, t->wake, NULL, NULL);
    else
        uv_poll_stop(poll); /* Stop watching, because no step would clear the descriptor. */
}

static napi_value transaction_step(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    napi_value result = NULL;
    struct tx_request r;

    switch (txn_step(t->txn, &r)) {
    case TX_WAIT:
        if (!uv_is_active((uv_handle_t *)&t->poll))
            uv_poll_start(&t->poll, UV_READABLE, transaction_on_poll);
        /* Wait at least 1 ms, because a timer of 0 ms could repeat before the loop looks at its sockets. */
        uv_timer_start(&t->timer, transaction_on_timer, r.wait_ms > 0 ? (uint64_t)r.wait_ms : 1, 0);
        return NULL;
    case TX_DONE:
        uv_timer_stop(&t->timer);
        if (r.result.code != TX_OK)
            return addon_make_error(t->addon, &r.result, t->txn);
        if (*r.result.msg != '\0')
            return addon_make_text(c->env, r.result.msg);
        napi_get_null(c->env, &result);
        return result;
    default:
        napi_create_array_with_length(c->env, 3, &result);
        napi_set_element(c->env, result, 0, addon_make_number(c->env, (int64_t)(uintptr_t)r.user));
        if (r.action == TX_CLOSE)
            return result;
        napi_set_element(c->env, result, 1, addon_make_number(c->env, (int64_t)r.id));
        napi_set_element(c->env, result, 2, addon_make_text(c->env, r.sql));
        return result;
    }
}

static napi_value transaction_reply(const struct call *c)
{
    char sqlstate[8], *text = call_copy_text(c, 3);
    struct tx_reply reply = {.kind = (enum tx_reply_kind)call_number(c, 2),
                             .text = text,
                             .warned = (int)call_number(c, 4),
                             .sqlstate = call_text(c, 5, sqlstate, sizeof sqlstate),
                             .number = (unsigned)call_number(c, 6)};
    napi_valuetype type;

    if (text == NULL && (napi_typeof(c->env, c->arguments[3], &type) != napi_ok || type == napi_string))
        reply.kind = TX_REPLY_LOST; /* Report it as lost, because there was no memory to copy the value. */
    /* Ignore the code: the operation's result reports a malformed reply. */
    (void)txn_reply(call_transaction(c)->txn, (uint64_t)call_number(c, 1), &reply, NULL);
    free(text);
    return NULL;
}

/* Transactions across services. A tx_call belongs to its transaction, so it is no object of the addon. */

static napi_value transaction_open_call(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    napi_value result = NULL, handle = NULL;
    char service[NAME_SIZE];
    struct tx_error e;
    tx_call *call;

    if (txn_call(t->txn, call_text(c, 1, service, sizeof service), &call, &e) != TX_OK)
        return addon_throw(t->addon, &e, NULL);
    napi_create_external(c->env, call, NULL, NULL, &handle);
    napi_create_array_with_length(c->env, 2, &result);
    napi_set_element(c->env, result, 0, handle);
    napi_set_element(c->env, result, 1, addon_make_text(c->env, tx_call_context(call)));
    return result;
}

static tx_call *call_service_call(const struct call *c)
{
    void *call = NULL;

    napi_get_value_external(c->env, c->arguments[0], &call);
    return call;
}

static napi_value transaction_accept(const struct call *c)
{
    char *vote = call_copy_text(c, 1);
    struct tx_cause cause;
    struct tx_error e;

    if (vote == NULL)
        return addon_throw_no_memory(c->addon);
    if (txn_accept(call_service_call(c), vote, &e) != TX_OK) {
        tx_call_cause(call_service_call(c), &cause, sizeof cause);
        napi_throw(c->env, addon_make_error_with_cause(c->addon, e.code, e.msg, &cause));
    }
    free(vote);
    return NULL;
}

static napi_value transaction_note_lost(const struct call *c)
{
    char why[REASON_SIZE];

    tx_call_note_lost(call_service_call(c), call_text(c, 1, why, sizeof why));
    return NULL;
}

static napi_value transaction_fail_call(const struct call *c)
{
    char why[REASON_SIZE];

    tx_call_fail(call_service_call(c), call_text(c, 1, why, sizeof why), (int)call_number(c, 2));
    return NULL;
}

static napi_value transaction_start_vote(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;

    return transaction_throw_if(t, txn_start_vote(t->txn, &e), &e);
}

static napi_value transaction_refuse(const struct call *c)
{
    struct tx_cause cause = {.number = (unsigned)call_number(c, 4), .is_temporary = (int)call_number(c, 5)};
    char why[REASON_SIZE];

    call_text(c, 2, cause.resource, sizeof cause.resource);
    call_text(c, 3, cause.sqlstate, sizeof cause.sqlstate);
    txn_refuse(call_transaction(c)->txn, call_text(c, 1, why, sizeof why), &cause, sizeof cause);
    return NULL;
}

static napi_value transaction_abstain(const struct call *c)
{
    txn_abstain(call_transaction(c)->txn);
    return NULL;
}

static napi_value transaction_forbid_retry(const struct call *c)
{
    txn_forbid_retry(call_transaction(c)->txn);
    return NULL;
}

static napi_value transaction_is_retry_forbidden(const struct call *c)
{
    return addon_make_number(c->env, txn_is_retry_forbidden(call_transaction(c)->txn));
}

static napi_value transaction_read_vote(const struct call *c)
{
    const char *vote = txn_vote_text(call_transaction(c)->txn);

    return addon_make_text(c->env, vote != NULL ? vote : "");
}

/* The other calls */

static napi_value transaction_enlist(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    const char *resource = call_text(c, 1, t->name, sizeof t->name);
    struct tx_error e;
    int rc = txn_enlist(t->txn, resource, call_object(c, 2)->pointer, (unsigned)call_number(c, 3), &e);

    return transaction_throw_if(t, rc, &e);
}

static napi_value transaction_start_lock(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    const char *name = call_text(c, 1, t->name, sizeof t->name);
    struct tx_error e;
    int rc = txn_start_lock(t->txn, name, (enum tx_lock_mode)call_number(c, 2), (int)call_number(c, 3), &e);

    return transaction_throw_if(t, rc, &e);
}

static napi_value transaction_start_require_lock(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;

    return transaction_throw_if(t, txn_start_require_lock(t->txn, call_object(c, 1)->pointer, &e), &e);
}

static napi_value transaction_commit_last(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    char resource[NAME_SIZE];
    struct tx_error e;

    return transaction_throw_if(t, txn_commit_last(t->txn, call_text(c, 1, resource, sizeof resource), &e), &e);
}

static napi_value transaction_start_commit(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;

    return transaction_throw_if(t, txn_start_commit(t->txn, (enum txn_return)call_number(c, 1), &e), &e);
}

static napi_value transaction_start_rollback(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;

    return transaction_throw_if(t, txn_start_rollback(t->txn, &e), &e);
}

static napi_value transaction_interrupt(const struct call *c)
{
    txn_interrupt(call_transaction(c)->txn);
    return NULL;
}

static napi_value transaction_check(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    struct tx_error e;
    int rc = txn_check(t->txn, &e);

    return rc == TX_EDEADLOCK || rc == TX_EROLLBACK ? addon_make_error(t->addon, &e, t->txn) : NULL;
}

static napi_value transaction_read_id(const struct call *c)
{
    return addon_make_text(c->env, txn_id(call_transaction(c)->txn));
}

static napi_value transaction_read_trace(const struct call *c)
{
    napi_value result = NULL;
    napi_env env = c->env;
    struct tx_trace trace;

    if (txn_trace(call_transaction(c)->txn, &trace, sizeof trace) != TX_OK)
        return NULL;
    napi_create_object(env, &result);
    napi_set_named_property(env, result, "id", addon_make_text(env, trace.id));
    napi_set_named_property(env, result, "resources", addon_make_text(env, trace.resources));
    napi_set_named_property(env, result, "outcome", addon_make_text(env, trace.outcome));
    napi_set_named_property(env, result, "prepareUs", addon_make_number(env, (int64_t)trace.prepare_us));
    napi_set_named_property(env, result, "decideUs", addon_make_number(env, (int64_t)trace.decide_us));
    napi_set_named_property(env, result, "finishUs", addon_make_number(env, (int64_t)trace.finish_us));
    return result;
}

static napi_value transaction_set_name(const struct call *c)
{
    char name[NAME_SIZE];

    (void)txn_set_name(call_transaction(c)->txn, call_text(c, 1, name, sizeof name));
    return NULL;
}

static napi_value transaction_export(const struct call *c)
{
    struct transaction *t = call_transaction(c);
    char resource[NAME_SIZE], context[TXN_CONTEXT_SIZE];
    struct tx_error e;

    if (txn_export(t->txn, call_text(c, 1, resource, sizeof resource), context, &e) != TX_OK)
        return addon_throw(t->addon, &e, t->txn);
    return addon_make_text(c->env, context);
}

const struct function transaction_functions[] = {
    {"newConn", conn_new},
    {"noteWrite", conn_note_write},
    {"keep", conn_keep},
    {"isKept", conn_is_kept},
    {"noteResult", conn_note_result},
    {"announce", conn_announce},
    {"start", transaction_start},
    {"enlist", transaction_enlist},
    {"startExec", transaction_start_exec},
    {"takeRows", transaction_take_rows},
    {"startLock", transaction_start_lock},
    {"startRequireLock", transaction_start_require_lock},
    {"commitLast", transaction_commit_last},
    {"startCommit", transaction_start_commit},
    {"startRollback", transaction_start_rollback},
    {"step", transaction_step},
    {"reply", transaction_reply},
    {"interrupt", transaction_interrupt},
    {"findDeadlock", transaction_check},
    {"readId", transaction_read_id},
    {"readTrace", transaction_read_trace},
    {"setName", transaction_set_name},
    {"export", transaction_export},
    {"openCall", transaction_open_call},
    {"accept", transaction_accept},
    {"noteLost", transaction_note_lost},
    {"failCall", transaction_fail_call},
    {"startVote", transaction_start_vote},
    {"refuse", transaction_refuse},
    {"abstain", transaction_abstain},
    {"forbidRetry", transaction_forbid_retry},
    {"isRetryForbidden", transaction_is_retry_forbidden},
    {"readVote", transaction_read_vote},
    {0},
};
