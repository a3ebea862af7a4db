/* client: clients, lock handles and outcomes. Each call that blocks is an operation with a thread of its own,
 * because a few long waits would fill libuv's pool. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>

#include "libtx/node/addon/addon.h"

enum { INTERRUPT_INTERVAL_MS = 10 };

static void client_dispose(struct object *o)
{
    LIST_REMOVE(o, link);
    tx_client_close(o->pointer);
    free(o);
}

static void lock_dispose(struct object *o)
{
    LIST_REMOVE(o, link);
    (void)tx_lock_release(o->pointer, NULL);
    free(o);
}

/* clang-format off */
static const struct {
    const char *name; /* in JavaScript */
    size_t offset;
    bool is_text; /* otherwise it is an int or an unsigned */
} fields[] = {
    /* make generate: addon_table, from libtx/client/options.toml */
    {"coordinators", offsetof(struct tx_client_options, coordinators), true},
    {"applicationName", offsetof(struct tx_client_options, application_name), true},
    {"connectTimeoutMs", offsetof(struct tx_client_options, connect_timeout_ms), false},
    {"sessionTimeoutMs", offsetof(struct tx_client_options, session_timeout_ms), false},
    {"transactionTimeoutMs", offsetof(struct tx_client_options, transaction_timeout_ms), false},
    {"commitTimeoutMs", offsetof(struct tx_client_options, commit_timeout_ms), false},
    {"identity", offsetof(struct tx_client_options, identity), true},
    {"keys", offsetof(struct tx_client_options, keys), true},
    {"insecure", offsetof(struct tx_client_options, insecure), false},
    {"parallelCommit", offsetof(struct tx_client_options, parallel_commit), false},
    {"outage", offsetof(struct tx_client_options, outage), true},
    {"readOnlySelects", offsetof(struct tx_client_options, read_only_selects), false},
    {"tls", offsetof(struct tx_client_options, tls), true},
    {"tlsCa", offsetof(struct tx_client_options, tls_ca), true},
    {"tlsCert", offsetof(struct tx_client_options, tls_cert), true},
    {"tlsKey", offsetof(struct tx_client_options, tls_key), true},
    /* end */
};
/* clang-format on */

enum { N_FIELDS = sizeof fields / sizeof *fields };

/* Sets the options from the call's argument. They point to the `texts`, which the caller frees. Returns false
 * if memory has run out. */
static bool client_read_options(const struct call *c, struct tx_client_options *options, char *texts[N_FIELDS])
{
    for (size_t i = 0; i < N_FIELDS; i++) {
        void *field = (char *)options + fields[i].offset;
        struct call property = {.env = c->env};

        napi_get_named_property(c->env, c->arguments[0], fields[i].name, &property.arguments[0]);
        if (!fields[i].is_text) {
            *(int *)field = (int)call_number(&property, 0);
            continue;
        }
        texts[i] = call_copy_text(&property, 0);
        if (texts[i] == NULL)
            return false;
        *(const char **)field = texts[i][0] != '\0' ? texts[i] : NULL;
    }
    return true;
}

static napi_value client_new(const struct call *c)
{
    struct tx_client_options options = {0};
    char *texts[N_FIELDS] = {NULL};
    struct object *o = malloc(sizeof *o);
    struct tx_error e = {TX_ENOMEM, "out of memory"};
    tx_client *client = NULL;
    int rc =
        o != NULL && client_read_options(c, &options, texts) ? tx_client_new(&client, &options, &e) : TX_ENOMEM;

    for (size_t i = 0; i < N_FIELDS; i++)
        free(texts[i]);
    if (rc != TX_OK) {
        free(o);
        return addon_throw(c->addon, &e, NULL);
    }
    *o = (struct object){.pointer = client, .dispose = client_dispose};
    return addon_add_object(c->addon, OBJECT_CLIENT, o);
}

/* Operations */

struct operation {
    struct object object;
    struct addon *addon;
    napi_ref callback;
    uv_async_t done;
    pthread_t thread;
    atomic_bool is_done;
    int (*work)(struct operation *op);
    struct object *subject; /* the client or the lock */
    char *text;             /* the lock's name, or the transaction's id */
    enum tx_lock_mode mode;
    int wait_ms;
    uint64_t owner; /* not 0 if the operation acquires a lock */
    int rc;
    struct tx_error error;
    struct object *lock; /* the acquired lock, until JavaScript has it */
    enum tx_outcome outcome;
};

static void *operation_run(void *data)
{
    struct operation *op = data;

    op->rc = op->work(op);
    op->is_done = true;
    uv_async_send(&op->done);
    return NULL;
}

static void operation_free(uv_handle_t *handle)
{
    struct operation *op = handle->data;

    addon_drop_user(op->addon);
    free(op->text);
    free(op);
}

static void operation_close(struct operation *op)
{
    napi_delete_reference(op->addon->env, op->callback);
    uv_close((uv_handle_t *)&op->done, operation_free);
}

static void operation_dispose(struct object *o)
{
    struct operation *op = o->pointer;

    while (op->owner != 0 && !op->is_done) {
        tx_lock_interrupt(op->subject->pointer, op->owner);
        (void)poll(NULL, 0, INTERRUPT_INTERVAL_MS);
    }
    pthread_join(op->thread, NULL);
    if (op->lock != NULL)
        LIST_INSERT_HEAD(&op->addon->objects[OBJECT_LOCK], op->lock, link);
    LIST_REMOVE(o, link);
    operation_close(op);
}

