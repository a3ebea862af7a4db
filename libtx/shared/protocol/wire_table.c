/* wire_table: evaluates a request's row for one message. */
#include "libtx/shared/protocol/wire_table.h"

/* These name every column, so that the preprocessor rejects a row with too few. */
#define COORDINATOR_ROW(type, name, codec, limit, answer, frees, extra_ms, roles, act, session, knows_group) \
    case type:                                                                                               \
        return (struct wire_request){answer, frees, extra_ms, roles, act, session, knows_group};
#define AGENT_ROW(type, name, codec, limit, answer, frees, extra_ms) \
    case type:                                                       \
        return (struct wire_request){answer, frees, extra_ms};
#define ANSWER_ROW(type, name, codec, limit) case type:

/* The switch has no default, so that the compiler reports a type without a row. */
struct wire_request wire_describe_request(const struct wire_message *m)
{
    switch (m->type) {
        WIRE_COORDINATOR_REQUESTS(COORDINATOR_ROW)
        WIRE_AGENT_REQUESTS(AGENT_ROW)
        WIRE_ANSWERS(ANSWER_ROW)
        break;
    }
    return (struct wire_request){0};
}

bool wire_is_for_coordinator(enum wire_type type)
{
    switch (type) {
        WIRE_COORDINATOR_REQUESTS(WIRE_CASE)
        return true;
        WIRE_AGENT_REQUESTS(WIRE_CASE)
        WIRE_ANSWERS(WIRE_CASE)
        break;
    }
    return false;
}
