/* transaction: the native methods for a transaction, its steps, and its calls of services. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/java/jni/binding.h"

struct transaction {
    txn *txn;
    struct arena arguments; /* libtx borrows them until the operation is done */
    txn_rows *rows;
};

static txn *to_txn(jlong handle)
{
    return ((struct transaction *)to_pointer(handle))->txn;
}

static void throw_if_failed(JNIEnv *env, jlong handle, int rc, const struct tx_error *e)
{
    struct tx_cause cause;

    if (rc == TX_OK)
        return;
    txn_cause(to_txn(handle), &cause, sizeof cause);
    throw_failure(env, e->code, txn_message(to_txn(handle), e), &cause);
}

/* Starting operations */

static jlong start_new(JNIEnv *env, tx_client *client, bool joins, const char *context, const char *callers)
{
    struct transaction *t = calloc(1, sizeof *t);
    struct tx_error e = {TX_ENOMEM, "out of memory"};

    if (t != NULL && (joins ? txn_start_join(client, context, callers, &t->txn, &e)
                            : txn_start(client, &t->txn, &e)) == TX_OK)
        return to_handle(t);
    free(t);
    throw_error(env, &e);
    return 0;
}

static jlong start(JAVA_STATIC, jlong client)
{
    return start_new(env, to_pointer(client), false, NULL, NULL);
}

static jlong start_join(JAVA_STATIC, jlong client, jbyteArray context, jbyteArray callers)
{
    struct arena arena = {0};
    const char *text = arena_copy(env, &arena, context), *names = arena_copy(env, &arena, callers);
    jlong handle = arena.has_failed ? 0 : start_new(env, to_pointer(client), true, text, names);

    arena_release(&arena);
    return handle;
}

static void start_enlist(JAVA_STATIC, jlong handle, jbyteArray resource, jlong conn, jint flags)
{
    struct arena arena = {0};
    const char *name = arena_copy(env, &arena, resource);
    struct tx_error e;

    if (!arena.has_failed)
        throw_if_failed(env, handle, txn_enlist(to_txn(handle), name, to_pointer(conn), (unsigned)flags, &e),
                        &e);
    arena_release(&arena);
}

static void start_exec(JAVA_STATIC, jlong handle, jlong owner, jbyteArray resource, jbyteArray text,
                       jintArray types, jobjectArray data)
{
    struct transaction *t = to_pointer(handle);
    struct arena *a = &t->arguments;
    jsize n = (*env)->GetArrayLength(env, data);
    struct txn_typed_statement *statement = arena_allocate(env, a, sizeof *statement);
    struct txn_value *values = arena_allocate(env, a, (size_t)n * sizeof *values);
    const char *name = arena_copy(env, a, resource), *sql = arena_copy(env, a, text);
    struct tx_error e;

    for (jsize i = 0; i < n && !a->has_failed; i++) {
        values[i].type = (enum txn_type)int_element(env, a, types, i);
        values[i].data = arena_copy_element(env, a, data, i, &values[i].length);
    }
    if (a->has_failed)
        return;
    *statement = (struct txn_typed_statement){name, sql, n, values, &t->rows};
    tx_set_owner((uint64_t)owner);
    throw_if_failed(env, handle, txn_start_exec(t->txn, statement, 1, 0, &e), &e);
    tx_set_owner(0);
}

static void start_lock(JAVA_STATIC, jlong handle, jlong owner, jbyteArray name, jboolean is_shared,
                       jint wait_ms)
{
    struct transaction *t = to_pointer(handle);
    const char *text = arena_copy(env, &t->arguments, name);
    struct tx_error e;

    if (t->arguments.has_failed)
        return;
    tx_set_owner((uint64_t)owner);
    throw_if_failed(env, handle, txn_start_lock(t->txn, text, to_lock_mode(is_shared), wait_ms, &e), &e);
    tx_set_owner(0);
}

static void start_require_lock(JAVA_STATIC, jlong handle, jlong owner, jlong lock)
{
    struct tx_error e;

    tx_set_owner((uint64_t)owner);
    throw_if_failed(env, handle, txn_start_require_lock(to_txn(handle), to_pointer(lock), &e), &e);
    tx_set_owner(0);
}

