/* trial: runs the handshakes, and decides how long their result holds. */
#include "libtx/shared/net/tls/trial.h"

#include <sys/param.h>

#include "libtx/shared/net/tls/certificate.h"
#include "libtx/shared/net/tls/session_internal.h"
#include "libtx/shared/util/clock.h"

/* A result holds until a date of the certificates comes. These limits cover what those dates do not show, such
 * as a second path to an authority, or a lack of memory that OpenSSL has reported as something else. */
enum { PASSED_HOLDS_S = 3600, FAILED_HOLDS_S = 60 };

static void set_end(struct trial_result *r, const struct tls_credentials *credentials)
{
    r->until = r->from + (r->error.code == TX_OK ? PASSED_HOLDS_S : FAILED_HOLDS_S);
    if (credentials->valid_from > r->from)
        r->until = MIN(r->until, credentials->valid_from);
    if (credentials->valid_until > r->from)
        r->until = MIN(r->until, credentials->valid_until);
}

static int try_hosts(struct trial_result *r, struct tls_config *config, struct tls_credentials *credentials,
                     X509_STORE *authorities, const struct trial_plan *plan)
{
    for (size_t i = 0; i <= plan->n_hosts; i++) {
        struct tx_error e;
        const int rc = tls_try_handshake(config, credentials, authorities, i > 0 ? plan->hosts[i - 1] : "", &e);

        if (rc == TX_ENOMEM)
            return rc;
        if (rc == TX_OK)
            r->n_passed++;
        else if (r->error.code == TX_OK)
            err_set(&r->error, rc, "others would refuse this program: %s", e.msg);
    }
    return TX_OK;
}

static int try_as_foreign(struct trial_result *r, struct tls_config *config,
                          struct tls_credentials *credentials, const struct trial_plan *plan)
{
    X509_STORE *own = X509_STORE_new();
    int rc = TX_ENOMEM;

    if (own != NULL && certificate_trust(own, credentials->foreign_root))
        rc = try_hosts(r, config, credentials, own, plan);
    X509_STORE_free(own);
    return rc;
}

int trial_run(struct trial_result *out, struct tls_config *config, struct tls_credentials *credentials,
              const struct trial_plan *plan)
{
    struct trial_result r = {.from = (time_t)(clock_wall_ms() / 1000)};
    int rc;

    if (credentials->foreign_root != NULL && plan->allows_foreign)
        rc = try_as_foreign(&r, config, credentials, plan);
    else
        rc = try_hosts(&r, config, credentials, credentials->authorities, plan);
    if (rc != TX_OK)
        return rc;
    set_end(&r, credentials);
    *out = r;
    return TX_OK;
}
