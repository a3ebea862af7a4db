/* old_image: finds, obeys or refuses, and removes the file "old-image". */
#include "coordinator/group/old_image.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/durable.h"

enum { FOLLOW_MS = 3000 /* how long a leader with the same file may take to log the restore */ };

void old_image_open(struct old_image *o, const char *data_dir)
{
    *o = (struct old_image){0};
    if ((size_t)snprintf(o->path, sizeof o->path, "%s/old-image", data_dir) >= sizeof o->path ||
        access(o->path, F_OK) < 0)
        *o->path = '\0';
}

void old_image_note_role(struct old_image *o, struct leader *ld, uint64_t now, bool leading, uint64_t leader_id)
{
    if (*o->path == '\0' || (o->led_ms != 0 && !o->is_shared))
        return;
    if (leading)
        leader_declare_old_image(ld);
    else if (leader_id != 0)
        o->led_ms = now;
}

int old_image_remove(struct old_image *o, struct tx_error *e)
{
    if (*o->path != '\0' && ((unlink(o->path) < 0 && errno != ENOENT) || durable_sync_name(o->path) < 0))
        return err_set(e, TX_EIO, "cannot remove %s: %s. Remove it, and start the node again", o->path,
                       strerror(errno));
    *o->path = '\0';
    return TX_OK;
}

int old_image_follow(struct old_image *o, const struct leader *ld, uint64_t now, bool is_restore_pending,
                     struct tx_error *e)
{
    if (*o->path == '\0' || o->led_ms == 0)
        return TX_OK;
    if (ledger_is_old_image(leader_ledger(ld)))
        return old_image_remove(o, e);
    o->is_shared = o->is_shared || is_restore_pending;
    if (o->is_shared || now - o->led_ms < FOLLOW_MS)
        return TX_OK;
    if (old_image_remove(o, e) != TX_OK)
        return TX_EIO;
    return err_set(
        e, TX_EREFUSED,
        "the file old-image is refused and removed, because the group has a leader. If only this node "
        "is old, replace it. If all are, stop them all, and create the file on each");
}
