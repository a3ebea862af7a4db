/* addon: libtx for the npm package. src/native/addon.ts describes the functions. Their only caller is the
 * package itself, which checks the arguments, and uses no object after freeing it.
 *
 * Objects have no finalizers. JavaScript frees them, and the end of their thread frees the rest. */
#ifndef ASSENT_NODE_ADDON_H
#define ASSENT_NODE_ADDON_H

#include <node_api.h>
#include <sys/queue.h>
#include <uv.h>

#include "libtx/libtx_call.h"

enum { MAX_ARGUMENTS = 7 };

/* The end of a thread frees objects in this order, because each kind may use the later ones. */
enum object_kind {
    OBJECT_OPERATION,
    OBJECT_TRANSACTION,
    OBJECT_SPARE, /* a freed transaction whose handles wait for the next one with its descriptor */
    OBJECT_CONN,
    OBJECT_LOCK,
    OBJECT_CLIENT,
    OBJECT_KINDS
};

/* Something of libtx that JavaScript holds. */
struct object {
    LIST_ENTRY(object) link;
    void *pointer;
    void (*dispose)(struct object *o); /* may block; unlists and frees the object */
};

/* Exists once for the main thread, and once for each worker thread. */
struct addon {
    napi_env env;
    uv_loop_t *loop;
    napi_ref make_error;
    LIST_HEAD(, object) objects[OBJECT_KINDS];
    unsigned n_users; /* the thread itself, and each object whose libuv handles are not closed yet */
    napi_async_cleanup_hook_handle cleanup;
};

/* One call from JavaScript. */
struct call {
    napi_env env;
    struct addon *addon;
    napi_value arguments[MAX_ARGUMENTS];
};

struct function {
    const char *name; /* NULL ends a list */
    napi_value (*run)(const struct call *c);
};

extern const struct function client_functions[], transaction_functions[];

void addon_drop_user(struct addon *a);

void addon_dispose_all(struct addon *a, enum object_kind kind);

/* Lists the object, and returns it for JavaScript. */
napi_value addon_add_object(struct addon *a, enum object_kind kind, struct object *o);

/* Returns an AssentError. `t` is the transaction whose latest error this is, or NULL. */
napi_value addon_make_error(struct addon *a, const struct tx_error *e, const txn *t);
napi_value addon_make_error_with_cause(struct addon *a, int code, const char *message,
                                       const struct tx_cause *cause);

/* Both throw an error in JavaScript, and return NULL. */
napi_value addon_throw(struct addon *a, const struct tx_error *e, const txn *t);
napi_value addon_throw_no_memory(struct addon *a);

/* Calls JavaScript from the event loop. `make_argument` may be NULL. */
void addon_call_back(struct addon *a, napi_ref function, napi_value (*make_argument)(void *data), void *data);

napi_value addon_make_text(napi_env env, const char *text);
napi_value addon_make_number(napi_env env, int64_t number);

struct object *call_object(const struct call *c, int index);
int64_t call_number(const struct call *c, int index);

/* Copies a string, and cuts it to fit. Returns NULL if the argument is no string. */
const char *call_text(const struct call *c, int index, char *text, size_t size);

/* Returns a copy that the caller frees, or NULL if the argument is no string or memory has run out. */
char *call_copy_text(const struct call *c, int index);

#endif
