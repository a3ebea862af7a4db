/*
 * fuzz_journal: fuzzes the start of a participant's journal (participant/journal/replay.h).
 *
 * Input: the offset (u16) and mask (u8) of a damaged byte; then records, each a type (u8), a length (u8) and
 * content. The target puts each record into a valid frame.
 * Checks: a refused journal is not written. An accepted one can commit its prepared branches and begin a new
 * log, and then starts again without applying anything. Each reservation is released.
 */
#include "libtx/shared/protocol/txid.h"
#include "participant/journal/applier.h"
#include "participant/journal/replay.h"
#include "participant/journal/requests.h"
#include "participant/journal/writer.h"
#include "tests/fuzz/targets.h"
#include "tests/lib/mocks/memory_disk.h"

enum { LOG_SIZE = 16384, RECORDS = 24, ID = 5, SALT = 6 };

static struct counts {
    char position[TX_POSITION_SIZE];
    size_t held, applied;
} counts;

/* Reads every text, so that the sanitizers check it. */
static size_t weigh(const struct tx_change *c)
{
    size_t bytes = strlen(c->branch) + strlen(c->statement);

    for (int i = 0; i < c->n_values; i++)
        bytes += packed_text_size(c->values[i]);
    return bytes;
}

static int reserve(void *arg, const struct tx_change *c, struct tx_error *e)
{
    (void)arg, (void)e;
    counts.held += weigh(c);
    return 0;
}

static void release(void *arg, const struct tx_change *c)
{
    (void)arg;
    counts.held -= weigh(c);
}

static int apply(void *arg, tx_changes *changes, const char *position, struct tx_error *e)
{
    (void)e;
    for (const struct tx_change *c; (c = tx_changes_next(changes)) != NULL;)
        counts.applied += weigh(c);
    strcpy(arg, position);
    return 0;
}

static int get_position(void *arg, char *position, struct tx_error *e)
{
    (void)e;
    strcpy(position, arg);
    return 0;
}

static void answer(void *arg, const char *branch, int result, const char *reason)
{
    (void)arg, (void)branch, (void)reason;
    fuzz_check(result == TX_OK);
}

static void put_log(struct cur *c)
{
    uint8_t log[LOG_SIZE + 256] = {0};
    size_t damaged = cur_u16(c) % sizeof log, offset = WAL_FORMAT_FIRST;
    uint8_t mask = cur_u8(c);

    wal_format_put_header(log, &(struct wal_segment_header){ID, 1, SALT, LOG_SIZE});
    for (int i = 0; i < RECORDS; i++) {
        struct wal_entry entry = {.type = cur_u8(c)};

        entry.len = cur_u8(c);
        entry.data = cur_bytes(c, entry.len);
        if (!c->bad)
            offset += wal_format_put_frame(log + offset, &entry, 1, 0, SALT, offset);
    }
    log[damaged] ^= mask;
    memory_disk_put(JOURNAL_LOG, log, sizeof log);
}

void fuzz_journal_run(const uint8_t *data, size_t len)
{
    const struct journal_config config = {
        {NULL, counts.position, reserve, release, apply, get_position, NULL, 1},
        &memory_disk.disk,
        4096,
        memory_disk_random,
        answer,
        NULL};
    struct tx_error e = {0};
    struct journal j;
    struct cur c;

    counts = (struct counts){0};
    journal_format_position(&(struct journal_position){.journal = ID}, counts.position);
    memory_disk_reset();
    cur_init(&c, data, len);
    put_log(&c);
    memory_disk.steps = 0;
    journal_init(&j, &config);
    if (journal_replay(&j, 0, &e) == TX_OK) {
        size_t all = counts.applied + counts.held;

        for (const struct journal_branch *b = j.branches; b != NULL; b = b->hh.next)
            fuzz_check(journal_commit(&j, b->name, &e) == TX_PARTICIPANT_LATER);
        if (journal_compose(&j, 0))
            journal_finish_write(&j, journal_force(&j));
        journal_apply(&j);
        fuzz_check(counts.applied == all && journal_begin_log(&j, config.log_bytes, 0, &e) == TX_OK);
        journal_release(&j);
        journal_init(&j, &config);
        fuzz_check(journal_replay(&j, 0, &e) == TX_OK && j.branches == NULL && counts.applied == all);
    } else {
        fuzz_check(memory_disk.steps == 0 && *e.msg != '\0');
    }
    journal_release(&j);
    fuzz_check(counts.held == 0);
}

static void put_record(struct buf *seed, enum journal_record type, const void *content, size_t len)
{
    buf_put_u8(seed, (uint8_t)type);
    buf_put_u8(seed, (uint8_t)len);
    buf_put_bytes(seed, content, len);
}

void fuzz_journal_seed(struct fuzz_sink *to)
{
    const struct tx_change change = {
        .statement = "take", .values = (const char *[]){"bolt", NULL}, .n_values = 2};
    struct journal_change *copy;
    char name[GID_SIZE];
    struct journal j;
    struct buf seed;

    journal_init(&j, &(struct journal_config){0});
    buf_init(&seed);
    buf_put_u16(&seed, WAL_FORMAT_FIRST + 100);
    buf_put_u8(&seed, 0);
    put_record(&seed, JOURNAL_START, (const uint8_t[28]){JOURNAL_VERSION}, 28);
    for (uint64_t i = 1; i <= 6; i++) {
        struct journal_branch *b;
        size_t name_len;

        gid_format(&(struct txid){1, 1 + i / 4, i, 1}, 1, name);
        b = journal_begin_branch(&j, name);
        name_len = b->record.len;
        for (uint64_t k = 0; k <= i % 2; k++)
            journal_copy_change(&j, b, &change, &copy, NULL);
        put_record(&seed, JOURNAL_PREPARE, b->record.data, b->record.len);
        if (i % 3 != 0)
            put_record(&seed, i % 3 == 1 ? JOURNAL_COMMIT : JOURNAL_ROLLBACK, b->record.data, name_len);
        fuzz_put(to, seed.data, seed.len);
    }
    buf_release(&seed);
    journal_release(&j);
}
