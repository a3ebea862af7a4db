/* xa: the native methods for brokers. Recovery calls an XaServer on the thread that has asked for the turn. */
#include "libtx/xa/xa.h"

#include <stdio.h>

#include "libtx/java/jni/binding.h"

#define JAVA_ANSWER "Lassent/internal/backend/XaServer$Answer;"

struct java_server {
    JNIEnv *env;
    jobject object;
    jmethodID list, call, resume;
    jfieldID code, text, gids;
};

/* Returns false if an exception is pending. */
static bool find_members(struct java_server *s)
{
    JNIEnv *env = s->env;
    jclass server = (*env)->GetObjectClass(env, s->object);
    jclass answer = (*env)->FindClass(env, "assent/internal/backend/XaServer$Answer");

    if (answer != NULL)
        s->list = (*env)->GetMethodID(env, server, "list", "()" JAVA_ANSWER);
    if (s->list != NULL)
        s->call = (*env)->GetMethodID(env, server, "call", "(I" JAVA_STRING ")" JAVA_ANSWER);
    if (s->call != NULL)
        s->resume = (*env)->GetMethodID(env, server, "resume", "()" JAVA_ANSWER);
    if (s->resume != NULL)
        s->code = (*env)->GetFieldID(env, answer, "code", "I");
    if (s->code != NULL)
        s->text = (*env)->GetFieldID(env, answer, "text", JAVA_STRING);
    if (s->text != NULL)
        s->gids = (*env)->GetFieldID(env, answer, "gids", "[" JAVA_STRING);
    return s->gids != NULL;
}

/* Copies the start of a string as ASCII, and deletes the reference. It allocates nothing, so it cannot fail. */
static void take_string(JNIEnv *env, jstring string, char out[XA_TEXT_SIZE])
{
    jchar units[XA_TEXT_SIZE];
    jsize length = (*env)->GetStringLength(env, string);

    if (length >= XA_TEXT_SIZE)
        length = XA_TEXT_SIZE - 1;
    (*env)->GetStringRegion(env, string, 0, length, units);
    for (jsize i = 0; i < length; i++)
        out[i] = (char)(units[i] < 0x80 ? units[i] : '?');
    out[length] = '\0';
    (*env)->DeleteLocalRef(env, string);
}

/* Returns the code, and deletes the reference. An exception counts as an outage, so that recovery goes on. */
static int take_answer(const struct java_server *s, jobject answer, char text[XA_TEXT_SIZE])
{
    JNIEnv *env = s->env;
    int code;

    if ((*env)->ExceptionCheck(env)) {
        (*env)->ExceptionClear(env);
        snprintf(text, XA_TEXT_SIZE, "the JVM has thrown an error; check its memory and its limit of threads");
        return XAER_RMFAIL;
    }
    code = (*env)->GetIntField(env, answer, s->code);
    take_string(env, (*env)->GetObjectField(env, answer, s->text), text);
    (*env)->DeleteLocalRef(env, answer);
    return code;
}

/* Calls a method whose answer may list branches. `found` may be NULL. */
static int call_for_list(const struct java_server *s, jmethodID method, xa_found_callback found, void *list,
                         char text[XA_TEXT_SIZE])
{
    JNIEnv *env = s->env;
    jobject answer = (*env)->CallObjectMethod(env, s->object, method);

    if (!(*env)->ExceptionCheck(env) && found != NULL) {
        jobjectArray gids = (*env)->GetObjectField(env, answer, s->gids);
        char gid[XA_TEXT_SIZE];

        for (jsize i = 0; i < (*env)->GetArrayLength(env, gids); i++) {
            take_string(env, (*env)->GetObjectArrayElement(env, gids, i), gid);
            found(list, gid);
        }
        (*env)->DeleteLocalRef(env, gids);
    }
    return take_answer(s, answer, text);
}

static int server_list(void *arg, xa_found_callback found, void *list, char text[XA_TEXT_SIZE])
{
    const struct java_server *s = arg;

    return call_for_list(s, s->list, found, list, text);
}

static int server_resume(void *arg, xa_found_callback found, void *list, char text[XA_TEXT_SIZE])
{
    const struct java_server *s = arg;

    return call_for_list(s, s->resume, found, list, text);
}

static int server_call(void *arg, enum xa_call call, const char *gid, char text[XA_TEXT_SIZE])
{
    const struct java_server *s = arg;
    JNIEnv *env = s->env;
    jstring name = new_ascii(env, gid);
    jobject answer = name != NULL ? (*env)->CallObjectMethod(env, s->object, s->call, (jint)call, name) : NULL;

    (*env)->DeleteLocalRef(env, name);
    return take_answer(s, answer, text);
}

static jlong recovery_open(JAVA_STATIC, jlong client, jbyteArray resource)
{
    struct arena arena = {0};
    const char *name = arena_copy(env, &arena, resource);
    struct xa_recovery *r = NULL;
    struct tx_error e;

    if (!arena.has_failed && xa_recovery_open(&r, to_pointer(client), name, &e) != TX_OK)
        throw_error(env, &e);
    arena_release(&arena);
    return to_handle(r);
}

static jboolean recovery_turn(JAVA_STATIC, jlong recovery, jobject object)
{
    struct java_server s = {.env = env, .object = object};
    struct tx_error e = {0};
    int rc;

    if (!find_members(&s))
        return JNI_FALSE;
    rc = xa_recovery_turn(to_pointer(recovery),
                          &(struct xa_server){&s, server_list, server_call, server_resume}, &e);
    if (rc != TX_OK && rc != TX_EUNREACHABLE)
        throw_error(env, &e);
    return rc == TX_OK;
}

static void recovery_close(JAVA_STATIC, jlong recovery)
{
    xa_recovery_close(to_pointer(recovery));
}

static jlong conn_new_broker(JAVA_STATIC)
{
    tx_conn *conn = NULL;
    struct tx_error e;

    if (xa_conn_new(&conn, &e) != TX_OK)
        throw_error(env, &e);
    return to_handle(conn);
}

const JNINativeMethod xa_methods[] = {
    JAVA_METHOD("connNewBroker", "()J", conn_new_broker),
    JAVA_METHOD("recoveryOpen", "(J[B)J", recovery_open),
    JAVA_METHOD("recoveryTurn", "(JLassent/internal/backend/XaServer;)Z", recovery_turn),
    JAVA_METHOD("recoveryClose", "(J)V", recovery_close),
    {0},
};