static napi_value operation_make_result(void *data)
{
    struct operation *op = data;

    if (op->rc != TX_OK)
        return addon_make_error(op->addon, &op->error, NULL);
    if (op->lock != NULL)
        return addon_add_object(op->addon, OBJECT_LOCK, op->lock);
    return addon_make_number(op->addon->env, op->outcome);
}

static void operation_finish(uv_async_t *handle)
{
    struct operation *op = handle->data;

    pthread_join(op->thread, NULL);
    LIST_REMOVE(&op->object, link);
    addon_call_back(op->addon, op->callback, operation_make_result, op);
    operation_close(op);
}

/* The arguments are the callback, the subject, and those of the work. */
static napi_value operation_start(const struct call *c, int (*work)(struct operation *op))
{
    struct operation *op = malloc(sizeof *op);

    if (op == NULL)
        return addon_throw_no_memory(c->addon);
    *op = (struct operation){.object = {.pointer = op, .dispose = operation_dispose},
                             .addon = c->addon,
                             .done.data = op,
                             .work = work,
                             .subject = call_object(c, 1),
                             .text = call_copy_text(c, 2),
                             .mode = (enum tx_lock_mode)call_number(c, 3),
                             .wait_ms = (int)call_number(c, 4),
                             .owner = (uint64_t)call_number(c, 5)};
    if (uv_async_init(c->addon->loop, &op->done, operation_finish) != 0) {
        free(op->text);
        free(op);
        return addon_throw_no_memory(c->addon);
    }
    c->addon->n_users++;
    napi_create_reference(c->env, c->arguments[0], 1, &op->callback);
    if (pthread_create(&op->thread, NULL, operation_run, op) != 0) {
        operation_close(op);
        return addon_throw(c->addon, &(struct tx_error){TX_ENOMEM, "cannot start a thread"}, NULL);
    }
    LIST_INSERT_HEAD(&c->addon->objects[OBJECT_OPERATION], &op->object, link);
    return NULL;
}

static int work_acquire(struct operation *op)
{
    struct object *o = malloc(sizeof *o);
    tx_lock *lock;
    int rc = TX_ENOMEM;

    op->error = (struct tx_error){TX_ENOMEM, "out of memory"};
    tx_set_owner(op->owner);
    if (o != NULL)
        rc = tx_lock_acquire(op->subject->pointer, op->text, op->mode, op->wait_ms, &lock, &op->error);
    if (rc != TX_OK) {
        free(o);
        return rc;
    }
    *o = (struct object){.pointer = lock, .dispose = lock_dispose};
    op->lock = o;
    return TX_OK;
}

static int work_check(struct operation *op)
{
    return tx_lock_watch(op->subject->pointer, 0, &op->error);
}

/* This and work_close() leave an empty object, which JavaScript then frees without blocking. */
static int work_release(struct operation *op)
{
    tx_lock *lock = op->subject->pointer;

    op->subject->pointer = NULL;
    return tx_lock_release(lock, &op->error);
}

static int work_close(struct operation *op)
{
    tx_client_close(op->subject->pointer);
    op->subject->pointer = NULL;
    return TX_OK;
}

static int work_look_up(struct operation *op)
{
    return tx_client_outcome(op->subject->pointer, op->text, &op->outcome, &op->error);
}

static napi_value client_acquire_lock(const struct call *c)
{
    return operation_start(c, work_acquire);
}

static napi_value client_check_lock(const struct call *c)
{
    return operation_start(c, work_check);
}

static napi_value client_release_lock(const struct call *c)
{
    return operation_start(c, work_release);
}

static napi_value client_close(const struct call *c)
{
    /* Close the spares first, because some watch this client's descriptors. */
    addon_dispose_all(c->addon, OBJECT_SPARE);
    return operation_start(c, work_close);
}

static napi_value client_look_up(const struct call *c)
{
    return operation_start(c, work_look_up);
}

/* Calls that do not block */

static napi_value client_interrupt_lock(const struct call *c)
{
    tx_lock_interrupt(call_object(c, 0)->pointer, (uint64_t)call_number(c, 1));
    return NULL;
}

static napi_value client_explain_timeout(const struct call *c)
{
    const char *text = tx_explain_timeout(call_object(c, 0)->pointer, (unsigned)call_number(c, 1));

    return text != NULL ? addon_make_text(c->env, text) : NULL;
}

static napi_value client_read_token(const struct call *c)
{
    napi_value token = NULL;

    napi_create_bigint_uint64(c->env, tx_lock_token(call_object(c, 0)->pointer), &token);
    return token;
}

static napi_value client_set_owner(const struct call *c)
{
    tx_set_owner((uint64_t)call_number(c, 0));
    return NULL;
}

static napi_value client_result_of(const struct call *c)
{
    return addon_make_number(c->env, tx_result_of((int)call_number(c, 0)));
}

const struct function client_functions[] = {
    {"newClient", client_new},
    {"closeClient", client_close},
    {"lookUpOutcome", client_look_up},
    {"acquireLock", client_acquire_lock},
    {"checkLock", client_check_lock},
    {"releaseLock", client_release_lock},
    {"interruptLock", client_interrupt_lock},
    {"explainTimeout", client_explain_timeout},
    {"readToken", client_read_token},
    {"setOwner", client_set_owner},
    {"resultOf", client_result_of},
    {0},
};
