/* auth: keeps the clients' keys in a hash table, and logs denials. */
#include "participant/agent/auth.h"

/* Makes uthash leave hh.tbl NULL when memory runs out, instead of calling exit(). */
#define HASH_NONFATAL_OOM 1
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

enum { DENIALS_KEY = 8 /* characters of the key that a line shows */ };

struct client_key {
    UT_hash_handle hh;
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1];
    char statements[]; /* for grant_has() */
};

static struct client_key *auth_find(struct client_key *table, const uint8_t key[KEY_SIZE])
{
    struct client_key *k;

    HASH_FIND(hh, table, key, KEY_SIZE, k);
    return k;
}

static void auth_free_table(struct client_key **table)
{
    struct client_key *k, *next;

    HASH_ITER(hh, *table, k, next)
    {
        HASH_DELETE(hh, *table, k);
        free(k);
    }
}

/* Adds a client's key to the table. Returns false if memory runs out. */
static bool auth_add(struct client_key **table, const struct wire_client_key *from)
{
    const char *statements = from->statements != NULL ? from->statements : "";
    size_t statements_size = strlen(statements) + 1;
    struct client_key *k;

    if (auth_find(*table, from->key) != NULL)
        return true;
    k = calloc(1, sizeof *k + statements_size);
    if (k == NULL)
        return false;
    memcpy(k->key, from->key, KEY_SIZE);
    snprintf(k->name, sizeof k->name, "%s", from->name);
    memcpy(k->statements, statements, statements_size);
    HASH_ADD(hh, *table, key, KEY_SIZE, k);
    if (k->hh.tbl == NULL) {
        free(k);
        return false;
    }
    return true;
}

int agent_auth_take_keys(struct agent_auth *c, const struct wire_work *work,
                         void (*gone)(void *arg, const uint8_t key[KEY_SIZE]), void *arg, struct tx_error *e)
{
    struct client_key *old = c->table, *table = NULL, *k, *next;

    if (work->keys_version == 0)
        return TX_OK;
    for (size_t i = 0; i < work->n_clients; i++) {
        if (auth_add(&table, &work->clients[i]))
            continue;
        auth_free_table(&table);
        return err_set(e, TX_ENOMEM, "no memory for the keys of %zu clients", work->n_clients);
    }
    c->table = table;
    c->version = work->keys_version;
    HASH_ITER(hh, old, k, next)
    {
        if (auth_find(table, k->key) == NULL)
            gone(arg, k->key);
    }
    auth_free_table(&old);
    return TX_OK;
}

const char *agent_auth_client_name(const struct agent_auth *c, const uint8_t key[KEY_SIZE])
{
    const struct client_key *k = auth_find(c->table, key);

    return k != NULL ? k->name : NULL;
}

int agent_auth_check_grant(const struct agent_auth *c, const uint8_t key[KEY_SIZE], const char *resource,
                           struct tx_error *e)
{
    const struct client_key *k = auth_find(c->table, key);

    if (grant_has(k->statements, resource))
        return TX_OK;
    return err_set(e, TX_EDENIED,
                   "the key %s may send no statements to %s. To allow them, run: txadmin key grant %s %s",
                   k->name, resource, k->name, resource);
}

const char *agent_auth_find_narrow(const struct agent_auth *c, const char *granted, const char *other)
{
    for (const struct client_key *k = c->table; k != NULL; k = k->hh.next) {
        if (grant_has(k->statements, granted) && !grant_has(k->statements, other))
            return k->name;
    }
    return NULL;
}

void agent_auth_release(struct agent_auth *c)
{
    auth_free_table(&c->table);
}

void agent_auth_log_denial(struct log_limiter *lines, uint64_t now_ms, const struct agent_denial *what)
{
    char key[KEY_TEXT_SIZE] = "none", count[32] = "";

    if (!log_limiter_allows(lines, now_ms))
        return;
    if (what->key != NULL)
        key_format(what->key, key);
    if (lines->left_out > 0)
        snprintf(count, sizeof count, " left_out=%u", lines->left_out);
    lines->left_out = 0;
    log_line(LOG_AUDIT, "audit", "name=%s key=%.*s act=%s resource=%s outcome=denied%s error=\"%s\"",
             what->name != NULL ? what->name : "unknown", DENIALS_KEY, key, what->act,
             what->resource != NULL ? what->resource : "none", count, what->why);
}
