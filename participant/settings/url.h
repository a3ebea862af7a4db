/* url: a URL in a resource's settings, SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE][?KEYWORD=VALUE&...].
 */
#ifndef ASSENT_PARTICIPANT_SETTINGS_URL_H
#define ASSENT_PARTICIPANT_SETTINGS_URL_H

#include "participant/settings/pairs.h"

/* Returns the length of the URL at the beginning of the text; 0: there is none. */
size_t url_length(enum pairs_syntax syntax, const char *text);
/* Adds the URL's parts to `p`, and overwrites `url`. TX_EINVAL, TX_ENOMEM. */
int url_add_pairs(struct pairs *p, char *url, struct tx_error *e);
/* Splits HOST:PORT or [IPV6]:PORT in place. Without a port, *port is "". Returns false for any other text. */
bool url_split_host(char **host, const char **port);

#endif
