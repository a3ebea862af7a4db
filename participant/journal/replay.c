/* replay: reads a log's records, and finds the store's position among its commits. */
#include "participant/journal/replay.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"
#include "participant/journal/applier.h"
#include "participant/journal/writer.h"

#define RESTORE_BOTH "Use the store and the journal that belong together, or restore both from one backup"

/* A log in memory. */
struct image {
    int fd;
    struct wal_segment_header header;
    uint8_t *bytes;
    struct journal_position start;
    uint64_t n_rows;
    uint64_t last, end; /* the offsets of the last valid frame and of its end */
    bool is_torn;
};

struct replay {
    struct journal *journal;
    struct journal_position store;
    bool has_met_store; /* the journal's history includes the store's position */
    struct image log, old;
};

static bool position_equals(const struct journal_position *a, const struct journal_position *b)
{
    return a->journal == b->journal && a->commits == b->commits && a->digest == b->digest;
}

/* Files */

static int image_read_start(struct image *m, struct tx_error *e)
{
    struct wal_frame frame;
    struct wal_entry entry;
    uint32_t version;
    struct cur c;

    if (wal_format_get_frame(m->bytes, m->header.size, WAL_FORMAT_FIRST, m->header.salt, &frame) !=
        WAL_FRAME_ENTRIES)
        return journal_disk_explain_read(-EBADMSG, WAL_FORMAT_FIRST, e);
    wal_format_next(&frame, &entry);
    cur_init(&c, entry.data, entry.len);
    version = cur_u32(&c);
    if (entry.type == JOURNAL_START && version > JOURNAL_VERSION)
        return err_set(
            e, TX_EPROTO,
            "the journal has version %u, and this libtx reads version %d. Use the release that wrote it",
            version, JOURNAL_VERSION);
    m->start.journal = m->header.group;
    m->start.commits = cur_u64(&c);
    m->start.digest = cur_u64(&c);
    m->n_rows = cur_u64(&c);
    if (entry.type != JOURNAL_START || version == 0 || !cur_done(&c))
        return journal_disk_explain_read(-EBADMSG, WAL_FORMAT_FIRST, e);
    return TX_OK;
}

static int image_read(struct image *m, struct journal_disk *d, const char *name, struct tx_error *e)
{
    uint8_t head[WAL_FORMAT_FIRST];
    int rc;

    m->fd = d->open(d, name, false);
    rc = m->fd < 0 ? m->fd : d->read(m->fd, head, sizeof head, 0);
    if (rc != 0 || !wal_format_get_header(head, sizeof head, &m->header))
        return journal_disk_explain_read(rc != 0 ? rc : -EBADMSG, 0, e);
    rc = d->read(m->fd, head, 1, m->header.size - 1); /* check the size before allocating it */
    if (rc == 0) {
        m->bytes = memory_require(1, m->header.size, "the journal's log");
        rc = d->read(m->fd, m->bytes, m->header.size, 0);
    }
    return rc == 0 ? image_read_start(m, e) : journal_disk_explain_read(rc, m->header.size, e);
}

static void image_release(struct image *m, struct journal_disk *d)
{
    if (m->fd >= 0)
        d->close(m->fd);
    free(m->bytes);
}

/* Records. Each function returns false if its record is malformed or out of order. */

static bool replay_change(struct journal *j, struct journal_branch *b, struct cur *c)
{
    struct tx_change change = {.statement = cur_str_required(c, JOURNAL_BRANCH_BYTES), .is_recovered = 1};
    uint32_t n = cur_u32(c);
    struct journal_change *copy;
    const char **values;
    int rc;

    if (c->bad || n > (size_t)(c->end - c->p) / sizeof(uint32_t))
        return false;
    values = memory_require((size_t)n + 1, sizeof *values, "the journal's changes");
    for (uint32_t i = 0; i < n; i++)
        values[i] = cur_str(c, JOURNAL_BRANCH_BYTES);
    change.values = values;
    change.n_values = (int)n;
    rc = c->bad ? TX_ECORRUPT : journal_copy_change(j, b, &change, &copy, NULL);
    free(values);
    if (rc == TX_ENOMEM)
        memory_exhausted("the journal's changes");
    return rc == TX_OK;
}

static bool replay_prepare(struct journal *j, const char *name, uint64_t prepared_ms, struct cur *c)
{
    struct journal_branch *b;
    struct txid id;
    unsigned number;

    if (!gid_parse(name, &id, &number))
        return false;
    b = journal_begin_branch(j, name);
    b->phase = PHASE_PREPARED;
    b->prepared_ms = prepared_ms;
    while (replay_change(j, b, c)) {
        if (cur_done(c))
            return true;
    }
    return false;
}