static void start_commit(JAVA_STATIC, jlong handle, jboolean awaits_branches)
{
    enum txn_return when = awaits_branches ? TXN_COMPLETED : TXN_DECISION_LOGGED;
    struct tx_error e;

    throw_if_failed(env, handle, txn_start_commit(to_txn(handle), when, &e), &e);
}

static void start_vote(JAVA_STATIC, jlong handle)
{
    struct tx_error e;

    throw_if_failed(env, handle, txn_start_vote(to_txn(handle), &e), &e);
}

static void start_rollback(JAVA_STATIC, jlong handle)
{
    struct tx_error e;

    throw_if_failed(env, handle, txn_start_rollback(to_txn(handle), &e), &e);
}

/* Steps */

static jstring step(JAVA_STATIC, jlong handle, jlongArray out)
{
    struct transaction *t = to_pointer(handle);
    struct tx_request r;
    enum tx_action action = txn_step(t->txn, &r);
    const jlong fields[] = {action, r.wait_ms, (jlong)r.id, to_handle(r.conn)};

    (*env)->SetLongArrayRegion(env, out, 0, sizeof fields / sizeof *fields, fields);
    if (action == TX_DONE) {
        arena_release(&t->arguments);
        throw_if_failed(env, handle, r.result.code, &r.result);
        return r.result.code == TX_OK && *r.result.msg != '\0' ? new_ascii(env, r.result.msg) : NULL;
    }
    return action == TX_QUERY || action == TX_SCRIPT ? new_ascii(env, r.sql) : NULL;
}

static void reply(JAVA_STATIC, jlong handle, jlong id, jint kind, jboolean has_warned, jbyteArray text,
                  jbyteArray sqlstate, jint number)
{
    struct arena arena = {0};
    struct tx_reply r = {.kind = (enum tx_reply_kind)kind, .warned = has_warned, .number = (unsigned)number};

    r.text = arena_copy(env, &arena, text);
    r.sqlstate = arena_copy(env, &arena, sqlstate);
    if (arena.has_failed)
        r.kind = TX_REPLY_LOST;
    /* Ignore the code: the operation's result reports a failure. */
    (void)txn_reply(to_txn(handle), (uint64_t)id, &r, NULL);
    arena_release(&arena);
}

static jint get_fd(JAVA_STATIC, jlong handle)
{
    return txn_fd(to_txn(handle));
}

static void interrupt(JAVA_STATIC, jlong handle)
{
    txn_interrupt(to_txn(handle));
}

/* Calls without steps */

/* Row -1 has the names of the columns. */
static jbyteArray new_cell(JNIEnv *env, const txn_rows *rows, int row, int column)
{
    const char *data = row < 0 ? txn_rows_name(rows, column) : txn_rows_value(rows, row, column);

    return new_bytes(env, data, row < 0 ? strlen(data) : txn_rows_length(rows, row, column));
}

static jobjectArray take_rows(JAVA_STATIC, jlong handle, jlongArray out)
{
    struct transaction *t = to_pointer(handle);
    int width = txn_rows_columns(t->rows), height = txn_rows_count(t->rows);
    const jlong counts[] = {width, height, txn_rows_affected(t->rows), txn_rows_wrote(t->rows)};
    jsize n = width * (height + 1);
    jobjectArray cells;
    jclass type;

    (*env)->SetLongArrayRegion(env, out, 0, sizeof counts / sizeof *counts, counts);
    type = (*env)->FindClass(env, "[B");
    cells = type != NULL ? (*env)->NewObjectArray(env, n, type, NULL) : NULL;
    for (jsize i = 0; i < n && !(*env)->ExceptionCheck(env); i++) {
        jbyteArray cell = new_cell(env, t->rows, i / width - 1, i % width);

        if (cell != NULL) {
            (*env)->SetObjectArrayElement(env, cells, i, cell);
            (*env)->DeleteLocalRef(env, cell);
        }
    }
    txn_rows_free(t->rows);
    t->rows = NULL;
    return cells;
}

static void watch_writes(JAVA_STATIC, jlong handle, jboolean is_on)
{
    txn_watch_writes(to_txn(handle), is_on);
}

static void set_timeout(JAVA_STATIC, jlong handle, jint timeout_ms)
{
    struct tx_error e = {.code = txn_set_timeout(to_txn(handle), (unsigned)timeout_ms)};

    if (e.code == TX_OK)
        return;
    snprintf(e.msg, sizeof e.msg, "cannot set a timeout of %d ms: %s", (int)timeout_ms, tx_strerror(e.code));
    throw_error(env, &e);
}

