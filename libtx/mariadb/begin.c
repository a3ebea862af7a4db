/* begin: chooses the statements that begin a branch, and checks the server and its settings. */
#include "libtx/mariadb/begin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/err.h"
#include "libtx/txn/core/txn.h"

int mariadb_begin_check_server(const struct mariadb_dialect *d, unsigned long version, const char *name,
                               struct tx_error *e)
{
    if (version < d->oldest_version)
        return err_set(e, TX_EINVAL, "the server is %.40s; %s %s or later is needed", name, d->name,
                       d->oldest_text);
    return TX_OK;
}

int mariadb_begin_check_idle(bool in_transaction, struct tx_error *e)
{
    if (in_transaction)
        return err_set(
            e, TX_EINVAL,
            "the connection is in a transaction; send COMMIT or ROLLBACK first, or enlist before it");
    return TX_OK;
}

static int mariadb_check_settings(const struct mariadb_dialect *d, const struct mariadb_reply *r,
                                  struct tx_error *e)
{
    if (strcmp(r->column[BEGUN_FORCES_LOG], "1") != 0)
        return err_set(e, TX_EINVAL,
                       "innodb_flush_log_at_trx_commit is neither 1 nor 3: prepared branches can be lost; set "
                       "it to 1");
    if (strcmp(r->column[BEGUN_FORCES_BINLOG], "1") != 0)
        return err_set(e, TX_EINVAL,
                       "the binary log is on and sync_binlog is not 1: prepared branches can be lost; set it "
                       "to 1" MARIADB_BINLOG_VERSION_TEXT);
    if (d->detaches && strcmp(r->column[BEGUN_DETACHES], "1") != 0)
        return err_set(e, TX_EINVAL,
                       "xa_detach_on_prepare is off: a commit can be lost; set it to ON, and reconnect");
    return TX_OK;
}

enum mariadb_sql mariadb_begin_start(struct txn_branch *b, const struct mariadb_dialect *d, bool skips_counters)
{
    struct mariadb_facts *f = &((struct mariadb_branch *)b->link)->facts;

    f->dialect = d;
    f->is_private = txn_is_private(b->txn);
    b->detaches = d->detaches;
    xa_xid_format(&b->txn->id, b->number, f->xid);
    xa_xid_key(&b->txn->id, b->number, f->key);
    if (*f->session.marker == '\0')
        return SQL_BEGIN;
    return skips_counters ? SQL_BEGIN_WRITER : SQL_BEGIN_KNOWN;
}

enum mariadb_sql mariadb_begin_continue(enum mariadb_sql sent, const struct mariadb_reply *r)
{
    bool is_same = strcmp(r->column[ASKED_SAME_SESSION], "1") == 0;

    if (mariadb_is_lost(r->error) || r->error == MARIADB_NO_VALUE)
        return SQL_NONE;
    switch (sent) {
    case SQL_BEGIN_UNVERIFIED:
    case SQL_BEGIN_WRITER:
        if (r->error == MARIADB_WRONG_SETTING) /* MariaDB has skipped the XA START */
            return SQL_BEGIN;
        return r->error == 0 && (!r->rows || is_same) ? SQL_NONE : SQL_LEARN;
    case SQL_BEGIN_KNOWN:
        return r->error == 0 && is_same ? SQL_NONE : SQL_LEARN;
    case SQL_LEARN:
        return r->error == MARIADB_NOTA || r->error == MARIADB_RMFAIL ? SQL_BEGIN : SQL_NONE;
    default:
        return SQL_NONE;
    }
}

static void mariadb_learn_session(struct mariadb_facts *f, const struct mariadb_reply *r)
{
    struct mariadb_session_facts *s = &f->session;
    const char *location[MARIADB_LOCATION_COLUMNS];
    char identity[MARIADB_IDENTITY_SIZE];

    memcpy(s->marker, f->key, sizeof s->marker);
    s->thread = strtoul(r->column[BEGUN_THREAD], NULL, 10);
    s->no_binlog = !f->dialect->detaches && strcmp(r->column[BEGUN_NO_BINLOG], "1") == 0;
    s->is_in_group = strcmp(r->column[BEGUN_IS_IN_GROUP], "1") == 0;
    s->stamp = strtoull(r->column[BEGUN_STAMP], NULL, 10);
    for (int i = 0; i < MARIADB_LOCATION_COLUMNS; i++)
        location[i] = r->column[BEGUN_LOCATION + i];
    identity_format_mariadb(location, identity);
    if (strcmp(s->identity, identity) != 0) /* during the vote, the thread that cancels may be reading it */
        strcpy(s->identity, identity);
}

int mariadb_begin_finish(struct txn_branch *b, enum mariadb_sql sent, const struct mariadb_reply *r,
                         struct tx_error *e)
{
    struct mariadb_branch *m = b->link;

    if (r->error == MARIADB_NO_VALUE)
        return err_set(e, TX_EINVAL, "%s; %s", r->text, mariadb_remedy(r->error));
    if (r->error != 0)
        return err_set(e, TX_EINVAL, "XA START failed: %u %s", r->error, r->text);
    if (sent == SQL_BEGIN_WRITER || sent == SQL_BEGIN_UNVERIFIED) {
        m->facts.is_uncounted = true;
        m->facts.is_unverified = sent == SQL_BEGIN_UNVERIFIED;
        return TX_OK;
    }
    m->facts.begun = mariadb_sql_read_counts(r);
    if (sent == SQL_BEGIN_KNOWN)
        return TX_OK;
    mariadb_learn_session(&m->facts, r);
    return mariadb_check_settings(m->facts.dialect, r, e);
}

void mariadb_begin_learn_late(struct mariadb_facts *f, struct mariadb_reply *r)
{
    struct tx_error e;

    mariadb_learn_session(f, r);
    f->has_resumed = true;
    if (mariadb_check_settings(f->dialect, r, &e) == TX_OK)
        return;
    r->error = MARIADB_UNSAFE;
    snprintf(r->text, sizeof r->text, "%.*s", (int)sizeof r->text - 1, e.msg);
}
