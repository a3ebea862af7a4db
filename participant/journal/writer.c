/* writer: appends frames to the log, and prunes the journal by beginning a new log.
 *
 * ◆ A log is filled with zeros in advance, and keeps room for the end of each prepared branch. So a full disk
 * stops only prepares.
 *
 * ◆ After a failed fsync the kernel may call the lost pages clean, so a second fsync proves nothing. The writer
 * therefore writes the same frame again, and no other before that has succeeded. */
#include "participant/journal/writer.h"

#include "libtx/shared/util/err.h"
#include "libtx/shared/util/memory.h"
#include "participant/journal/applier.h"
#include "participant/journal/orphans.h"

enum {
    END_BYTES =
        WAL_FORMAT_FRAME + WAL_FORMAT_ENTRY + 4 + TX_BRANCH_SIZE, /* a frame with one commit or rollback */
    START_BYTES = 4 + 3 * 8,
    ZEROS_BYTES = 64 << 10,
};

/* The entries of one frame. */
struct batch {
    struct wal_entry *entries;
    uint32_t n;
    uint64_t bytes;
};

static struct batch batch_new(size_t capacity)
{
    return (struct batch){.entries =
                              memory_require(capacity, sizeof(struct wal_entry), "the journal's records")};
}

static void batch_put(struct batch *batch, struct wal_entry entry)
{
    batch->entries[batch->n++] = entry;
    batch->bytes += wal_format_entry_size(entry.len);
}

static void batch_put_branch(struct batch *batch, const struct journal_branch *b, enum journal_record type)
{
    size_t len = type == JOURNAL_PREPARE ? b->record.len : 4 + strlen(b->name) + 1;

    batch_put(batch, (struct wal_entry){b->prepared_ms, type, (uint32_t)len, b->record.data});
}

/* The caller frees the frame. */
static uint8_t *batch_encode(const struct batch *batch, uint64_t salt, uint64_t offset, size_t *len)
{
    uint8_t *frame =
        memory_require(1, WAL_FORMAT_FRAME + batch->bytes + WAL_FORMAT_BLANK, "the journal's records");

    *len = wal_format_put_frame(frame, batch->entries, batch->n, 0, salt, offset);
    return frame;
}

/* A new log */

/* Writes the segment, and forces the file. Returns 0 or a negated errno. */
static int log_fill(struct journal_disk *d, int fd, const struct wal_segment_header *h,
                    const struct batch *first)
{
    uint8_t head[WAL_FORMAT_START], *zeros = memory_require(1, ZEROS_BYTES, "a new log");
    size_t len;
    uint8_t *frame = batch_encode(first, h->salt, WAL_FORMAT_FIRST, &len);
    int rc;

    wal_format_put_header(head, h);
    rc = d->write(fd, head, WAL_FORMAT_FIRST, 0);
    if (rc == 0)
        rc = d->write(fd, frame, len, WAL_FORMAT_FIRST);
    for (uint64_t at = WAL_FORMAT_FIRST + len; rc == 0 && at < h->size; at += ZEROS_BYTES)
        rc = d->write(fd, zeros, h->size - at < ZEROS_BYTES ? (size_t)(h->size - at) : ZEROS_BYTES, at);
    free(frame);
    free(zeros);
    return rc == 0 ? d->sync(fd) : rc;
}

int journal_begin_log(struct journal *j, uint64_t room, uint64_t now_ms, struct tx_error *e)
{
    struct journal_disk *d = j->config.disk;
    struct wal_segment_header h = {j->head.journal, j->header.sequence + 1, j->config.random(), 0};
    struct batch first = batch_new(HASH_COUNT(j->branches) + 1);
    uint8_t start[START_BYTES] = {0};
    struct name_table table;
    uint64_t offset;
    int rc;

    batch_put(&first, (struct wal_entry){now_ms, JOURNAL_START, sizeof start, start});
    for (const struct journal_branch *b = j->branches; b != NULL; b = b->hh.next) {
        if (b->phase != PHASE_ACTIVE && b->phase != PHASE_PREPARING)
            batch_put_branch(&first, b, JOURNAL_PREPARE);
    }
    offset = WAL_FORMAT_FIRST + WAL_FORMAT_FRAME + first.bytes;
    h.size = offset + j->n_open * END_BYTES + room;

    d->remove(d, JOURNAL_OLD_LOG);
    d->remove(d, JOURNAL_NEW_LOG);
    table = (struct name_table){d, d->open(d, JOURNAL_NEW_LOG, true), h.size, 0, h.salt};
    rc = journal_disk_explain_write(table.fd, e);
    if (rc == TX_OK)
        rc = journal_names_save(&j->names, &table, now_ms / 1000, j->config.store.retention_s, e);
    le_put(start, JOURNAL_VERSION, 4);
    le_put(start + 4, j->head.commits, 8);
    le_put(start + 12, j->head.digest, 8);
    le_put(start + 20, table.n_rows, 8);
    if (rc == TX_OK)
        rc = journal_disk_explain_write(log_fill(d, table.fd, &h, &first), e);
    free(first.entries);
    if (rc == TX_OK) {
        d->link(d, JOURNAL_LOG,
                JOURNAL_OLD_LOG); /* ignore a failure, because a correct store needs no old log */
        rc = journal_disk_explain_write(d->rename(d, JOURNAL_NEW_LOG, JOURNAL_LOG), e);
    }
    if (rc != TX_OK) {
        if (table.fd >= 0)
            d->close(table.fd);
        d->remove(d, JOURNAL_NEW_LOG);
        return rc;
    }

    if (j->fd >= 0)
        d->close(j->fd);
    j->fd = table.fd;
    j->header = h;
    j->offset = offset;
    j->is_name_durable = false;
    journal_names_release(&j->names);
    j->names.table = table;
    return TX_OK;
}

