/* url: a URL in a resource's settings, SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE][?KEYWORD=VALUE&...].
 * It may also be in the form of JDBC, SQLAlchemy, Django, Celery or Go's MySQL driver. */
#ifndef ASSENT_PARTICIPANT_SETTINGS_URL_H
#define ASSENT_PARTICIPANT_SETTINGS_URL_H

#include "participant/settings/pairs.h"

/* Returns the length of the URL at the beginning of the text; 0: there is none. */
size_t url_length(enum pairs_syntax syntax, const char *text);
/* Returns the kind of database that the URL names. NULL: none, and `e` has TX_EINVAL. */
const char *url_kind(const char *url, struct tx_error *e);
/* Adds the URL's parts to `p`, and overwrites `url`. TX_EINVAL, TX_ENOMEM. */
int url_add_pairs(struct pairs *p, char *url, struct tx_error *e);
/* Call this after the last pair. As in other drivers, a URL without a host means localhost, and a socket takes
 * the place of localhost. TX_EINVAL, TX_ENOMEM. */
int url_complete_address(struct pairs *p, struct tx_error *e);
/* Splits HOST:PORT or [IPV6]:PORT in place. Without a port, *port is "". Returns false for any other text. */
bool url_split_host(char **host, const char **port);

#endif