static void set_name(JAVA_STATIC, jlong handle, jbyteArray name)
{
    struct arena arena = {0};

    (void)txn_set_name(to_txn(handle), arena_copy(env, &arena, name)); /* libtx truncates a long name */
    arena_release(&arena);
}

static jstring get_id(JAVA_STATIC, jlong handle)
{
    return new_ascii(env, txn_id(to_txn(handle)));
}

static void set_text(JNIEnv *env, jobjectArray texts, jsize index, const char *text)
{
    jstring string = (*env)->ExceptionCheck(env) ? NULL : new_ascii(env, text);

    if (string != NULL)
        (*env)->SetObjectArrayElement(env, texts, index, string);
}

static jboolean get_trace(JAVA_STATIC, jlong handle, jobjectArray texts, jlongArray out)
{
    struct tx_trace trace = {0};
    int rc = txn_trace(to_txn(handle), &trace, sizeof trace);
    const jlong times_us[] = {(jlong)trace.prepare_us, (jlong)trace.decide_us, (jlong)trace.finish_us};

    if (rc != TX_OK)
        return JNI_FALSE;
    (*env)->SetLongArrayRegion(env, out, 0, sizeof times_us / sizeof *times_us, times_us);
    set_text(env, texts, 0, trace.id);
    set_text(env, texts, 1, trace.resources);
    set_text(env, texts, 2, trace.outcome);
    return JNI_TRUE;
}

static void check(JAVA_STATIC, jlong handle)
{
    struct tx_error e;

    throw_if_failed(env, handle, txn_check(to_txn(handle), &e), &e);
}

static jstring export_context(JAVA_STATIC, jlong handle, jbyteArray resource)
{
    struct arena arena = {0};
    const char *name = arena_copy(env, &arena, resource);
    char context[TXN_CONTEXT_SIZE];
    struct tx_error e;

    if (!arena.has_failed)
        throw_if_failed(env, handle, txn_export(to_txn(handle), name, context, &e), &e);
    arena_release(&arena);
    return (*env)->ExceptionCheck(env) ? NULL : new_ascii(env, context);
}

static void commit_last(JAVA_STATIC, jlong handle, jbyteArray resource)
{
    struct arena arena = {0};
    const char *name = arena_copy(env, &arena, resource);
    struct tx_error e;

    if (!arena.has_failed)
        throw_if_failed(env, handle, txn_commit_last(to_txn(handle), name, &e), &e);
    arena_release(&arena);
}

static void free_transaction(JAVA_STATIC, jlong handle)
{
    struct transaction *t = to_pointer(handle);

    txn_free(t->txn);
    txn_rows_free(t->rows);
    arena_release(&t->arguments);
    free(t);
}

/* Calls between services */

static jlong call_open(JAVA_STATIC, jlong handle, jbyteArray service)
{
    struct arena arena = {0};
    const char *name = arena_copy(env, &arena, service);
    tx_call *call = NULL;
    struct tx_error e;

    if (!arena.has_failed && txn_call(to_txn(handle), name, &call, &e) != TX_OK)
        throw_error(env, &e);
    arena_release(&arena);
    return to_handle(call);
}

static jstring call_context(JAVA_STATIC, jlong call)
{
    return new_ascii(env, tx_call_context(to_pointer(call)));
}

static void call_accept(JAVA_STATIC, jlong call, jbyteArray vote)
{
    struct arena arena = {0};
    const char *text = arena_copy(env, &arena, vote);
    struct tx_cause cause;
    struct tx_error e;

    if (!arena.has_failed && txn_accept(to_pointer(call), text, &e) != TX_OK) {
        tx_call_cause(to_pointer(call), &cause, sizeof cause);
        throw_failure(env, e.code, e.msg, &cause);
    }
    arena_release(&arena);
}

static void call_note_lost(JAVA_STATIC, jlong call, jbyteArray why)
{
    struct arena arena = {0};
    const char *text = arena_copy(env, &arena, why);

    if (!arena.has_failed)
        tx_call_note_lost(to_pointer(call), text);
    arena_release(&arena);
}

