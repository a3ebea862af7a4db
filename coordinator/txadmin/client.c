/* client: opens txadmin's session with a client's key, under a name that shows its host and process. */
#include "coordinator/txadmin/client.h"

#include <stdio.h>
#include <unistd.h>

#include "coordinator/txadmin/credentials.h"
#include "libtx/shared/protocol/protocol.h"

int client_open_as_application(const struct arguments *a, struct tx_client_options options, tx_client **out,
                               struct tx_error *e)
{
    char name[NAME_LIMIT + 1], host[40] = "";
    struct security_options found;

    if (credentials_find(a, "app.key", &found, e) != TX_OK)
        return e->code;
    (void)gethostname(host, sizeof host - 1);
    snprintf(name, sizeof name, "txadmin.%s.%d", host, (int)getpid());
    options.application_name = wire_name_valid(name) ? name : NULL;
    options.coordinators = a->coordinators;
    options.identity = found.identity;
    options.keys = a->keys;
    options.insecure = a->insecure;
    options.tls = found.tls.mode;
    options.tls_ca = found.tls.ca;
    options.tls_cert = found.tls.cert;
    options.tls_key = found.tls.key;
    return tx_client_open(out, &options, e);
}

enum exit_status client_exit_status(int code)
{
    if (code == TX_ETIMEOUT || code == TX_EUNREACHABLE)
        return EXIT_SILENCE;
    return code == TX_EDENIED ? EXIT_DENIED : code == TX_EINVAL ? EXIT_USAGE : EXIT_REFUSED;
}
