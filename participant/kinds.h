/* kinds: checks the settings of any kind of database, for programs that take them from an operator. */
#ifndef ASSENT_PARTICIPANT_KINDS_H
#define ASSENT_PARTICIPANT_KINDS_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

struct pairs;

/* Reads and checks the settings as the agent will, except for its files. An unknown kind gets no pairs. Release
 * `out` also after an error. TX_EINVAL, TX_ENOMEM. */
int kind_parse_settings(const char *kind, const char *text, struct pairs *out, struct tx_error *e);
/* Checks the settings in the same way, and sets *out to one line of keyword=value pairs. For an unknown kind it
 * copies the text. The caller frees it. TX_EINVAL, TX_ENOMEM: *out is NULL. */
int kind_normalize_settings(const char *kind, const char *text, char **out, struct tx_error *e);
/* Returns whether the two settings name the same server and user, but different databases. */
bool kind_shares_user(const char *kind, const char *text, const char *other_text);

#endif
