/* wire_version: how programs of different releases communicate.
 *
 * A message contains the version in which it is written. A sender writes its request in the newest version that
 * it speaks, and the server answers in the same one. If the request is too new for the server, the server does
 * nothing except answer with WIRE_ERROR in its own newest version. The sender then writes the request again in
 * that version, and ignores further refusals of what it sent before. So both use the newest version that both
 * speak, at the cost of one message per connection. A message's first four bytes and that error are the same in
 * every version, so that even programs without a common version can report this.
 *
 * To change a message in a release: raise WIRE_VERSION, give the new version a name, and let the message's
 * function in wire.c check for it. Version 7 is that of release 0.1.0, 8 that of 0.2.0, 9 that of
 * 0.3.0, 10 that of 0.4.0, 11 that of 0.5.0 and 0.6.0, 12 that of 0.7.0 to 0.10.0, and 13 that since 0.11.0.
 * All stay supported.
 */
#ifndef ASSENT_PROTOCOL_WIRE_VERSION_H
#define ASSENT_PROTOCOL_WIRE_VERSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

enum { WIRE_OLDEST = 7, WIRE_VERSION = 13 };

/* The first version with each feature. */
enum {
    WIRE_DETECTION_VERSION = 8,      /* clients report open transactions, and leaders name deadlocks' victims */
    WIRE_EARLY_VOTE_VERSION = 8,     /* the reply to a last statement can carry the branch's vote */
    WIRE_LABEL_VERSION = 8,          /* transactions have names */
    WIRE_REPORT_AT_ONCE_VERSION = 8, /* leaders can ask for a prompt report of finished branches */

    WIRE_APPLICATION_VERSION = 9,  /* an application's name may be any visible text */
    WIRE_AVAILABILITY_VERSION = 9, /* clients choose among agents, which have weights and may decline */
    WIRE_DELEGATION_VERSION = 9,   /* clients can delegate work on a direct branch to an agent */
    WIRE_DETAILS_VERSION = 9,      /* open transactions have stamps and details */
    WIRE_GROUP_VERSION = 9,        /* senders name the group that they have worked with */
    WIRE_INTACT_VERSION = 9,       /* the reply to a rollback can carry EVIDENCE_INTACT */
    WIRE_LINEAGE_VERSION = 9,      /* agents say whether they check a server's lineage */
    WIRE_ORDER_VERSION = 9,        /* leaders commit a Redis branch last */
    WIRE_TYPES_VERSION = 9,        /* values have types */
    WIRE_UNPREPARED_VERSION = 9,   /* agents list open branches, and leaders name the abandoned ones */

    WIRE_CALLS_VERSION = 10,    /* leaders roll back an unlisted branch */
    WIRE_CAUSE_VERSION = 10,    /* failures have codes beside their text */
    WIRE_RANK_VERSION = 10,     /* branches have ranks, and clients can wait for the writers alone */
    WIRE_STANDING_VERSION = 10, /* leaders check each agent's server */

    WIRE_VOTING_VERSION = 11, /* leaders know a service's prepared branches */
    WIRE_WATCH_VERSION = 11,  /* agents report whether a statement has written */

    WIRE_FINISHED_VERSION = 12, /* clients report each branch that they have committed */
    WIRE_SCRIPT_VERSION = 12,   /* agents run batches of statements, and return transcripts */
    WIRE_UNPROVEN_VERSION = 12, /* agents say if a hazard lacks only a proof */

    WIRE_BROKER_VERSION = 13, /* leaders never presume the abort of a broker's forgotten branch */
};

struct wire_scratch;

struct wire_versions {
    uint8_t oldest, newest;
};

/* Returns the versions that this program speaks. In a build with crash points, ASSENT_WIRE=10-11 makes it claim
 * other versions without changing the messages. */
struct wire_versions wire_supported_versions(void);
/* Returns TX_EPROTO if this program does not support the version. The error says which side to upgrade. */
int wire_check_version(uint8_t version, struct tx_error *e);

/* Server's end: returns the version in which to answer the request. */
uint8_t wire_answer_version(const void *request, size_t len);
/* Returns whether the request is too new for this program. Such a request is not worth an error in the log,
 * because its sender will resend it in an older version. */
bool wire_is_newer(const void *request, size_t len);

/* Sender's end: `asked` is the version of the request (0: the newest). If the answer says that the request was
 * too new, returns the version that the server wants; otherwise 0. */
uint8_t wire_wants_older(uint8_t asked, const void *answer, size_t len);
/* Returns the protocol version of a message, or 0 if it has no valid header. */
uint8_t wire_version_of(const void *message, size_t len);
/* Re-encodes a newer request in `version`. Does nothing if `version` is 0. TX_EPROTO: the program at `address`
 * is too old for this program or this request; TX_ENOMEM. After an error the request is unchanged. */
int wire_rewrite(struct buf *request, uint8_t version, const char *address, struct wire_scratch *scratch,
                 struct tx_error *e);

#endif
