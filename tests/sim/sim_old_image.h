/* sim_old_image: the databases' witness counts, and a whole group that starts from saved directories. */
#ifndef ASSENT_SIM_OLD_IMAGE_H
#define ASSENT_SIM_OLD_IMAGE_H

#include "tests/sim/sim_server.h"

struct leader;
struct replog;

/* Stands for the leader's note on the sessions that it trusts. Call it when the node applies an entry. */
void sim_old_image_hear_leader(struct leader *ld);
/* Call it where txcoordd calls leader_set_log(). */
void sim_old_image_note_role(struct leader *ld, const struct replog *log, bool is_leading);
/* leader_ops.old_image. Fails the run unless the group has started from an image. */
void sim_old_image_check_alarm(void *ctx, const char *resource);
/* rm_ops.witness */
void sim_old_image_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg);
/* In some seeds, plays an image step by step. The world must be at rest, and the run ends afterwards. */
void sim_old_image_play(struct proc *app);

#endif
