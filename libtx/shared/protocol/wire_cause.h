/* wire_cause: constants and a parser for the cause of a failure (struct wire_cause). */
#ifndef ASSENT_PROTOCOL_WIRE_CAUSE_H
#define ASSENT_PROTOCOL_WIRE_CAUSE_H

#include "libtx/shared/protocol/wire.h"

#define WIRE_CAUSE_UNSTATED ((struct wire_cause){.reason = WIRE_REASON_UNSTATED})
#define WIRE_CAUSE_REFUSED ((struct wire_cause){.reason = WIRE_REASON_REFUSED})
#define WIRE_CAUSE_UNAVAILABLE ((struct wire_cause){.reason = WIRE_REASON_UNAVAILABLE})
#define WIRE_CAUSE_CONFLICT ((struct wire_cause){.reason = WIRE_REASON_CONFLICT})

#define SQLSTATE_CHARACTERS "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* Adds a database's code to `cause`, if the text begins like "40001: …" or "1213: …". */
void wire_cause_read_code(struct wire_cause *cause, const char *text);

#endif