static bool replay_record(struct replay *r, const struct wal_entry *entry)
{
    struct journal *j = r->journal;
    struct journal_branch *b;
    const char *name;
    struct cur c;

    cur_init(&c, entry->data, entry->len);
    name = cur_str_required(&c, TX_BRANCH_SIZE - 1);
    if (name == NULL)
        return false;
    b = journal_find_branch(j, name);
    if (b == NULL)
        return entry->type == JOURNAL_PREPARE && replay_prepare(j, name, entry->term, &c);
    if (b->phase != PHASE_PREPARED || !cur_done(&c) ||
        (entry->type != JOURNAL_COMMIT && entry->type != JOURNAL_ROLLBACK))
        return false;
    if (entry->type == JOURNAL_COMMIT) {
        journal_commit_branch(j, b);
        if (r->has_met_store)
            return true;
        r->has_met_store = position_equals(&j->head, &r->store);
        TAILQ_REMOVE(&j->committed, b, link);
    }
    journal_end_branch(j, b);
    return true;
}

/* ◆ Only the last frame can be torn, because each is forced before the next is written. */
static int replay_image(struct replay *r, struct image *m, struct tx_error *e)
{
    const struct wal_segment_header *h = &m->header;
    enum wal_frame_kind kind;
    struct wal_frame frame;
    struct wal_entry entry;

    r->journal->head = m->start;
    r->has_met_store |= position_equals(&m->start, &r->store);
    m->end = WAL_FORMAT_FIRST;
    while ((kind = wal_format_get_frame(m->bytes, h->size, m->end, h->salt, &frame)) == WAL_FRAME_ENTRIES) {
        for (uint32_t i = 0; i < frame.count; i++) {
            bool is_start = m->end == WAL_FORMAT_FIRST && i == 0;

            wal_format_next(&frame, &entry);
            if (!is_start && !replay_record(r, &entry))
                return journal_disk_explain_read(-EBADMSG, m->end, e);
        }
        m->last = m->end;
        m->end += frame.size;
    }
    m->is_torn = kind != WAL_FRAME_BLANK;
    if (m->end + WAL_FORMAT_BLANK > h->size || wal_format_find(m->bytes, h->size, m->end, h->salt) != 0)
        return journal_disk_explain_read(-EBADMSG, m->end, e);
    return TX_OK;
}

/* The start */

/* Collects the commits that the store lacks from before the current log. */
static int replay_old_log(struct replay *r, struct tx_error *e)
{
    struct journal *j = r->journal;
    struct journal_branch *b, *next;

    if (image_read(&r->old, j->config.disk, JOURNAL_OLD_LOG, NULL) != TX_OK ||
        replay_image(r, &r->old, NULL) != TX_OK || !r->has_met_store ||
        !position_equals(&j->head, &r->log.start))
        return err_set(e, TX_EREFUSED,
                       "the store is too old: it has %" PRIu64 " commits, and the journal has pruned %" PRIu64
                       ". " RESTORE_BOTH,
                       r->store.commits, r->log.start.commits);
    HASH_ITER(hh, j->branches, b, next)
    {
        if (b->phase == PHASE_PREPARED) /* drop it, because the current log repeats it */
            journal_end_branch(j, b);
    }
    return TX_OK;
}

static int replay_parse_position(struct replay *r, struct tx_error *e)
{
    const char *text = r->journal->stored;
    char again[TX_POSITION_SIZE];

    (void)sscanf(text, "%16" SCNx64 "-%19" SCNu64 "-%16" SCNx64, &r->store.journal, &r->store.commits,
                 &r->store.digest);
    journal_format_position(&r->store, again);
    if (strcmp(text, again) != 0 && strcmp(text, strcat(again, JOURNAL_TRIAL)) != 0)
        return err_set(e, TX_EREFUSED,
                       "\"%s\" is not a position. Make get_position copy the text that apply got, or nothing "
                       "for a new store",
                       text);
    return TX_OK;
}

static int replay_check_fit(const struct replay *r, struct tx_error *e)
{
    const struct journal *j = r->journal;

    if (r->has_met_store || (*j->stored == '\0' && j->head.commits == 0 && j->branches == NULL))
        return TX_OK;
    if (*j->stored == '\0')
        return err_set(e, TX_EREFUSED, "the store is new, but the journal has served another. " RESTORE_BOTH);
    if (r->store.journal != j->head.journal)
        return err_set(e, TX_EREFUSED, "the store belongs to another journal. " RESTORE_BOTH);
    if (r->store.commits > j->head.commits)
        return err_set(e, TX_EREFUSED,
                       "the journal is too old: it has %" PRIu64 " commits, and the store has %" PRIu64
                       ". " RESTORE_BOTH,
                       j->head.commits, r->store.commits);
    return err_set(e, TX_EREFUSED, "the store has other commits than this copy of the journal. " RESTORE_BOTH);
}

