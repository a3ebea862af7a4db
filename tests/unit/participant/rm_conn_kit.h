/*
 * rm_conn_kit: tests of the connection pool that both drivers share: its size, who gets a connection, who
 * waits, and broken connections. Only the statements differ between the drivers.
 */
#ifndef ASSENT_TESTS_RM_CONN_KIT_H
#define ASSENT_TESTS_RM_CONN_KIT_H

#include "tests/unit/participant/rm_inspect_kit.h"

struct kit_pool {
    const struct kit_kind *kind;
    const char *(*answer)(const char *sql); /* plays a server on which everything works */
    const char *taken, *many, *breaks;      /* the expected log of the test of that name */
};

static inline const char *answer_nothing(const char *sql)
{
    (void)sql;
    return "silent";
}

/* Two of four connections are reserved for prepared branches. Other work waits until a connection is free. */
static inline void kit_pool_taken(const struct kit_pool *p)
{
    struct rm_branch *w[4];
    struct rm_kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    for (int i = 0; i < 4; i++) {
        w[i] = kit_work(&k);
        assert_int_equal(kit_exec(&k, w[i], i == 3 ? "SELECT 3" : "SELECT 0", false), TX_OK);
        kit_settle(&k);
    }
    kit_log(&k, "two wait\n");
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = p->kind->gid}, kit_answered, &k);
    kit_settle(&k);
    kit_log(&k, "one waits no more\n");
    kit_ops->abandon(w[2], kit_answered, &k);
    kit_settle(&k);
    kit_log(&k, "one gives its connection back\n");
    kit_ops->abandon(w[0], kit_answered, &k);
    kit_settle(&k);
    assert_string_equal(k.log, p->taken);
    assert_int_equal(db_mock_open(k.server), 3);
    for (int i = 0; i < 4; i++) {
        if (i % 2 == 1)
            kit_ops->abandon(w[i], kit_answered, &k);
        kit_settle(&k);
        kit_ops->end(w[i]);
    }
    kit_end(&k);
}

/* When the queue is full, the next request is refused as busy. */
static inline void kit_pool_many(const struct kit_pool *p)
{
    enum { HELD = 2, MANY = HELD + 4096 };
    static struct rm_branch *w[MANY + 1];
    struct rm_kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    for (int i = 0; i <= MANY; i++) {
        w[i] = kit_work(&k);
        assert_int_equal(kit_exec(&k, w[i], "SELECT 1", false), TX_OK);
        if (i < HELD)
            kit_settle(&k);
        if (i == MANY - 1) {
            kit_settle(&k);
            kit_log(&k, "one more\n");
        }
    }
    kit_settle(&k);
    assert_string_equal(k.log, p->many);
    kit_end(&k);
    for (int i = 0; i <= MANY; i++)
        kit_ops->end(w[i]);
}

/* A broken connection fails only its own work, and the pool opens a new one. */
static inline void kit_pool_breaks(const struct kit_pool *p)
{
    struct rm_branch *idle, *busy;
    struct rm_kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    idle = kit_work(&k);
    kit_exec(&k, idle, "SELECT 1", false);
    kit_settle(&k);
    busy = kit_work(&k);
    kit_exec(&k, busy, "SELECT 1", false);
    kit_settle(&k);
    k.answer = answer_nothing;
    kit_exec(&k, busy, "SELECT 2", false);
    kit_settle(&k);
    kit_log(&k, "the server crashes\n");
    db_mock_hang_up(k.server);
    kit_settle(&k);
    kit_log(&k, "and is back\n");
    k.answer = p->answer;
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = p->kind->gid}, kit_answered, &k);
    kit_pass(&k, 500);
    assert_string_equal(k.log, p->breaks);
    kit_ops->end(idle);
    kit_ops->end(busy);
    kit_end(&k);
}

/* Requests that a caller waits for are queued ahead of the branches that recovery finishes. */
static inline void kit_pool_order(const struct kit_pool *p)
{
    const struct rm_queue *queue;
    unsigned first = 0;
    struct rm_kit k;

    kit_begin(&k, p->kind, 4, NULL);
    queue = &((const struct rm_pool *)k.rm)->queue;
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = p->kind->gid}, kit_answered, &k);
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = p->kind->gid, .awaited = true}, kit_answered, &k);
    kit_ops->list(k.rm, "assent-", "", 1, kit_listed, &k);
    kit_ops->inspect(k.rm, p->kind->gid, kit_on_inspected, &k);
    kit_ops->identify(k.rm, kit_on_inspected, &k);
    if (p->kind == &kit_mariadb) {
        kit_ops->committed(k.rm, &(struct txid){1, 2, 3, 4}, kit_listed, &k);
        kit_ops->check_setup(k.rm, p->kind->gid, kit_checked, &k);
    }
    for (const struct rm_operation *op = queue->short_ops; op != NULL && op->first; op = op->next)
        first++;
    assert_int_equal(first, queue->n_short - 1);
    kit_end(&k);
}

/* Wrong settings leave nothing open. A server that refuses is tried again. */
static inline void kit_pool_opening(const struct kit_pool *p)
{
    struct rm_kit k;

    kit_serve(&k, p->kind, NULL);
    assert_int_equal(kit_open(&k, "nonsense", 4), TX_EINVAL);
    assert_int_equal(kit_open(&k, NULL, 3), TX_EINVAL);
    db_mock_refuse(k.server, true);
    assert_int_equal(kit_open(&k, NULL, 4), TX_OK);
    kit_settle(&k);
    kit_assert_has(k.error, p->kind == &kit_pg ? "as the test says" : "handshake");
    db_mock_refuse(k.server, false);
    kit_pass(&k, 250);
    assert_true(k.up);
    kit_end(&k);
}

