/* keywords: the settings that MariaDB and Redis resources have in common, as rows for a table of struct
 * conf_key. `s` points to a driver's settings, which has the fields that the rows name. The defaults, and the
 * rules for combining the settings, differ between the drivers. */
#ifndef ASSENT_PARTICIPANT_SETTINGS_KEYWORDS_H
#define ASSENT_PARTICIPANT_SETTINGS_KEYWORDS_H

#include "libtx/shared/util/conf.h"

enum { RECEIPTS_MIN_MS = 3600000 };

/* clang-format off */
#define ADDRESS_KEYWORDS(s)                                                              \
    {.name = "host", .type = CONF_STRING, .target = &(s)->host},                         \
    {.name = "port", .type = CONF_UINT, .target = &(s)->port, .min = 1, .max = 65535},   \
    {.name = "unix_socket", .type = CONF_STRING, .target = &(s)->unix_socket}

#define TLS_KEYWORDS(s)                                                   \
    {.name = "ssl", .type = CONF_BOOL, .target = &(s)->tls},              \
    {.name = "ssl-ca", .type = CONF_STRING, .target = &(s)->ssl_ca},      \
    {.name = "ssl-cert", .type = CONF_STRING, .target = &(s)->ssl_cert},  \
    {.name = "ssl-key", .type = CONF_STRING, .target = &(s)->ssl_key},    \
    {.name = "ssl-verify", .type = CONF_BOOL, .target = &(s)->ssl_verify}

#define RECEIPTS_KEYWORD(s) \
    {.name = "receipts", .type = CONF_DURATION, .target = &(s)->receipts_ms, .min = RECEIPTS_MIN_MS}
/* clang-format on */

#endif
