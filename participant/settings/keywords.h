/* keywords: the settings that MariaDB and Redis resources have in common, as rows for a table of struct
 * conf_key. `s` points to a driver's settings, which has the fields that the rows name. The defaults, and the
 * rules for combining the settings, differ between the drivers. */
#ifndef ASSENT_PARTICIPANT_SETTINGS_KEYWORDS_H
#define ASSENT_PARTICIPANT_SETTINGS_KEYWORDS_H

#include <string.h>

#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/err.h"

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

#define NEVER_PROMOTED_KEYWORD(s) \
    {.name = "never_promoted", .type = CONF_STRING, .target = &(s)->never_promoted}
/* clang-format on */

/* Accepts only NULL and "all", because the agent cannot tell these servers' replicas apart. */
static inline int keywords_check_never_promoted(const char *value, struct tx_error *e)
{
    if (value != NULL && strcasecmp(value, "all") != 0)
        return err_set(e, TX_EINVAL, "this kind cannot name single replicas; write never_promoted=all");
    return TX_OK;
}

#endif
