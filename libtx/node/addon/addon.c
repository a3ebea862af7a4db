/* addon: converts values, calls into JavaScript, and starts and ends the addon for each thread. */
#include "libtx/node/addon/addon.h"

#include <stdlib.h>

/* Values */

napi_value addon_make_text(napi_env env, const char *text)
{
    napi_value value = NULL;

    napi_create_string_utf8(env, text, NAPI_AUTO_LENGTH, &value);
    return value;
}

napi_value addon_make_number(napi_env env, int64_t number)
{
    napi_value value = NULL;

    napi_create_int64(env, number, &value);
    return value;
}

napi_value addon_add_object(struct addon *a, enum object_kind kind, struct object *o)
{
    napi_value value = NULL;

    LIST_INSERT_HEAD(&a->objects[kind], o, link);
    napi_create_external(a->env, o, NULL, NULL, &value);
    return value;
}

struct object *call_object(const struct call *c, int index)
{
    void *o = NULL;

    napi_get_value_external(c->env, c->arguments[index], &o);
    return o;
}

int64_t call_number(const struct call *c, int index)
{
    int64_t number = 0;

    napi_get_value_int64(c->env, c->arguments[index], &number);
    return number;
}

const char *call_text(const struct call *c, int index, char *text, size_t size)
{
    return napi_get_value_string_utf8(c->env, c->arguments[index], text, size, NULL) == napi_ok ? text : NULL;
}

char *call_copy_text(const struct call *c, int index)
{
    size_t length;
    char *text;

    if (napi_get_value_string_utf8(c->env, c->arguments[index], NULL, 0, &length) != napi_ok)
        return NULL;
    text = calloc(1, length + 1);
    if (text != NULL)
        call_text(c, index, text, length + 1);
    return text;
}

/* Calls into JavaScript. They fail, without harm, while a worker thread is being terminated. */

napi_value addon_make_error_with_cause(struct addon *a, int code, const char *message,
                                       const struct tx_cause *cause)
{
    napi_value arguments[6], function = NULL, error = NULL;

    arguments[0] = addon_make_number(a->env, code);
    arguments[1] = addon_make_text(a->env, message);
    arguments[2] = addon_make_text(a->env, cause->resource);
    arguments[3] = addon_make_text(a->env, cause->sqlstate);
    arguments[4] = addon_make_number(a->env, cause->number);
    arguments[5] = addon_make_number(a->env, cause->is_temporary);
    napi_get_reference_value(a->env, a->make_error, &function);
    napi_call_function(a->env, function, function, 6, arguments, &error);
    return error;
}

napi_value addon_make_error(struct addon *a, const struct tx_error *e, const txn *t)
{
    struct tx_cause cause = {.is_temporary = -1};

    if (t != NULL)
        txn_cause(t, &cause, sizeof cause);
    return addon_make_error_with_cause(a, e->code, t != NULL ? txn_message(t, e) : e->msg, &cause);
}

napi_value addon_throw(struct addon *a, const struct tx_error *e, const txn *t)
{
    napi_throw(a->env, addon_make_error(a, e, t));
    return NULL;
}

napi_value addon_throw_no_memory(struct addon *a)
{
    return addon_throw(a, &(struct tx_error){TX_ENOMEM, "out of memory"}, NULL);
}

void addon_call_back(struct addon *a, napi_ref function, napi_value (*make_argument)(void *data), void *data)
{
    napi_value callee = NULL, argument, result;
    napi_handle_scope scope;

    if (napi_open_handle_scope(a->env, &scope) != napi_ok)
        return;
    argument = make_argument != NULL ? make_argument(data) : NULL;
    napi_get_reference_value(a->env, function, &callee);
    /* Report an exception as uncaught: it may be the application's, whose next ticks also run in this call. */
    if (napi_make_callback(a->env, NULL, callee, callee, argument != NULL, &argument, &result) != napi_ok &&
        napi_get_and_clear_last_exception(a->env, &result) == napi_ok)
        napi_fatal_exception(a->env, result);
    napi_close_handle_scope(a->env, scope);
}

/* The start and the end of a thread */

void addon_drop_user(struct addon *a)
{
    if (--a->n_users > 0)
        return;
    napi_remove_async_cleanup_hook(a->cleanup);
    free(a);
}

void addon_dispose_all(struct addon *a, enum object_kind kind)
{
    while (!LIST_EMPTY(&a->objects[kind]))
        LIST_FIRST(&a->objects[kind])->dispose(LIST_FIRST(&a->objects[kind]));
}

/* Frees all objects at the thread's end. It may block, because no JavaScript runs here any more. */
static void addon_clean_up(napi_async_cleanup_hook_handle handle, void *data)
{
    struct addon *a = data;

    (void)handle;
    for (enum object_kind kind = 0; kind < OBJECT_KINDS; kind++)
        addon_dispose_all(a, kind);
    napi_delete_reference(a->env, a->make_error);
    addon_drop_user(a);
}

static napi_value addon_dispatch(napi_env env, napi_callback_info info)
{
    struct call c = {.env = env};
    size_t n = MAX_ARGUMENTS;
    void *function, *addon;

    if (napi_get_cb_info(env, info, &n, c.arguments, NULL, &function) != napi_ok ||
        napi_get_instance_data(env, &addon) != napi_ok)
        return NULL;
    c.addon = addon;
    return ((const struct function *)function)->run(&c);
}

static napi_value addon_set_up(const struct call *c)
{
    napi_create_reference(c->env, c->arguments[0], 1, &c->addon->make_error);
    return NULL;
}

static napi_value addon_free_object(const struct call *c)
{
    struct object *o = call_object(c, 0);

    o->dispose(o);
    return NULL;
}

static void addon_export(napi_env env, napi_value exports, const struct function *f)
{
    for (napi_value value; f->name != NULL; f++) {
        if (napi_create_function(env, f->name, NAPI_AUTO_LENGTH, addon_dispatch, (void *)f, &value) == napi_ok)
            napi_set_named_property(env, exports, f->name, value);
    }
}

/* Some versions of the macro below define this function without a prototype. */
NAPI_MODULE_EXPORT int32_t node_api_module_get_api_version_v1(void);

NAPI_MODULE_INIT()
{
    static const struct function functions[] = {{"setUp", addon_set_up}, {"free", addon_free_object}, {0}};
    struct addon *a = calloc(1, sizeof *a);

    if (a == NULL || napi_get_uv_event_loop(env, &a->loop) != napi_ok ||
        napi_set_instance_data(env, a, NULL, NULL) != napi_ok ||
        napi_add_async_cleanup_hook(env, addon_clean_up, a, &a->cleanup) != napi_ok) {
        free(a);
        napi_throw_error(env, NULL, "cannot set up Assent's addon");
        return NULL;
    }
    a->env = env;
    a->n_users = 1;
    addon_export(env, exports, functions);
    addon_export(env, exports, client_functions);
    addon_export(env, exports, transaction_functions);
    return exports;
}
