/* old_image: the file with which an operator says that the data directory is an old image.
 *
 * It counts if it exists at the node's start, and only if this node becomes the first leader that it knows, or
 * if that leader has the file too. The node then restores the group in place. It removes the file in any case,
 * so the file acts once. */
#ifndef ASSENT_GROUP_OLD_IMAGE_H
#define ASSENT_GROUP_OLD_IMAGE_H

#include <limits.h>

#include "coordinator/leader/leader.h"

struct old_image {
    char path[PATH_MAX]; /* "": there is no file */
    uint64_t led_ms;     /* when this node learned that another one leads; 0: it has not */
    bool is_shared;      /* a leader also knows that the group is old, so the file stays until the restore */
};

void old_image_open(struct old_image *o, const char *data_dir);
/* Call it with each change of the role, before leader_set_role(). */
void old_image_note_role(struct old_image *o, struct leader *ld, uint64_t now, bool leading,
                         uint64_t leader_id);
/* Removes the file, if there is one. TX_EIO. */
int old_image_remove(struct old_image *o, struct tx_error *e);
/* Call it in each turn of the loop. If another node leads, it waits a moment for that one to restore the group,
 * and for good once that one has reported a pending restore. Then it removes the file. TX_EREFUSED: the group
 * goes on without a restore, and this node must stop; TX_EIO.
 */
int old_image_follow(struct old_image *o, const struct leader *ld, uint64_t now, bool is_restore_pending,
                     struct tx_error *e);

#endif
