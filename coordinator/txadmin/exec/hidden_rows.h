/* hidden_rows: runs a script's statement so that its rows stay inside a server that could not send them. */
#ifndef ASSENT_TXADMIN_EXEC_HIDDEN_ROWS_H
#define ASSENT_TXADMIN_EXEC_HIDDEN_ROWS_H

#include "coordinator/txadmin/exec/migration.h"
#include "libtx/shared/util/buf.h"

enum { HIDDEN_ROWS_TAG_SIZE = 24 };

/* Appends a statement that runs `s` and drops its rows, and a zero byte. */
void hidden_rows_encode(const struct migration_statement *s, struct buf *out);
/* Returns the statement's first word, which stands in for its command tag. */
const char *hidden_rows_guess_tag(const struct migration_statement *s, char out[HIDDEN_ROWS_TAG_SIZE]);

#endif
