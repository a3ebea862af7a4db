/* backup: writes and reads backup files, and checks that a new backup may replace an old one. */
#include "coordinator/ledger/backup.h"

#define XXH_INLINE_ALL
#include <errno.h>
#include <inttypes.h>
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

/* The caller frees *l in any case. */
static int open_ledger(const struct backup *b, struct ledger **l, struct tx_error *e)
{
    *l = ledger_new(b->group);
    return *l == NULL ? err_set(e, TX_ENOMEM, "out of memory") : ledger_restore(*l, b->ledger, b->len, e);
}

/* A backup that cannot be restored must be refused now, before the new group's log begins. */
static int try_restore(struct backup *b, const char *path, struct tx_error *e)
{
    struct ledger *l;
    int rc = open_ledger(b, &l, e);

    if (rc == TX_OK && !ledger_may_begin(l))
        rc = err_set(e, TX_ECORRUPT, "its counters are out of range");
    if (rc == TX_OK)
        b->generation = ledger_generation(l);
    ledger_free(l);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", path);
}

static void backup_init(struct backup *b)
{
    memset(b, 0, sizeof *b);
    buf_init(&b->file);
}

static int check_file(struct backup *b, const char *name, struct tx_error *e)
{
    int rc = b->file.failed ? err_set(e, TX_ENOMEM, "%s: out of memory", name) : parse(b, name, e);

    return rc == TX_OK ? try_restore(b, name, e) : rc;
}

int backup_decode(struct backup *b, const void *data, size_t len, const char *name, struct tx_error *e)
{
    backup_init(b);
    buf_put_bytes(&b->file, data, len);
    return check_file(b, name, e);
}

int backup_read(struct backup *b, FILE *f, const char *name, struct tx_error *e)
{
    char block[65536];
    size_t n;

    backup_init(b);
    while ((n = fread(block, 1, sizeof block, f)) > 0)
        buf_put_bytes(&b->file, block, n);
    return ferror(f) ? err_set(e, TX_EIO, "%s: %s", name, strerror(errno)) : check_file(b, name, e);
}

int backup_load(struct backup *b, const char *path, struct tx_error *e)
{
    FILE *f;
    int rc;

    backup_init(b);
    f = fopen(path, "r");
    if (f == NULL)
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    rc = backup_read(b, f, path, e);
    fclose(f);
    return rc;
}

struct succession {
    struct ledger *old, *fresh;
    const struct ledger_key *revived; /* a key that is revoked in `old` and works in `fresh` */
};

static bool find_revived(void *arg, const struct ledger_key *k)
{
    struct succession *s = arg;
    const struct ledger_key *now = ledger_get_key(s->fresh, k->key);

    if (k->revoked && now != NULL && !now->revoked)
        s->revived = now;
    return s->revived == NULL;
}

/* A restore begins a new log, so indexes are comparable only within one generation. */
static int check_order(struct succession *s, uint64_t old_index, uint64_t fresh_index, struct tx_error *e)
{
    char key[KEY_TEXT_SIZE];

    if (ledger_generation(s->old) > ledger_generation(s->fresh))
        return err_set(
            e, TX_EREFUSED,
            "this backup is newer: the node's ledger is from before the group's last restore. Keep the "
            "backup, and ask the restored group");
    if (ledger_generation(s->old) == ledger_generation(s->fresh) && old_index > fresh_index)
        return err_set(e, TX_EREFUSED,
                       "this backup is newer: it has log index %" PRIu64 ", and the node only %" PRIu64
                       ". Keep the backup, or ask another node",
                       old_index, fresh_index);
    ledger_each_key(s->old, find_revived, s);
    if (s->revived == NULL)
        return TX_OK;
    key_format(s->revived->key, key);
    return err_set(
        e, TX_EREFUSED,
        "a key of \"%s\" is revoked in this backup, but not on the node. Keep the backup. If the group "
        "works, run txadmin key revoke %s",
        s->revived->name, key);
}

int backup_check_successor(const struct backup *old, const struct backup *fresh, bool *is_new_log,
                           struct tx_error *e)
{
    struct succession s = {0};
    int rc;

    if (old->point != NULL)
        return err_set(e, TX_EREFUSED, "this is the ledger of the restore point %s. Name another file",
                       old->point);
    if (old->group != fresh->group)
        return err_set(e, TX_EREFUSED,
                       "this backup belongs to another group, %016" PRIx64 ", and the node to %016" PRIx64
                       ". If the node has lost its data, restore the backup. Otherwise name another file",
                       old->group, fresh->group);
    rc = open_ledger(old, &s.old, e);
    if (rc == TX_OK)
        rc = open_ledger(fresh, &s.fresh, e);
    if (rc == TX_OK)
        rc = check_order(&s, old->index, fresh->index, e);
    *is_new_log = rc == TX_OK && ledger_generation(s.old) != ledger_generation(s.fresh);
    ledger_free(s.old);
    ledger_free(s.fresh);
    return rc;
}

struct coverage {
    uint64_t generation, confirmed_index;
    const struct decision *dropped;
};

/* Finds an unfinished decision after the confirmed index. Skips decisions from before a restore, because their
 * indexes belong to another log. */
static bool find_dropped(void *arg, const struct decision *d)
{
    struct coverage *c = arg;

    if (!d->ended && d->verdict != VERDICT_STAGED && d->id.session > c->generation &&
        d->index > c->confirmed_index)
        c->dropped = d;
    return c->dropped == NULL;
}

int backup_check_salvage(const struct backup *old, uint64_t confirmed_index, struct tx_error *e)
{
    struct coverage c = {.confirmed_index = confirmed_index};
    char id[TXID_TEXT_SIZE];
    struct ledger *l;
    int rc = open_ledger(old, &l, e);

    if (rc == TX_OK) {
        c.generation = ledger_generation(l);
        ledger_each_decision(l, find_dropped, &c);
    }
    if (c.dropped != NULL) {
        txid_format(&c.dropped->id, id);
        rc = err_set(e, TX_EREFUSED,
                     "this backup has the decision of %s, which the node cannot confirm. Keep the backup, "
                     "restore it, and repeat later revocations of keys",
                     id);
    }
    ledger_free(l);
    return rc;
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
