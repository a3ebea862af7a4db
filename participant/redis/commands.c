/* commands: checks a statement against the commands that a branch may contain, and encodes it.
 *
 * No write needs an existing key, or moves data between keys. So a key that expires or is consumed after the
 * vote cannot make one fail, and prepare.lua can rehearse it without the key's data. A script has no such
 * limits, which is why the operator must allow it. EXISTS and RESERVE let the vote check what a script needs.
 */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "libtx/shared/db/values.h"
#include "participant/redis/driver.h"

enum { ANY = REDIS_ARGUMENT_LIMIT };
enum redis_keys { KEY_FIRST, KEY_CHECKED, KEYS_NONE, KEYS_ALL, KEYS_IN_PAIRS, KEYS_COUNTED };

static const struct redis_command {
    const char *name;
    int least, most;      /* limits on the number of arguments */
    int step;             /* further arguments come in groups of this size */
    enum redis_keys keys; /* must agree with KEY_STEP in apply.lua */
} redis_commands[] = {
#define ONE_KEY(name, least, most)      \
    {                                   \
        name, least, most, 1, KEY_FIRST \
    }
    ONE_KEY("LPUSH", 2, ANY),
    ONE_KEY("RPUSH", 2, ANY),
    ONE_KEY("LPUSHX", 2, ANY),
    ONE_KEY("RPUSHX", 2, ANY),
    ONE_KEY("LREM", 3, 3),
    ONE_KEY("LTRIM", 3, 3),
    ONE_KEY("XADD", 4, ANY),
    ONE_KEY("XDEL", 2, ANY),
    ONE_KEY("XTRIM", 3, ANY),
    ONE_KEY("SADD", 2, ANY),
    ONE_KEY("SREM", 2, ANY),
    ONE_KEY("ZADD", 3, ANY),
    ONE_KEY("ZINCRBY", 3, 3),
    ONE_KEY("ZREM", 2, ANY),
    ONE_KEY("ZREMRANGEBYLEX", 3, 3),
    ONE_KEY("ZREMRANGEBYRANK", 3, 3),
    ONE_KEY("ZREMRANGEBYSCORE", 3, 3),
    {"HSET", 3, ANY, 2, KEY_FIRST},
    {"HMSET", 3, ANY, 2, KEY_FIRST},
    ONE_KEY("HSETNX", 3, 3),
    ONE_KEY("HDEL", 2, ANY),
    ONE_KEY("HINCRBY", 3, 3),
    ONE_KEY("HINCRBYFLOAT", 3, 3),
    ONE_KEY("SET", 2, ANY),
    ONE_KEY("SETNX", 2, 2),
    ONE_KEY("SETEX", 3, 3),
    ONE_KEY("PSETEX", 3, 3),
    {"MSET", 2, ANY, 2, KEYS_IN_PAIRS},
    ONE_KEY("APPEND", 2, 2),
    ONE_KEY("INCR", 1, 1),
    ONE_KEY("DECR", 1, 1),
    ONE_KEY("INCRBY", 2, 2),
    ONE_KEY("DECRBY", 2, 2),
    ONE_KEY("INCRBYFLOAT", 2, 2),
    ONE_KEY("EXPIRE", 2, ANY),
    ONE_KEY("PEXPIRE", 2, ANY),
    ONE_KEY("EXPIREAT", 2, ANY),
    ONE_KEY("PEXPIREAT", 2, ANY),
    ONE_KEY("PERSIST", 1, 1),
    {"DEL", 1, ANY, 1, KEYS_ALL},
    {"UNLINK", 1, ANY, 1, KEYS_ALL},
    {"PUBLISH", 2, 2, 1, KEYS_NONE},
    {"EVAL", 2, ANY, 1, KEYS_COUNTED},
    {"EXISTS", 1, 1, 1, KEY_CHECKED},
    {"RESERVE", 1, 1, 1, KEY_CHECKED},
};

static const struct redis_command *redis_find_command(const char *name)
{
    for (size_t i = 0; i < sizeof redis_commands / sizeof *redis_commands; i++) {
        if (strcasecmp(redis_commands[i].name, name) == 0)
            return &redis_commands[i];
    }
    return NULL;
}

void redis_name_commands(char *out, size_t size)
{
    for (size_t i = 0, n = 0; i < sizeof redis_commands / sizeof *redis_commands && n < size; i++) {
        if (redis_commands[i].keys != KEY_CHECKED)
            n += (size_t)snprintf(out + n, size - n, "%s ", redis_commands[i].name);
    }
}

