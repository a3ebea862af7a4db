/* position: the question that has an agent compare its server with a resource's position, and the answer.
 *
 * The ledger's position is the text from rm_ops.lineage(). The leader appends " db=HASH", and for PostgreSQL
 * " oid=NUMBER schema=NUMBER", because all databases of one server would pass the driver's check. Agents never
 * see that part. It ends with " witness=COUNT" if the database keeps a count (witness.h). An unknown
 * database then has a HASH of zeros. */
#ifndef ASSENT_LEADER_RECOVERY_POSITION_H
#define ASSENT_LEADER_RECOVERY_POSITION_H

#include <cjson/cJSON.h>

#include "coordinator/leader/core/state.h"

/* The fields mean the same as in struct lineage_answer. */
struct position_answer {
    char position[TEXT_LIMIT + 1];
    const char *lacks; /* borrowed from the JSON; NULL: the server has the position's commit */
    bool is_unproven;  /* `lacks` shows only that this is another database, which may have all the data */
    bool is_successor, lacks_reference;
    uint32_t timeline; /* of a PostgreSQL server */
};

/* Returns the QUESTION_LINEAGE about the resource. It borrows `resource`, and its position is in `text`. */
struct agent_question position_make_question(const struct leader *ld, const char *resource,
                                             char text[TEXT_LIMIT + 1]);
/* Returns false if `json` is NULL, or the agent could not check its server. */
bool position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                          struct position_answer *out);

/* Returns the witness count in the resource's logged position; 0: it has none. */
uint64_t position_get_count(const struct leader *ld, const char *resource);
/* Appends the logged count to an answer's position. Appends `next_count` instead if that is not 0, and the
 * position has changed, or its count is missing or below `least_count`. */
void position_append_count(const struct leader *ld, const char *resource, uint64_t next_count,
                           uint64_t least_count, char position[TEXT_LIMIT + 1]);

#endif
