/* txid: the names of transactions and branches.
 *
 * A transaction is written as <group>-<session>-<sequence>-<nonce>, with group and nonce as 16 hex digits. A
 * branch is prepared in its resource under its gid: assent-<transaction>-<branch>. The random nonce makes the
 * name impossible to guess. The random group number distinguishes two groups that use the same server.
 */
#ifndef ASSENT_PROTOCOL_TXID_H
#define ASSENT_PROTOCOL_TXID_H

#include <stdbool.h>
#include <stdint.h>

#include "libtx/libtx.h"
#include "libtx/shared/protocol/protocol.h"

struct txid {
    uint64_t group;    /* random id of the coordinator group; never 0 */
    uint64_t session;  /* assigned by the ledger, from 1 */
    uint64_t sequence; /* counts the session's transactions, from 1 */
    uint64_t nonce;    /* random, chosen once per session */
};

enum { TXID_TEXT_SIZE = 80, GID_SIZE = 100 };
#define GID_PREFIX "assent-"
/* The length of "assent-<group>-", with which all gids of a group begin. */
enum { GID_GROUP_PREFIX_LEN = sizeof GID_PREFIX - 1 + 16 + 1 };

/* A reserved sequence number, with which an agent tests whether its resource can prepare. A prepared branch
 * with this number is always rolled back, regardless of its session. */
#define TXID_TRIAL UINT64_MAX

/* This bit of the session marks a private id: a random one that a client without a session has made up. No
 * group knows it, so ◆ it is never sent to a daemon, and no branch is prepared under it. Deadlock detection
 * reports only its sequence number, under the present session. */
#define TXID_PRIVATE (UINT64_C(1) << 63)

static inline bool txid_is_private(const struct txid *id)
{
    return (id->session & TXID_PRIVATE) != 0;
}

/* The format functions write a NUL-terminated string. */
void txid_format(const struct txid *id, char out[TXID_TEXT_SIZE]);
void gid_format(const struct txid *id, unsigned branch, char out[GID_SIZE]);
void gid_format_prefix(uint64_t group, char out[GID_GROUP_PREFIX_LEN + 1]);

/* The parsers accept only the exact output of the format functions. Any database user who may prepare can
 * choose a gid, so they also reject numbers that are invalid in a message, such as branch 0. */
bool txid_parse(const char *text, struct txid *id);
bool gid_parse(const char *gid, struct txid *id, unsigned *branch);

bool txid_equal(const struct txid *a, const struct txid *b);
/* Returns whether the text of an id begins or ends with `part`. */
bool txid_has_part(const char *text, const char *part);

/* The text that one request to a service carries about its transaction (libtx.h, txn_export()):
 *
 *   assent1:<transaction>:<branch>:<number>:<timeout, ms>:<resource>
 */

struct context {
    struct txid id;
    uint16_t branch;
    uint32_t number; /* counts the requests of the branch, from 1 */
    uint32_t timeout_ms;
    char resource[NAME_LIMIT + 1];
};

void context_format(const struct context *c, char out[TXN_CONTEXT_SIZE]);
/* Returns false if the text is not exactly what context_format() writes. */
bool context_parse(const char *text, struct context *out);

#endif
