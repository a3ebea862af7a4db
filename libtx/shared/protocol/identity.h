/* identity: a program's own pair of Ed25519 keys. */
#ifndef ASSENT_PROTOCOL_IDENTITY_H
#define ASSENT_PROTOCOL_IDENTITY_H

#include <stdint.h>

#include "libtx/shared/protocol/protocol.h"

struct identity {
    uint8_t public_key[KEY_SIZE];
    uint8_t secret_key[64]; /* libsodium's format: seed and public key */
};

#endif
