/* denials: the audit lines of an agent: who was refused what. A few lines a second; what is more is counted, so
 * that nobody can fill the disk with them. Used by statements.
 */
#ifndef ASSENT_DENIALS_H
#define ASSENT_DENIALS_H

#include <stdint.h>

#include "libtx/shared/secure/keys.h"
#include "libtx/shared/log/log.h"

struct denial {
    const char *name;     /* of whoever asked; NULL: nobody knows him */
    const uint8_t *key;   /* NULL: clear text */
    const char *act;      /* "handshake", "exec", "finish" */
    const char *resource; /* NULL: of no matter */
    const char *why;
};

void denials_tell(struct log_share *lines, uint64_t now_ms, const struct denial *what);

#endif
