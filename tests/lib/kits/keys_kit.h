/* keys_kit: the fixture for tests of keys and roles. It has a single coordinator with an audit log, runs
 * txadmin with any key, and opens raw connections that can send any message. Include it in only one file of a
 * program. */
#ifndef ASSENT_TESTS_KEYS_KIT_H
#define ASSENT_TESTS_KEYS_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cjson/cJSON.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/lib/assertions.h"
#include "tests/lib/kits/kit.h"

/* txadmin's exit codes, from its manual page. */
enum { DONE, REFUSED, USAGE, FINDINGS, SILENCE, DENIED };

enum { LINE_MS = 5000 /* timeout for a connection to be accepted or refused */ };

static struct world *world;
static struct world_process *coordinator;

static inline const char *audit_path(char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/audit.log", world_dir(world));
    return out;
}

static inline void open_world(const char *name)
{
    struct world_options options = {.name = name, .fail = kit_fail};
    char path[WORLD_PATH_SIZE];

    world = world_new(&options);
    coordinator = world_coordinator_new(world, "coordinator", WORLD_ARGS("--audit_log", audit_path(path)));
    world_process_start_ready(coordinator, NULL);
}

/* txadmin */

/* Runs txadmin. Asserts that it exits with `code` and prints each of `words`, which are separated by "|". */
static inline void assert_admin(const char *const *args, int code, const char *words)
{
    struct world_output o = world_admin(world, args);
    char copy[512], *rest = copy, *word;

    snprintf(copy, sizeof copy, "%s", words);
    if (o.code != code)
        fail_msg("txadmin %s %s ended with %d: %s%s", args[0], args[1] != NULL ? args[1] : "", o.code, o.text,
                 o.error);
    while ((word = strsep(&rest, "|")) != NULL) {
        if (strstr(o.text, word) == NULL && strstr(o.error, word) == NULL)
            fail_msg("txadmin %s does not say \"%s\": %s%s", args[0], word, o.text, o.error);
    }
    world_output_release(&o);
}

/* Checks the result of `txadmin status` with the identity `who`. */
static inline void assert_status_as(const char *who, int code, const char *words)
{
    char path[WORLD_PATH_SIZE];

    assert_admin(WORLD_ARGS("--identity", world_identity(world, who, path), "status"), code, words);
}

/* Makes a key and has an operator add it. */
static inline void add_key(const char *file, const char *name, const char *role, const char *resources)
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(world, file, text);
    assert_admin(WORLD_ARGS("key", "add", name, role, text, resources), DONE, name);
}

static inline const char *key_of(const char *who, char text[KEY_TEXT_SIZE])
{
    return world_public_key(world, who, text);
}

/* The audit */

/* Counts the audit log's lines that contain all of `words`, which are separated by "|". */
static inline unsigned audited(const char *words)
{
    char path[WORLD_PATH_SIZE], line[8192], copy[512], *rest, *word;
    FILE *f = fopen(audit_path(path), "r");
    unsigned n = 0;

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        bool all = true;

        snprintf(copy, sizeof copy, "%s", words);
        for (rest = copy; (word = strsep(&rest, "|")) != NULL;)
            all = all && strstr(line, word) != NULL;
        n += all;
    }
    fclose(f);
    return n;
}

/* Raw connections */

struct line {
    struct security security;
    struct channel_security speaks;
    struct channel channel;
    uint32_t id;
    struct channel_message in; /* the bytes of the last answer */
    bool answered;
    struct wire_message answer;
    struct wire_scratch scratch;
};

static inline bool trusts_all(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    (void)key;
    return true;
}

/* Reads incoming messages, which also drives the handshake. Returns true once the last request is answered. */
static inline bool line_take(struct line *l)
{
    while (channel_receive(&l->channel, &l->in) == 1) {
        if (l->in.id == l->id)
            return true;
        channel_release(&l->in);
    }
    return false;
}

static inline bool line_settled(void *arg)
{
    struct line *l = arg;

    if (channel_ready(&l->channel))
        return true;
    (void)line_take(l);
    return *channel_why(&l->channel) != '\0';
}

/* Connects to `address` with the identity `who`. Returns true if the peer accepts that key. */
static inline bool line_open_at(struct line *l, const char *who, const char *address)
{
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    const struct security_options options = {.identity = world_identity(world, who, identity),
                                             .keys = world_keys(world, keys),
                                             .purpose = "the test"};
    struct tx_error e;

    memset(l, 0, sizeof *l);
    if (security_open(&l->security, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
    l->speaks = (struct channel_security){.accept = trusts_all, .tls = l->security.tls};
    assert_int_equal(channel_dial(&l->channel, address, MESSAGE_LIMIT, &l->speaks, &e), TX_OK);
    if (!world_wait(LINE_MS, line_settled, l))
        fail_msg("nobody answers %s", who);
    return *channel_why(&l->channel) == '\0';
}

static inline bool line_open(struct line *l, const char *who)
{
    return line_open_at(l, who, world_coordinators(world));
}

static inline bool line_answered(void *arg)
{
    return line_take(arg);
}

static inline void line_forget(struct line *l)
{
    if (l->answered)
        channel_release(&l->in);
    l->answered = false;
}

/* Sends a request whose header names this version. Returns the answer, which is valid until the next request,
 * or NULL on a timeout. */
static inline const struct wire_message *line_ask_in(struct line *l, uint8_t version,
                                                     const struct wire_message *m, unsigned ms)
{
    struct buf out;
    struct tx_error e;

    line_forget(l);
    buf_init(&out);
    assert_int_equal(wire_encode(m, &out), TX_OK);
    out.data[1] = version;
    if (channel_send(&l->channel, ++l->id, out.data, out.len) == TX_OK)
        l->answered = world_wait(ms, line_answered, l);
    buf_release(&out);
    if (!l->answered)
        return NULL;
    if (wire_decode(&l->answer, l->in.data, l->in.len, &l->scratch, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return &l->answer;
}

static inline const struct wire_message *line_ask(struct line *l, const struct wire_message *m, unsigned ms)
{
    return line_ask_in(l, WIRE_VERSION, m, ms);
}

static inline void line_close(struct line *l)
{
    line_forget(l);
    channel_close(&l->channel);
    security_release(&l->security);
}

static inline bool is_denied(const struct wire_message *m)
{
    return m != NULL && m->type == WIRE_ERROR && m->error.code == TX_EDENIED;
}

static inline uint64_t open_session(struct line *l, uint64_t nonce)
{
    const struct wire_message open = {
        .type = WIRE_OPEN_SESSION,
        .open_session = {
            .nonce = nonce, .session_timeout_ms = 60000, .transaction_timeout_ms = 60000, .name = "test"}};
    const struct wire_message *m = line_ask(l, &open, LINE_MS);

    if (m == NULL || m->type != WIRE_SESSION)
        fail_msg("no session is opened: %s", m != NULL && m->type == WIRE_ERROR ? m->error.text : "no answer");
    return m->session.session;
}

#endif