/* The driver reports the client library's error for a missing socket. */
static inline void kit_pool_no_socket(const struct kit_pool *p)
{
    char settings[256];
    struct rm_kit k;

    kit_serve(&k, p->kind, NULL);
    snprintf(settings, sizeof settings, "%s%s/none%s", p->kind->before, k.dir, p->kind->behind);
    assert_int_equal(kit_open(&k, settings, 4), TX_OK);
    kit_settle(&k);
    kit_assert_has(k.error, "/none");
    kit_end(&k);
}

/*
 * Opens the driver with a temporary password file. If the server denies logins, the file is deleted only after
 * the first attempt.
 */
static inline int kit_open_with_passfile(struct rm_kit *k, const char *content)
{
    char path[96], settings[320];
    int fd, rc;

    snprintf(path, sizeof path, "%s/password-XXXXXX", k->dir);
    fd = mkstemp(path);
    assert_int_equal(write(fd, content, strlen(content)), strlen(content));
    close(fd);
    snprintf(settings, sizeof settings, "%s%s%s passfile=%s", k->kind->before, k->dir, k->kind->behind, path);
    rc = kit_open(k, settings, 4);
    if (db_mock_login(k->server)->denial != NULL)
        kit_settle(k);
    unlink(path);
    return rc;
}

/*
 * `error` is part of the reason why the resource is down, or "" if it must be up. `remedy` is part of the
 * advice from the resource test, or NULL to skip that test.
 */
static inline void kit_assert_login(const struct kit_kind *kind, struct db_mock_login login, const char *error,
                                    const char *remedy)
{
    struct rm_kit k;

    kit_serve(&k, kind, NULL);
    *db_mock_login(k.server) = login;
    assert_int_equal(kit_open(&k, NULL, 4), TX_OK);
    kit_settle(&k);
    kit_assert_has(k.error, error);
    assert_int_equal(k.up, *error == '\0');
    if (remedy != NULL) {
        kit_try(&k);
        kit_assert_has(k.log, remedy);
    }
    kit_end(&k);
}

/* A statement that doesn't fit into the socket is sent in parts. */
static inline void kit_pool_long_statement(const struct kit_pool *p)
{
    static char sql[60000];
    struct rm_branch *w;
    struct rm_kit k;

    snprintf(sql, sizeof sql, "SELECT %059000d", 1);
    kit_begin(&k, p->kind, 4, NULL);
    assert_true(k.up);
    setsockopt(((const struct rm_pool *)k.rm)->conns->fd, SOL_SOCKET, SO_SNDBUF, &(int){8192}, sizeof(int));
    k.answer = p->answer;
    w = kit_work(&k);
    assert_non_null(w);
    kit_exec(&k, w, sql, false);
    for (int i = 0; i < 5; i++)
        kit_settle(&k);
    kit_assert_has(k.log, "rows 1, changed 0");
    kit_end(&k);
    kit_ops->end(w);
}

static inline const char *answer_error(const char *sql)
{
    return strcmp(sql, "BEGIN") == 0 || strncmp(sql, "XA START", 8) == 0 ? "=0" : "!1142";
}

static inline void kit_assert_longest_reason(struct rm_kit *k)
{
    kit_settle(k);
    assert_int_equal(strlen(k->text), TEXT_LIMIT);
    k->text[0] = '\0';
}

/* Each answer cuts a long error message to the wire's limit. */
static inline void kit_pool_long_error(const struct kit_pool *p)
{
    char message[TEXT_LIMIT + 50];
    struct rm_branch *w;
    struct rm_kit k;

    snprintf(message, sizeof message, "%0*d", TEXT_LIMIT + 40, 1);
    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    w = kit_work(&k); /* opens the spare connection, while logins still work */
    kit_exec(&k, w, "SELECT 1", false);
    kit_settle(&k);
    kit_ops->abandon(w, kit_answered, &k);
    kit_settle(&k);
    kit_ops->end(w);
    k.answer = answer_error;
    db_mock_login(k.server)->denial = message;
    kit_ask(&k, &(struct kit_question){.asked = COMMIT});
    kit_assert_longest_reason(&k);
    kit_ask(&k, &(struct kit_question){.asked = p->kind == &kit_pg ? RESOLVE_STAGED : ROLLBACK});
    kit_assert_longest_reason(&k);
    kit_ops->identify(k.rm, kit_on_inspected, &k);
    kit_assert_longest_reason(&k);
    kit_ops->inspect(k.rm, p->kind->gid, kit_on_inspected, &k);
    kit_assert_longest_reason(&k);
    kit_ops->diagnose(k.rm, "assent-", kit_found, &k);
    kit_assert_longest_reason(&k);
    w = kit_work(&k);
    assert_non_null(w);
    kit_exec(&k, w, "SELECT 1", false);
    kit_assert_longest_reason(&k);
    kit_ask(&k, &(struct kit_question){.asked = COMMIT}); /* finds no connection */
    db_mock_hang_up(k.server);
    kit_assert_longest_reason(&k);
    kit_end(&k);
    kit_ops->end(w);
}

static inline void kit_pool_longest_proof(const struct kit_pool *p)
{
    char evidence[EVIDENCE_LIMIT + 1];
    struct rm_kit k;

    snprintf(evidence, sizeof evidence, "%0*d", EVIDENCE_LIMIT, 1);
    kit_begin(&k, p->kind, 4, NULL);
    for (int i = 0; i < 2; i++) {
        kit_script(&k, "lost");
        kit_ask(&k, &(struct kit_question){.asked = i == 0 ? COMMIT : STATUS, .evidence = evidence});
        kit_settle(&k);
        kit_assert_has(k.log, evidence);
    }
    kit_end(&k);
}

#endif
