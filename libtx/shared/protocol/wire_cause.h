/* wire_cause: the values of struct wire_cause that have no code of a database. */
#ifndef ASSENT_PROTOCOL_WIRE_CAUSE_H
#define ASSENT_PROTOCOL_WIRE_CAUSE_H

#include "libtx/shared/protocol/wire.h"

#define WIRE_CAUSE_UNSTATED ((struct wire_cause){.reason = WIRE_REASON_UNSTATED})
#define WIRE_CAUSE_REFUSED ((struct wire_cause){.reason = WIRE_REASON_REFUSED})
#define WIRE_CAUSE_UNAVAILABLE ((struct wire_cause){.reason = WIRE_REASON_UNAVAILABLE})
#define WIRE_CAUSE_CONFLICT ((struct wire_cause){.reason = WIRE_REASON_CONFLICT})

#endif
