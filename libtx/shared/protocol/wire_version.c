/* wire_version: reads a message's version, and rewrites a request for an older receiver. */
#include "libtx/shared/protocol/wire_version.h"

#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/protocol/wire.h"

static struct wire_versions supported_versions = {WIRE_OLDEST, WIRE_VERSION};

#ifdef ASSENT_CRASH_POINTS
__attribute__((constructor)) static void override_versions(void)
{
    const char *value = getenv("ASSENT_WIRE");
    unsigned oldest, newest;

    if (value != NULL && sscanf(value, "%u-%u", &oldest, &newest) == 2)
        supported_versions = (struct wire_versions){(uint8_t)oldest, (uint8_t)newest};
}
#endif

struct wire_versions wire_supported_versions(void)
{
    return supported_versions;
}

int wire_check_version(uint8_t version, struct tx_error *e)
{
    if (version >= supported_versions.oldest && version <= supported_versions.newest)
        return TX_OK;
    return err_set(
        e, TX_EPROTO,
        "a message of protocol version %d, and the program that got it speaks versions %d to %d: upgrade "
        "the program that %s it first",
        version, supported_versions.oldest, supported_versions.newest,
        version < supported_versions.oldest ? "sent" : "got");
}

uint8_t wire_version_of(const void *message, size_t len)
{
    const uint8_t *p = message;

    return len < 4 || p[0] != 'A' ? 0 : p[1];
}

uint8_t wire_answer_version(const void *request, size_t len)
{
    uint8_t version = wire_version_of(request, len);

    return version == 0 || version > supported_versions.newest ? supported_versions.newest : version;
}

bool wire_is_newer(const void *request, size_t len)
{
    return wire_version_of(request, len) > supported_versions.newest;
}

uint8_t wire_wants_older(uint8_t asked, const void *answer, size_t len)
{
    uint8_t version = wire_version_of(answer, len);

    if (version == 0 || version >= (asked != 0 ? asked : supported_versions.newest))
        return 0;
    return ((const uint8_t *)answer)[2] == WIRE_ERROR ? version : 0;
}

int wire_rewrite(struct buf *request, uint8_t version, const char *address, struct wire_scratch *scratch,
                 struct tx_error *e)
{
    struct wire_message m;
    struct buf older;
    int rc;

    if (version == 0 || version >= wire_version_of(request->data, request->len))
        return TX_OK;
    if (version < supported_versions.oldest)
        return err_set(
            e, TX_EPROTO,
            "%s speaks version %d of the protocol, and this program %d to %d: upgrade the program there "
            "first",
            address, version, supported_versions.oldest, supported_versions.newest);
    rc = wire_decode(&m, request->data, request->len, scratch, e);
    if (rc != TX_OK)
        return rc;
    buf_init(&older);
    rc = wire_encode_in(version, &m, &older);
    if (rc != TX_OK) {
        buf_release(&older);
        return err_set(e, rc, "%s", tx_strerror(rc));
    }
    buf_release(request);
    *request = older;
    return TX_OK;
}
