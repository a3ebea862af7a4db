/* denials: writes the agent's audit lines about clients that were refused something. Only a few lines a second
 * are written and the others counted, so that nobody can fill the disk with them. */
#ifndef ASSENT_DENIALS_H
#define ASSENT_DENIALS_H

#include <stdint.h>

#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/log.h"

struct denial {
    const char *name;     /* the client's name; NULL: unknown */
    const uint8_t *key;   /* NULL: the message came in clear text */
    const char *act;      /* "handshake", "exec", "finish" */
    const char *resource; /* NULL if the refusal concerns no resource */
    const char *why;
};

void denial_log(struct log_limiter *lines, uint64_t now_ms, const struct denial *what);

#endif
