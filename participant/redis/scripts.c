/* scripts: sends the Lua scripts; see driver.h.
 *
 * The scripts that every commit needs are sent as a digest (EVALSHA). Nothing depends on the server's script
 * cache, which a restart, a failover or SCRIPT FLUSH empties: the connection then repeats the request with the
 * text. */
#include <gnutls/crypto.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "participant/redis/driver.h"

#define REDIS_FILE(name) ".incbin \"participant/redis/" name ".lua\"\n"

/* A script is a line of flags, common.lua, other files that it needs, and its own. The server checks the flags
 * before it begins, so a full server refuses a script either as a whole or not at all. */
#define REDIS_SCRIPT(name, flags, files)                                                                    \
    __asm__(".pushsection .rodata\n"                                                                        \
            ".globl redis_" name "_lua\n"                                                                   \
            ".hidden redis_" name "_lua\n"                                                                  \
            "redis_" name "_lua:\n"                                                                         \
            ".ascii \"#!lua flags=" flags "\\n\"\n" REDIS_FILE("common") files REDIS_FILE(name) ".byte 0\n" \
                                                                                                ".popsection")

REDIS_SCRIPT("check", "no-cluster,allow-oom", "");
REDIS_SCRIPT("prepare", "no-cluster", REDIS_FILE("apply"));
REDIS_SCRIPT("finish", "no-cluster,allow-oom", REDIS_FILE("apply"));
REDIS_SCRIPT("mark", "no-cluster,allow-oom", "");
REDIS_SCRIPT("read", "no-cluster,no-writes", "");
REDIS_SCRIPT("inspect", "no-cluster,no-writes", "");
REDIS_SCRIPT("diagnose", "no-cluster,no-writes", "");

struct redis_words redis_script(const struct redis_rm *rm, const char *script)
{
    static const char *const keys[] = {"meta", "prepared", "commands", "receipts", "expiry"};
    struct redis_words w = {.script = script};
    char key[NAME_LIMIT + 32];

    redis_put_number(&w, sizeof keys / sizeof *keys);
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        snprintf(key, sizeof key, REDIS_KEY_PREFIX "%s:%s", rm->name, keys[i]);
        redis_put_text(&w, key);
    }
    return w;
}

const char *redis_find_digest(struct redis_rm *rm, const char *script)
{
    struct redis_cached *c = &rm->cached[script == redis_finish_lua];
    unsigned char sha1[sizeof c->digest / 2];

    if (rm->lacks_evalsha || (script != redis_prepare_lua && script != redis_finish_lua))
        return NULL;
    if (c->script != NULL)
        return c->digest;
    if (gnutls_hash_fast(GNUTLS_DIG_SHA1, script, strlen(script), sha1) == 0) {
        sodium_bin2hex(c->digest, sizeof c->digest, sha1, sizeof sha1);
        c->script = script;
    }
    return NULL;
}

void redis_run(struct redis_rm *rm, enum redis_need need, const char *script, const char *const *arguments,
               redis_reply_cb done, void *arg)
{
    struct redis_words w = redis_script(rm, script);

    for (; *arguments != NULL; arguments++)
        redis_put_text(&w, *arguments);
    redis_send(rm, need, &w, NULL, done, arg);
}

void redis_make_token(char out[REDIS_TOKEN_SIZE])
{
    unsigned char bytes[REDIS_TOKEN_SIZE / 2];

    randombytes_buf(bytes, sizeof bytes);
    sodium_bin2hex(out, REDIS_TOKEN_SIZE, bytes, sizeof bytes);
}
