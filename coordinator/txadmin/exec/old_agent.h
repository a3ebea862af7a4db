/* old_agent: a script's statements for an agent before 0.7.0, which takes no batches and cannot drop rows.
 * The same form keeps rows inside a server that could not send them. */
#ifndef ASSENT_TXADMIN_EXEC_OLD_AGENT_H
#define ASSENT_TXADMIN_EXEC_OLD_AGENT_H

#include "coordinator/txadmin/exec/migration.h"
#include "libtx/libtx.h"
#include "libtx/shared/util/buf.h"

enum { OLD_AGENT_TAG_SIZE = 48 };

/* Appends one statement that runs the batch, and a zero byte. */
void old_agent_encode(const struct migration_statement *batch, size_t n, struct buf *out);
/* Returns what is known of the command tag of statement `i`, given the answer to the batch. */
const char *old_agent_tag(const struct migration_statement *batch, size_t n, size_t i, const txn_rows *rows,
                          char out[OLD_AGENT_TAG_SIZE]);

#endif
