/* commands: checks a statement against the commands that a branch may contain, and encodes it.
 *
 * None of them needs an existing key, or moves data between keys. So a key that expires or is consumed after
 * the vote cannot make one fail, and prepare.lua can rehearse it without the key's data. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "libtx/shared/db/values.h"
#include "participant/redis/driver.h"

enum { ANY = REDIS_ARGUMENT_LIMIT };
enum redis_keys { KEY_FIRST, KEYS_NONE, KEYS_ALL, KEYS_IN_PAIRS };

static const struct redis_command {
    const char *name;
    int least, most;      /* limits on the number of arguments */
    int step;             /* further arguments come in groups of this size */
    enum redis_keys keys; /* must agree with KEY_STEP in prepare.lua */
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
    for (size_t i = 0, n = 0; i < sizeof redis_commands / sizeof *redis_commands && n < size; i++)
        n += (size_t)snprintf(out + n, size - n, "%s ", redis_commands[i].name);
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

static int redis_put_argument(struct redis_words *w, const struct redis_command *c,
                              const struct rm_statement *s, int i, struct tx_error *e)
{
    bool is_key =
        c->keys == KEYS_ALL || (c->keys == KEY_FIRST && i == 0) || (c->keys == KEYS_IN_PAIRS && i % 2 == 0);
    const char *value = s->values[i];
    char *decoded = NULL;
    size_t size;
    int rc = TX_OK;

    if (value == NULL)
        return err_set(e, TX_EREFUSED, "argument %d of %s is NULL, which Redis does not have; pass a string",
                       i + 1, c->name);
    size = strlen(value);
    if (rm_value_type(s, i) == TXN_BYTES) {
        decoded = malloc(size / 2 + 1);
        if (decoded == NULL)
            return err_set(e, TX_ENOMEM, "out of memory");
        value = decoded;
    }
    if (decoded != NULL && !value_decode_bytes(s->values[i], decoded, &size))
        rc = err_set(e, TX_EREFUSED, "argument %d of %s is not valid binary data", i + 1, c->name);
    else if (is_key && size >= strlen(REDIS_KEY_PREFIX) &&
             memcmp(value, REDIS_KEY_PREFIX, strlen(REDIS_KEY_PREFIX)) == 0)
        rc = err_set(e, TX_EREFUSED,
                     "%s: keys that begin with \"" REDIS_KEY_PREFIX "\" belong to Assent; choose another name",
                     c->name);
    else
        redis_put(w, value, size);
    free(decoded);
    return rc;
}

static int redis_put_command(struct redis_words *w, const struct rm_statement *s, struct tx_error *e)
{
    const struct redis_command *c = redis_find_command(s->text);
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
            "in docs/redis.md; send it on a connection of your own",
            s->text);
    rc = redis_check_arity(c, s->n_values, e);
    redis_put_number(w, (uint64_t)s->n_values + 1);
    redis_put_text(w, c->name);
    for (int i = 0; rc == TX_OK && i < s->n_values; i++)
        rc = redis_put_argument(w, c, s, i, e);
    return rc == TX_OK && w->bytes.failed ? err_set(e, TX_ENOMEM, "out of memory") : rc;
}

/* A client names the database that it expects, because a job in another one would never reach its worker. */
static int redis_check_select(const struct rm_statement *s, unsigned db, struct tx_error *e)
{
    char digits[16];
    const char *value = s->n_values == 1 && s->values[0] != NULL ? s->values[0] : "";

    snprintf(digits, sizeof digits, "%u", db);
    if (strcmp(value, digits) == 0)
        return TX_OK;
    return err_set(
        e, TX_EREFUSED,
        "the program uses Redis's database \"%.16s\", but the resource has db=%u; change one of them", value,
        db);
}

static int redis_put_pipeline(struct redis_words *w, unsigned db, const struct rm_statement *s,
                              unsigned *n_commands, struct tx_error *e)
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
        if (strcasecmp(one.text, "SELECT") == 0) {
            rc = redis_check_select(&one, db, e);
        } else {
            rc = redis_put_command(w, &one, e);
            ++*n_commands;
        }
        i += (int)n_words + 1;
    }
    return rc;
}

int redis_put_statement(struct redis_words *w, unsigned db, const struct rm_statement *s, unsigned *n_commands,
                        struct tx_error *e)
{
    if (strcasecmp(s->text, "PIPELINE") == 0)
        return redis_put_pipeline(w, db, s, n_commands, e);
    ++*n_commands;
    return redis_put_command(w, s, e);
}
