/* admin: answers operators. txadmin sends a JSON question in WIRE_ADMIN and gets a JSON answer in
 * WIRE_ADMIN_REPLY.
 *
 * A question is {"verb": "…", …}. An answer is {"ok": true, …} or {"ok": false, "code": …, "error": "…"}, where
 * code is an enum tx_err. The table in admin.c lists the commands; a comment at each command's code lists its
 * JSON fields, as "name: {question} -> answer".
 *
 * The commands read the state of the leader, the ledger and the log, and pass the operator's changes to the
 * leader. Some commands (show, doctor) also ask agents, so their answers come later.
 *
 * Each command needs a role: an observer may only read, an operator may also change things. A sender without
 * the role gets WIRE_ERROR TX_EDENIED. This module writes the audit lines for denials and changes, so its
 * caller need not.
 *
 * If only the leader can answer a command, the other nodes refuse it with WIRE_ERROR TX_ENOTLEADER and the
 * leader's address. */
#ifndef ASSENT_ADMIN_H
#define ASSENT_ADMIN_H

#include <stdint.h>

#include "coordinator/auth/audit.h"
#include "coordinator/auth/authorize.h"
#include "coordinator/group/group.h"
#include "coordinator/history/history.h"
#include "coordinator/leader/leader.h"
#include "coordinator/raft/replog.h"
#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire.h"

struct admin;

/* All pointers are borrowed until admin_free(). */
struct admin_options {
    struct leader *leader;
    struct replog *replog;
    struct group *group;
    struct history *history;       /* NULL: the node keeps none */
    const char *listen, *data_dir; /* shown by the command status */
    uint64_t started;              /* when the node started, in monotonic milliseconds */
    bool has_silence_timeout;      /* for the command doctor */
    struct audit *audit;
    const char *keys; /* this node's keys file, for the command doctor; NULL: the node runs with `insecure` */
    const struct keyring *file; /* the keys of that file, as loaded at the start */
    struct tls_config *tls;     /* NULL in an insecure node */
    /* Returns when this node last refused a connection because too many were open, or 0 if it never has. The
     * pointer may be NULL. */
    uint64_t (*refused_ms)(void);
    /* Sends an answer without waiting; drops it if the send queue is full. */
    void (*reply)(void *ctx, const struct reply_to *to, const struct wire_message *m);
    void *ctx;
};

/* Returns TX_OK or TX_ENOMEM. The caller frees *out with admin_free(). */
int admin_new(struct admin **out, const struct admin_options *options, struct tx_error *e);
/* Drops the answers that are not sent yet. Close the history and free the leader first, since they may call
 * admin. */
void admin_free(struct admin *a);

/* Answers one question, now or later. `sender` is borrowed only for this call. */
void admin_handle(struct admin *a, uint64_t now, uint64_t wall, const struct sender *sender,
                  const struct reply_to *from, const struct wire_admin *m);

#endif
