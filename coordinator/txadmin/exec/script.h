/* script: reads the file of a script, whichever editor saved it. */
#ifndef ASSENT_TXADMIN_EXEC_SCRIPT_H
#define ASSENT_TXADMIN_EXEC_SCRIPT_H

#include "libtx/shared/util/err.h"

enum { SCRIPT_LIMIT = 8 << 20 }; /* bytes */

/* Reads the file, or standard input for "-". The text is UTF-8, has no byte-order mark, and ends each line with
 * LF. A quoted value keeps its own CRs. The caller frees *text, also after an error. */
int script_read(const char *path, char **text, struct tx_error *e);
/* Returns the name for messages. */
const char *script_name(const char *path);

#endif
