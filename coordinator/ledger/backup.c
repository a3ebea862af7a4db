/* backup: see backup.h. */
#include "coordinator/ledger/backup.h"

#define XXH_INLINE_ALL
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

enum { BACKUP_MAGIC = 0x424e5341 /* "ASNB" */, BACKUP_PLAIN = 1, BACKUP_VERSION = 2 };

void backup_write(const struct backup *b, struct buf *out)
{
    buf_put_u32(out, BACKUP_MAGIC);
    buf_put_u32(out, b->point != NULL ? BACKUP_VERSION : BACKUP_PLAIN);
    buf_put_u64(out, b->group);
    buf_put_u64(out, b->index);
    buf_put_u64(out, b->len);
    buf_put_bytes(out, b->ledger, b->len);
    if (b->point != NULL) {
        buf_put_str(out, b->point);
        buf_put_u64(out, b->next_session);
        buf_put_u8(out, b->is_partial);
    }
    if (!out->failed)
        buf_put_u64(out, XXH3_64bits(out->data, out->len));
}

void backup_make(const struct ledger *l, uint64_t index, struct buf *out)
{
    struct buf snapshot;

    buf_init(&snapshot);
    ledger_snapshot(l, &snapshot);
    out->failed |= snapshot.failed;
    backup_write(
        &(struct backup){
            .group = ledger_group(l), .index = index, .ledger = snapshot.data, .len = snapshot.len},
        out);
    buf_release(&snapshot);
}

static int backup_read_file(struct buf *to, const char *path, struct tx_error *e)
{
    FILE *f = fopen(path, "r");
    char block[65536];
    size_t n;
    int rc = TX_OK;

    if (f == NULL)
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    while ((n = fread(block, 1, sizeof block, f)) > 0)
        buf_put_bytes(to, block, n);
    if (ferror(f))
        rc = err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    else if (to->failed)
        rc = err_set(e, TX_ENOMEM, "%s: out of memory", path);
    fclose(f);
    return rc;
}

static int parse(struct backup *b, const char *path, struct tx_error *e)
{
    uint32_t magic, version;
    uint64_t len;
    struct cur c;

    cur_init(&c, b->file.data, b->file.len);
    magic = cur_u32(&c);
    version = cur_u32(&c);
    if (c.bad || magic != BACKUP_MAGIC)
        return err_set(e, TX_ECORRUPT, "%s is not a backup made by txadmin", path);
    if (version > BACKUP_VERSION)
        return err_set(e, TX_EPROTO, "%s has version %u and this program knows up to %d: upgrade it", path,
                       version, BACKUP_VERSION);
    b->group = cur_u64(&c);
    b->index = cur_u64(&c);
    len = cur_u64(&c);
    b->len = len <= b->file.len ? (size_t)len : b->file.len;
    b->ledger = cur_bytes(&c, b->len);
    if (version > BACKUP_PLAIN) {
        b->point = cur_str_required(&c, NAME_LIMIT);
        b->next_session = cur_u64(&c);
        b->is_partial = cur_u8(&c) != 0;
    }
    if (cur_u64(&c) != XXH3_64bits(b->file.data, b->file.len - sizeof(uint64_t)) || !cur_done(&c) ||
        b->group == 0 || (b->point != NULL && !wire_name_valid(b->point)))
        return err_set(e, TX_ECORRUPT, "%s is damaged, or not complete", path);
    return TX_OK;
}

/* A backup that cannot be restored must be refused now, before the new group's log begins. */
static int try_restore(const struct backup *b, const char *path, struct tx_error *e)
{
    struct ledger *l = ledger_new(b->group);
    int rc = l == NULL ? err_set(e, TX_ENOMEM, "out of memory") : ledger_restore(l, b->ledger, b->len, e);

    if (rc == TX_OK && !ledger_may_begin(l))
        rc = err_set(e, TX_ECORRUPT, "its counters are out of range");
    ledger_free(l);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", path);
}

int backup_load(struct backup *b, const char *path, struct tx_error *e)
{
    int rc;

    memset(b, 0, sizeof *b);
    buf_init(&b->file);
    rc = backup_read_file(&b->file, path, e);
    if (rc == TX_OK)
        rc = parse(b, path, e);
    return rc == TX_OK ? try_restore(b, path, e) : rc;
}

int backup_rewind(struct backup *b, const char *point, const char *path, struct tx_error *e)
{
    if (b->point == NULL)
        return err_set(e, TX_EINVAL,
                       "%s belongs to no restore point; use the file that txadmin restore-point wrote", path);
    if (strcmp(b->point, point) != 0)
        return err_set(e, TX_EINVAL,
                       "%s belongs to %s, not to %s; ledger and databases must be restored to the same target",
                       path, b->point, point);
    ledger_snapshot_rewind(b->file.data + (b->ledger - b->file.data), b->next_session);
    return try_restore(b, path, e);
}

void backup_release(struct backup *b)
{
    buf_release(&b->file);
}