static void call_fail(JAVA_STATIC, jlong call, jbyteArray why, jboolean was_sent)
{
    struct arena arena = {0};
    const char *text = arena_copy(env, &arena, why);

    tx_call_fail(to_pointer(call), arena.has_failed ? NULL : text, was_sent);
    arena_release(&arena);
}

static void abstain(JAVA_STATIC, jlong handle)
{
    txn_abstain(to_txn(handle));
}

static void refuse(JAVA_STATIC, jlong handle, jbyteArray why, jbyteArray resource, jbyteArray sqlstate,
                   jint number, jboolean is_temporary)
{
    struct arena arena = {0};
    const char *text = arena_copy(env, &arena, why), *name = arena_copy(env, &arena, resource);
    const char *state = arena_copy(env, &arena, sqlstate);
    struct tx_cause cause = {.number = (unsigned)number, .is_temporary = is_temporary};

    if (!arena.has_failed) {
        snprintf(cause.resource, sizeof cause.resource, "%s", name);
        snprintf(cause.sqlstate, sizeof cause.sqlstate, "%s", state);
        txn_refuse(to_txn(handle), text, &cause, sizeof cause);
    }
    arena_release(&arena);
}

static void forbid_retry(JAVA_STATIC, jlong handle)
{
    txn_forbid_retry(to_txn(handle));
}

static jboolean is_retry_forbidden(JAVA_STATIC, jlong handle)
{
    return txn_is_retry_forbidden(to_txn(handle)) != 0;
}

static jstring vote_text(JAVA_STATIC, jlong handle)
{
    return new_ascii(env, txn_vote_text(to_txn(handle)));
}

const JNINativeMethod transaction_methods[] = {
    JAVA_METHOD("start", "(J)J", start),
    JAVA_METHOD("startJoin", "(J[B[B)J", start_join),
    JAVA_METHOD("startEnlist", "(J[BJI)V", start_enlist),
    JAVA_METHOD("startExec", "(JJ[B[B[I[[B)V", start_exec),
    JAVA_METHOD("startLock", "(JJ[BZI)V", start_lock),
    JAVA_METHOD("startRequireLock", "(JJJ)V", start_require_lock),
    JAVA_METHOD("startCommit", "(JZ)V", start_commit),
    JAVA_METHOD("startVote", "(J)V", start_vote),
    JAVA_METHOD("startRollback", "(J)V", start_rollback),
    JAVA_METHOD("step", "(J[J)" JAVA_STRING, step),
    JAVA_METHOD("reply", "(JJIZ[B[BI)V", reply),
    JAVA_METHOD("fd", "(J)I", get_fd),
    JAVA_METHOD("interrupt", "(J)V", interrupt),
    JAVA_METHOD("takeRows", "(J[J)[[B", take_rows),
    JAVA_METHOD("watchWrites", "(JZ)V", watch_writes),
    JAVA_METHOD("setTimeout", "(JI)V", set_timeout),
    JAVA_METHOD("setName", "(J[B)V", set_name),
    JAVA_METHOD("id", "(J)" JAVA_STRING, get_id),
    JAVA_METHOD("trace", "(J[" JAVA_STRING "[J)Z", get_trace),
    JAVA_METHOD("check", "(J)V", check),
    JAVA_METHOD("export", "(J[B)" JAVA_STRING, export_context),
    JAVA_METHOD("commitLast", "(J[B)V", commit_last),
    JAVA_METHOD("free", "(J)V", free_transaction),
    JAVA_METHOD("call", "(J[B)J", call_open),
    JAVA_METHOD("callContext", "(J)" JAVA_STRING, call_context),
    JAVA_METHOD("callAccept", "(J[B)V", call_accept),
    JAVA_METHOD("callNoteLost", "(J[B)V", call_note_lost),
    JAVA_METHOD("callFail", "(J[BZ)V", call_fail),
    JAVA_METHOD("abstain", "(J)V", abstain),
    JAVA_METHOD("refuse", "(J[B[B[BIZ)V", refuse),
    JAVA_METHOD("forbidRetry", "(J)V", forbid_retry),
    JAVA_METHOD("isRetryForbidden", "(J)Z", is_retry_forbidden),
    JAVA_METHOD("voteText", "(J)" JAVA_STRING, vote_text),
    {0},
};