static int redis_check_arity(const struct redis_command *c, int n, struct tx_error *e)
{
    if (n > REDIS_ARGUMENT_LIMIT)
        return err_set(e, TX_EREFUSED,
                       "%s has %d arguments, and the limit is %d; split it into several commands", c->name, n,
                       REDIS_ARGUMENT_LIMIT);
    if (n < c->least || n > c->most)
        return err_set(e, TX_EREFUSED, "%s takes %s%d argument%s, not %d; pass each as a value of its own",
                       c->name, c->most == ANY ? "at least " : "", c->least, c->least == 1 ? "" : "s", n);
    if ((n - c->least) % c->step != 0)
        return err_set(e, TX_EREFUSED, "the last name in %s has no value; pass names and values in pairs",
                       c->name);
    return TX_OK;
}

/* An argument as Redis gets it. */
struct redis_argument {
    const char *bytes;
    size_t size;
    char *decoded; /* NULL, or `bytes`; the caller frees it, also after an error */
};

static int redis_read_argument(const struct redis_command *c, const struct rm_statement *s, int i,
                               struct redis_argument *a, struct tx_error *e)
{
    const char *value = s->values[i];

    *a = (struct redis_argument){.bytes = ""};
    if (value == NULL)
        return err_set(e, TX_EREFUSED, "argument %d of %s is NULL, which Redis does not have; pass a string",
                       i + 1, c->name);
    if (rm_value_type(s, i) != TXN_BYTES) {
        *a = (struct redis_argument){.bytes = value, .size = strlen(value)};
        return TX_OK;
    }
    a->decoded = malloc(strlen(value) / 2 + 1);
    if (a->decoded == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (!value_decode_bytes(value, a->decoded, &a->size))
        return err_set(e, TX_EREFUSED, "argument %d of %s is not valid binary data", i + 1, c->name);
    a->bytes = a->decoded;
    return TX_OK;
}

static int redis_put_argument(struct redis_words *w, const struct redis_command *c,
                              const struct rm_statement *s, int i, bool is_key, struct tx_error *e)
{
    struct redis_argument a;
    int rc = redis_read_argument(c, s, i, &a, e);

    if (rc == TX_OK && is_key && a.size >= strlen(REDIS_KEY_PREFIX) &&
        memcmp(a.bytes, REDIS_KEY_PREFIX, strlen(REDIS_KEY_PREFIX)) == 0)
        rc = err_set(e, TX_EREFUSED,
                     "%s: keys that begin with \"" REDIS_KEY_PREFIX "\" belong to Assent; choose another name",
                     c->name);
    if (rc == TX_OK)
        redis_put(w, a.bytes, a.size);
    free(a.decoded);
    return rc;
}

/* Appends a script's digest, and then its source, or "" if the branch has that already. */
static int redis_put_source(struct redis_commands *to, const struct redis_settings *settings,
                            const struct redis_argument *source, struct tx_error *e)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char digest[REDIS_DIGEST_SIZE];
    int rc;

    crypto_hash_sha256(hash, (const unsigned char *)source->bytes, source->size);
    sodium_bin2hex(digest, sizeof digest, hash, sizeof hash);
    redis_put_text(&to->words, digest);
    for (size_t at = 0; at < to->digests.len; at += sizeof digest) {
        if (memcmp(to->digests.data + at, digest, sizeof digest) == 0) {
            redis_put_text(&to->words, "");
            return TX_OK;
        }
    }
    if (to->digests.len == REDIS_BRANCH_SCRIPT_LIMIT * sizeof digest)
        return err_set(e, TX_EREFUSED,
                       "a branch in Redis holds at most %d different scripts; pass what varies as arguments",
                       REDIS_BRANCH_SCRIPT_LIMIT);
    rc = redis_check_allowed(settings, digest, e);
    if (rc == TX_OK) {
        buf_put_bytes(&to->digests, digest, sizeof digest);
        redis_put(&to->words, source->bytes, source->size);
    }
    return rc;
}

/* Returns the number of EVAL's keys, or -1 if the argument is no number up to `most`. */
static int redis_read_key_count(const struct redis_argument *a, int most)
{
    int n = a->size > 0 ? 0 : -1;

    for (size_t i = 0; i < a->size && n >= 0; i++) {
        n = a->bytes[i] >= '0' && a->bytes[i] <= '9' ? 10 * n + (a->bytes[i] - '0') : -1;
        n = n <= most ? n : -1;
    }
    return n;
}

