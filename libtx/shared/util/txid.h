/* txid: the names of transactions and branches.
 *
 * A transaction is written as <group>-<session>-<sequence>-<nonce>, with group and nonce as 16 hex digits. A
 * branch is prepared in its resource under its gid: assent-<transaction>-<branch>. The random nonce makes the
 * name impossible to guess. The random group number distinguishes two groups that use the same server.
 */
#ifndef ASSENT_TXID_H
#define ASSENT_TXID_H

#include <stdbool.h>
#include <stdint.h>

struct txid {
    uint64_t group;    /* the coordinator group's; random, never 0 */
    uint64_t session;  /* the ledger's number for it, from 1 */
    uint64_t sequence; /* within the session, from 1 */
    uint64_t nonce;    /* the session's; random */
};

enum { TXID_TEXT_SIZE = 80, GID_SIZE = 100 };
#define GID_PREFIX "assent-"

/* A number that no transaction has. The agent uses it to test whether its resource can prepare. Whoever finds
 * such a branch prepared rolls it back, whatever its session. */
#define TXID_TRIAL UINT64_MAX

/* Both write a terminating NUL. */
void txid_format(const struct txid *id, char out[TXID_TEXT_SIZE]);
void gid_format(const struct txid *id, unsigned branch, char out[GID_SIZE]);

/* Return false if the text is not exactly what the functions above write. Branch numbers begin with 1. Every
 * user who may prepare can choose a gid, so a number that no message allows must be rejected here. */
bool txid_parse(const char *text, struct txid *id);
bool gid_parse(const char *gid, struct txid *id, unsigned *branch);

bool txid_equal(const struct txid *a, const struct txid *b);

#endif