/* Frames */

/* Makes room for prepares of this size, with their ends. Returns why that is impossible, or NULL. */
static const char *writer_make_room(struct journal *j, uint64_t bytes, uint64_t now_ms)
{
    struct tx_error e = {0};
    int rc;

    if (j->apply_error.code != TX_OK)
        return j->apply_error.msg;
    if (bytes + j->n_open * END_BYTES <= wal_format_room(j->header.size, j->offset))
        return NULL;
    if (j->renew_error.code != TX_OK && j->renewed_s == now_ms / 1000)
        return j->renew_error.msg;
    journal_apply(j);
    if (j->apply_error.code != TX_OK)
        return j->apply_error.msg;
    j->renewed_s = now_ms / 1000;
    rc = journal_sync_store(j, &e);
    if (rc == TX_OK)
        rc = journal_begin_log(j, bytes + j->config.log_bytes, now_ms, &e);
    journal_note_result(&j->renew_error, rc, &e);
    return rc == TX_OK ? NULL : j->renew_error.msg;
}

bool journal_compose(struct journal *j, uint64_t now_ms)
{
    struct journal_branch *b;
    uint64_t prepare_bytes = 0;
    const char *refusal;
    struct batch batch;
    size_t n = 0;

    for (b = TAILQ_FIRST(&j->queued); b != NULL; b = TAILQ_NEXT(b, link), n++) {
        if (b->phase == PHASE_PREPARING)
            prepare_bytes += wal_format_entry_size((uint32_t)b->record.len) + END_BYTES;
    }
    if (j->frame != NULL || n == 0)
        return j->frame != NULL;
    refusal = prepare_bytes > 0 ? writer_make_room(j, prepare_bytes, now_ms) : NULL;
    batch = batch_new(n);
    while ((b = TAILQ_FIRST(&j->queued)) != NULL) {
        TAILQ_REMOVE(&j->queued, b, link);
        if (b->phase != PHASE_PREPARING) {
            j->n_open--;
            batch_put_branch(&batch, b, b->phase == PHASE_COMMITTING ? JOURNAL_COMMIT : JOURNAL_ROLLBACK);
        } else if (refusal == NULL) {
            j->n_open++;
            b->prepared_ms = now_ms;
            batch_put_branch(&batch, b, JOURNAL_PREPARE);
        } else {
            journal_answer_branch(j, b, TX_EBUSY, refusal);
            b->phase = PHASE_ACTIVE;
            continue;
        }
        TAILQ_INSERT_TAIL(&j->writing, b, link);
    }
    if (batch.n > 0)
        j->frame = batch_encode(&batch, j->header.salt, j->offset, &j->frame_len);
    free(batch.entries);
    return j->frame != NULL;
}

int journal_force(const struct journal *j)
{
    struct journal_disk *d = j->config.disk;
    int rc = j->is_name_durable ? 0 : d->sync_names(d);

    if (rc == 0)
        rc = d->write(j->fd, j->frame, j->frame_len + WAL_FORMAT_BLANK, j->offset);
    return rc == 0 ? d->sync(j->fd) : rc;
}

void journal_finish_write(struct journal *j, int forced)
{
    struct tx_error e = {0};

    journal_note_result(&j->write_error, journal_disk_explain_write(forced, &e), &e);
    if (forced != 0) {
        journal_fail_queue(j, &j->writing, e.msg);
        journal_fail_queue(j, &j->queued, e.msg);
        return;
    }
    j->is_name_durable = true;
    j->offset += j->frame_len;
    free(j->frame);
    j->frame = NULL;
    for (struct journal_branch *b = TAILQ_FIRST(&j->writing), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, link);
        if (b->orphan != ORPHAN_NONE)
            journal_finish_orphan(j, b);
        if (b->phase == PHASE_COMMITTING) {
            journal_commit_branch(j, b);
            continue;
        }
        journal_answer_branch(j, b, TX_OK, NULL);
        if (b->phase == PHASE_PREPARING)
            b->phase = PHASE_PREPARED;
        else
            journal_end_branch(j, b);
    }
    TAILQ_INIT(&j->writing);
}
