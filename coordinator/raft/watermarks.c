/* watermarks: keeps the table of watermarks, compares one with the log, and reads and writes their file.
 *
 * The file has a version and `has_had_vote` (u8 each), the list, `was_member` for each of its items (u8 each),
 * and a checksum (u64). */
#include "coordinator/raft/watermarks.h"

#include <stdlib.h>
#include <sys/param.h>

#include "coordinator/raft/replog_internal.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

enum { FILE_VERSION = 1, SAVE_MS = 5000 /* least time between two saves of rising watermarks */ };

/* The table */

/* Returns list.n if the node has no item. */
static size_t find_item(const struct watermarks *all, uint64_t node)
{
    size_t i = 0;

    while (i < all->list.n && all->list.items[i].node != node)
        i++;
    return i;
}

/* Finds or creates the node's item. In a full table it replaces the former member that has the lowest
 * watermark. Returns WATERMARK_LIMIT if there is none. */
static size_t claim_item(struct replog *r, uint64_t node)
{
    struct watermarks *all = &r->watermarks;
    struct watermark *items = all->list.items;
    size_t at = find_item(all, node);

    if (at < all->list.n)
        return at;
    for (size_t i = 0; all->list.n == WATERMARK_LIMIT && i < WATERMARK_LIMIT; i++) {
        if (items[i].node != r->raft.id && replog_find_server(r, items[i].node) == NULL &&
            (at == WATERMARK_LIMIT || items[i].index < items[at].index))
            at = i;
    }
    if (at == WATERMARK_LIMIT)
        return at;
    all->list.n = MAX(all->list.n, at + 1);
    items[at] = (struct watermark){.node = node};
    all->was_member[at] = all->has_checked[at] = false;
    return at;
}

struct watermark watermarks_find(const struct replog *r, uint64_t node)
{
    size_t at = find_item(&r->watermarks, node);

    return at < r->watermarks.list.n ? r->watermarks.list.items[at] : (struct watermark){.node = node};
}

void watermarks_set(struct replog *r, struct watermark w)
{
    size_t at = claim_item(r, w.node);

    if (at == WATERMARK_LIMIT)
        return;
    r->watermarks.list.items[at] = w;
    r->watermarks.is_changed = true;
}

void watermarks_note_members(struct replog *r)
{
    const struct raft_configuration *c = &r->raft.configuration;

    for (unsigned i = 0; i < c->n; i++) {
        size_t at = c->servers[i].id != r->raft.id ? claim_item(r, c->servers[i].id) : WATERMARK_LIMIT;

        if (at == WATERMARK_LIMIT || r->watermarks.was_member[at])
            continue;
        r->watermarks.was_member[at] = r->watermarks.is_changed = true;
        r->watermarks.save_ms = 0;
    }
}

void watermarks_note_vote(struct replog *r)
{
    if (r->watermarks.has_had_vote)
        return;
    r->watermarks.has_had_vote = r->watermarks.is_changed = true;
    r->watermarks.save_ms = 0;
}

void watermarks_note_check(struct replog *r, uint64_t node)
{
    size_t at = find_item(&r->watermarks, node);

    if (at < r->watermarks.list.n)
        r->watermarks.has_checked[at] = true;
}

bool watermarks_is_checked_by(const struct replog *r, uint64_t node)
{
    size_t at = find_item(&r->watermarks, node);

    return at < r->watermarks.list.n && r->watermarks.has_checked[at];
}

bool watermarks_is_removed(const struct replog *r, uint64_t node)
{
    size_t at = find_item(&r->watermarks, node);

    return at < r->watermarks.list.n && r->watermarks.was_member[at] && replog_find_server(r, node) == NULL;
}

/* This node's log */

/* ◆ Counts only an entry that is both committed and on the disk. Any other can vanish from a healthy log. */
struct watermark watermarks_measure(const struct replog *r)
{
    uint64_t index = MIN(r->applied, r->raft.last_stored);

    if (index < r->log.first)
        return (struct watermark){.node = r->raft.id};
    return (struct watermark){r->raft.id, index, log_cache_at(&r->log, index)->term};
}

static uint64_t snapshot_term(const struct replog *r)
{
    if (r->installing)
        return r->installing_metadata.term;
    return MAX(r->raft.trail.snapshot.term, r->recovered.term); /* libraft has none before its start */
}

/* ◆ Compares the term too, because a former leader's uncommitted entries can reach beyond the watermark. */
bool watermarks_log_lacks(const struct replog *r, struct watermark w)
{
    if (w.index > log_cache_last(&r->log))
        return true;
    if (w.index >= r->log.first)
        return log_cache_at(&r->log, w.index)->term != w.term;
    return snapshot_term(r) < w.term;
}

/* The file */

void watermarks_save(struct replog *r)
{
    struct watermarks *all = &r->watermarks;
    struct buf file;

    if (!all->is_changed)
        return;
    all->list.log = r->identity.log;
    buf_init(&file);
    buf_put_u8(&file, FILE_VERSION);
    buf_put_u8(&file, all->has_had_vote);
    watermark_list_put(&file, &all->list);
    for (size_t i = 0; i < all->list.n; i++)
        buf_put_u8(&file, all->was_member[i]);
    if (!file.failed)
        buf_put_u64(&file, XXH3_64bits(file.data, file.len));
    all->save_ms = uv_now(r->loop) + SAVE_MS;
    all->is_changed = file.failed;
    if (!file.failed)
        wal_save_watermarks(r->wal, &file);
    buf_release(&file);
}

static bool parse_file(const uint8_t *data, size_t len, struct watermarks *out)
{
    struct cur c;

    cur_init(&c, data, len);
    if (cur_u8(&c) != FILE_VERSION)
        return false;
    out->has_had_vote = cur_u8(&c) != 0;
    watermark_list_get(&c, &out->list);
    for (size_t i = 0; i < out->list.n; i++)
        out->was_member[i] = cur_u8(&c) != 0;
    return !c.bad && cur_u64(&c) == XXH3_64bits(data, len - sizeof(uint64_t)) && cur_done(&c);
}

void watermarks_load(struct replog *r)
{
    struct watermarks saved = {0};
    size_t len;
    uint8_t *data = r->identity.group != 0 ? wal_read_watermarks(r->wal, &len) : NULL;

    if (data != NULL && parse_file(data, len, &saved) && saved.list.log == r->identity.log)
        r->watermarks = saved;
    free(data);
}
