/* conf_line: splits a line of a settings file, "key = value  # comment".
 *
 * A # begins a comment at the start of the line and after a blank, but not inside quotes. A value may be in
 * single or double quotes, which do not belong to it. Everything inside them is literal.
 *
 * A line is ambiguous if its # could continue the value: "password= #ab", "password=ab #cd", "user=a\ #b" and
 * "/srv/disk #1".
 */
#ifndef ASSENT_UTIL_CONF_LINE_H
#define ASSENT_UTIL_CONF_LINE_H

#include "libtx/shared/util/err.h"

/* Changes `line`, and sets *key and *value to point into it; *key is NULL if the line is empty or a comment.
 * TX_EINVAL: the line is not "key = value", or is ambiguous; the message says how to write it. */
int conf_line_split(char *line, char **key, char **value, struct tx_error *e);

#endif
