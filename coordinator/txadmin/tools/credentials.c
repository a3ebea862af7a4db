/* credentials: txadmin's own key, and the coordinators' keys that it trusts. See txadmin.h. */
#include <stdio.h>

#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/shared/line/channel.h"
#include "libtx/shared/secure/security.h"

static struct security credentials;
static struct channel_security channel_credentials;
static bool is_open;

static bool is_coordinator(void *ctx, const uint8_t key[KEY_SIZE])
{
    const struct key_entry *k = keyring_find(&credentials.ring, key);

    (void)ctx;
    return k != NULL && (k->roles & ROLE_COORDINATOR) != 0;
}

/* Reads the files only once, since one run may ask many questions. */
static int credentials_load(const struct arguments *a, struct tx_error *e)
{
    struct security_options options = {
        .identity = a->identity, .keys = a->keys, .insecure = a->insecure, .purpose = "txadmin"};
    int rc;

    if (is_open)
        return TX_OK;
    rc = security_environment(&options, e);
    if (rc == TX_OK)
        rc = security_open(&credentials, &options, e);
    if (rc != TX_OK)
        return rc;
    channel_credentials = (struct channel_security){.self = &credentials.self, .accept = is_coordinator};
    is_open = true;
    return TX_OK;
}

enum exit_status credentials_open(const struct arguments *a, const struct channel_security **out)
{
    struct tx_error e;
    int rc = credentials_load(a, &e);

    if (rc == TX_OK)
        rc = security_check_address(&credentials, "coordinators", a->coordinators, &e);
    if (rc != TX_OK) {
        complain("%s", e.msg);
        return EXIT_USAGE;
    }
    *out = credentials.insecure ? NULL : &channel_credentials;
    return EXIT_DONE;
}

void credentials_close(void)
{
    if (is_open)
        security_release(&credentials);
    is_open = false;
}