static int redis_put_script(struct redis_commands *to, const struct redis_settings *settings,
                            const struct redis_command *c, const struct rm_statement *s, struct tx_error *e)
{
    struct redis_argument source, count = {0};
    int rc = redis_read_argument(c, s, 0, &source, e), n_keys = 0;

    if (rc == TX_OK)
        rc = redis_read_argument(c, s, 1, &count, e);
    if (rc == TX_OK && (n_keys = redis_read_key_count(&count, s->n_values - 2)) < 0)
        rc = err_set(e, TX_EREFUSED, "argument 2 of EVAL is the number of its keys; pass 0 to %d",
                     s->n_values - 2);
    if (rc == TX_OK)
        rc = redis_put_source(to, settings, &source, e);
    free(source.decoded);
    free(count.decoded);
    redis_put_number(&to->words, (uint64_t)n_keys);
    for (int i = 2; rc == TX_OK && i < s->n_values; i++)
        rc = redis_put_argument(&to->words, c, s, i, i < 2 + n_keys, e);
    return rc;
}

static int redis_put_arguments(struct redis_words *w, const struct redis_command *c,
                               const struct rm_statement *s, struct tx_error *e)
{
    int rc = TX_OK;

    for (int i = 0; rc == TX_OK && i < s->n_values; i++) {
        bool is_key = c->keys == KEYS_ALL || c->keys == KEY_CHECKED || (c->keys == KEY_FIRST && i == 0) ||
                      (c->keys == KEYS_IN_PAIRS && i % 2 == 0);

        rc = redis_put_argument(w, c, s, i, is_key, e);
    }
    return rc;
}

static int redis_put_command(struct redis_commands *to, const struct redis_settings *settings,
                             const struct rm_statement *s, struct tx_error *e)
{
    const struct redis_command *c = redis_find_command(s->text);
    bool is_script = c != NULL && c->keys == KEYS_COUNTED;
    int rc;

    if (c == NULL && strpbrk(s->text, " \t\n") != NULL)
        return err_set(
            e, TX_EREFUSED,
            "a statement for Redis is only a command's name, such as \"LPUSH\"; pass the key and the "
            "other arguments as its values");
    if (c == NULL)
        return err_set(
            e, TX_EREFUSED,
            "\"%.40s\" is not possible in a transaction, which only collects the write commands listed "
            "in docs/guide/jobs.md; send it on a connection of your own",
            s->text);
    rc = redis_check_arity(c, s->n_values, e);
    if (rc != TX_OK)
        return rc;
    to->n++;
    redis_put_number(&to->words, (uint64_t)s->n_values + (is_script ? 2 : 1));
    redis_put_text(&to->words, c->name);
    rc = is_script ? redis_put_script(to, settings, c, s, e) : redis_put_arguments(&to->words, c, s, e);
    if (rc == TX_OK && (to->words.bytes.failed || to->digests.failed))
        return err_set(e, TX_ENOMEM, "out of memory");
    return rc;
}

/* A client names the database and the server that it expects, because a job in another one would never reach
 * its worker. */
static int redis_check_select(struct redis_commands *to, const struct rm_statement *s, unsigned db,
                              struct tx_error *e)
{
    char digits[16];
    const char *value = s->n_values >= 1 && s->values[0] != NULL ? s->values[0] : "";

    if (s->n_values >= 2 && s->values[1] != NULL)
        snprintf(to->run_id, sizeof to->run_id, "%s", s->values[1]);
    snprintf(digits, sizeof digits, "%u", db);
    if (strcmp(value, digits) == 0)
        return TX_OK;
    return err_set(
        e, TX_EREFUSED,
        "the program uses Redis's database \"%.16s\", but the resource has db=%u; change one of them", value,
        db);
}

static int redis_put_pipeline(struct redis_commands *to, const struct redis_settings *settings,
                              const struct rm_statement *s, struct tx_error *e)
{
    int rc = TX_OK;

    for (int i = 0; rc == TX_OK && i < s->n_values;) {
        char *end = NULL;
        long n_words = s->values[i] != NULL ? strtol(s->values[i], &end, 10) : 0;
        struct rm_statement one;

        if (n_words < 1 || n_words >= s->n_values - i || *end != '\0' || s->values[i + 1] == NULL)
            return err_set(e, TX_EREFUSED,
                           "value %d of PIPELINE begins no command; pass the number of a command's words, and "
                           "then its name and arguments",
                           i + 1);
        one = (struct rm_statement){.text = s->values[i + 1],
                                    .n_values = (int)n_words - 1,
                                    .values = s->values + i + 2,
                                    .types = s->types != NULL ? s->types + i + 2 : NULL};
        if (strcasecmp(one.text, "SELECT") == 0)
            rc = redis_check_select(to, &one, settings->db, e);
        else
            rc = redis_put_command(to, settings, &one, e);
        i += (int)n_words + 1;
    }
    return rc;
}

int redis_put_statement(struct redis_commands *to, const struct redis_settings *settings,
                        const struct rm_statement *s, struct tx_error *e)
{
    *to->run_id = '\0';
    if (strcasecmp(s->text, "PIPELINE") == 0)
        return redis_put_pipeline(to, settings, s, e);
    return redis_put_command(to, settings, s, e);
}