/* ◆ Writes the last frame again, because the previous process may have left it only in the kernel's cache. The
 * blank after it cuts a torn tail. */
static int replay_secure_tail(struct journal *j, const struct image *m, struct tx_error *e)
{
    int rc;

    if (m->is_torn)
        log_line(LOG_WARN, "journal", "state=tail_cut offset=%" PRIu64, m->end);
    j->offset = m->last;
    j->frame_len = (size_t)(m->end - m->last);
    j->frame = memory_require(1, j->frame_len + WAL_FORMAT_BLANK, "the journal's records");
    memcpy(j->frame, m->bytes + m->last, j->frame_len);
    rc = journal_force(j);
    journal_finish_write(j, rc);
    return journal_disk_explain_write(rc, e);
}

static int replay_logs(struct replay *r, struct tx_error *e)
{
    struct journal *j = r->journal;
    struct image *m = &r->log;
    int rc = image_read(m, j->config.disk, JOURNAL_LOG, e);

    if (rc != TX_OK)
        return rc;
    j->fd = m->fd;
    m->fd = -1;
    j->header = m->header;
    j->names.table = (struct name_table){j->config.disk, j->fd, m->header.size, m->n_rows, m->header.salt};
    rc = journal_names_verify(&j->names, e);
    if (rc == TX_OK && r->store.journal == m->start.journal && r->store.commits < m->start.commits)
        rc = replay_old_log(r, e);
    if (rc == TX_OK)
        rc = replay_image(r, m, e);
    if (rc == TX_OK)
        rc = replay_check_fit(r, e);
    return rc == TX_OK ? replay_secure_tail(j, m, e) : rc;
}

static int replay_create(struct journal *j, uint64_t now_ms, struct tx_error *e)
{
    int rc;

    if (*j->stored != '\0')
        return err_set(e, TX_EREFUSED, "the store has a position, but its journal is missing. " RESTORE_BOTH);
    j->head.journal = j->config.random() | 1;
    rc = journal_begin_log(j, j->config.log_bytes, now_ms, e);
    return rc == TX_OK ? journal_disk_explain_write(j->config.disk->sync_names(j->config.disk), e) : rc;
}

static int replay_apply(struct journal *j, struct tx_error *e)
{
    for (struct journal_branch *b = TAILQ_FIRST(&j->committed); b != NULL; b = TAILQ_NEXT(b, link)) {
        int rc = journal_check_skipped(j, b->name, e);

        b->is_skipped = rc == TX_EHEURISTIC;
        if (rc != TX_OK && !b->is_skipped)
            return rc;
    }
    journal_apply(j);
    return j->apply_error.code == TX_OK ? TX_OK : err_set(e, j->apply_error.code, "%s", j->apply_error.msg);
}

static int replay_reserve(struct journal *j, struct tx_error *e)
{
    struct tx_error why;

    for (struct journal_branch *b = j->branches; b != NULL; b = b->hh.next) {
        j->n_open++;
        for (struct journal_change *c = STAILQ_FIRST(&b->changes); c != NULL; c = STAILQ_NEXT(c, link)) {
            if (journal_reserve_change(j, c, &why) != TX_OK)
                return err_set(e, TX_EIO,
                               "reserve refuses the prepared change \"%.30s\": %.100s. Make it accept every "
                               "change with is_recovered",
                               c->change.statement, why.msg);
        }
    }
    return TX_OK;
}

int journal_replay(struct journal *j, uint64_t now_ms, struct tx_error *e)
{
    struct replay r = {.journal = j, .log.fd = -1, .old.fd = -1};
    struct journal_disk *d = j->config.disk;
    int rc = journal_read_position(j, j->stored, e);

    if (rc == TX_OK && *j->stored != '\0')
        rc = replay_parse_position(&r, e);
    if (rc == TX_OK)
        rc = d->find(d, JOURNAL_LOG) == -ENOENT ? replay_create(j, now_ms, e) : replay_logs(&r, e);
    image_release(&r.log, d);
    image_release(&r.old, d);
    if (rc == TX_OK)
        rc = journal_try_store(j, *j->stored == '\0' ? &j->head : &r.store, e);
    if (rc == TX_OK)
        rc = replay_apply(j, e);
    if (rc == TX_OK && j->head.commits > r.store.commits)
        log_line(LOG_INFO, "journal", "state=caught_up commits=%" PRIu64, j->head.commits - r.store.commits);
    if (rc == TX_OK)
        rc = journal_sync_store(j, e);
    return rc == TX_OK ? replay_reserve(j, e) : rc;
}
