/* trial: finds out whether other programs would accept credentials, by handshakes of a program with itself. The
 * caller has entered the library. */
#ifndef ASSENT_NET_TLS_TRIAL_H
#define ASSENT_NET_TLS_TRIAL_H

#include "libtx/shared/net/tls/credentials.h"

enum { TRIAL_HOST_LIMIT = 2 };

struct trial_plan {
    char hosts[TRIAL_HOST_LIMIT][256]; /* by which others call this program */
    size_t n_hosts;
    /* This program's tls_ca has never vouched for its own certificate. That is no fault if servers and callers
     * have different authorities, so the trial trusts the certificate's own. */
    bool allows_foreign;
};

struct trial_result {
    unsigned n_passed;     /* handshakes: one without a host, and then one for each host */
    struct tx_error error; /* of the first that failed: TX_EREFUSED; or TX_OK */
    time_t from, until;    /* the time in which another trial would be a waste */
};

/* Returns TX_ENOMEM, and leaves *out as it is, if the trial could not run. */
int trial_run(struct trial_result *out, struct tls_config *config, struct tls_credentials *credentials,
              const struct trial_plan *plan);

#endif
