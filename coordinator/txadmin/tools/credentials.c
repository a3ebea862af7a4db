/* credentials: txadmin's own key, and the coordinators' keys that it trusts. See txadmin.h. */
#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/shared/secure/security.h"

static struct security credentials;
static bool is_open;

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
    is_open = rc == TX_OK;
    return rc;
}

int credentials_open(const struct arguments *a, const struct security **out, struct tx_error *e)
{
    int rc = credentials_load(a, e);

    *out = &credentials;
    return rc == TX_OK ? security_check_address(&credentials, "coordinators", a->coordinators, e) : rc;
}

void credentials_close(void)
{
    if (is_open)
        security_release(&credentials);
    is_open = false;
}
