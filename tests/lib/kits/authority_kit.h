/* authority_kit: certificates that a test renews while its daemons run. They come from the authority "ca". */
#ifndef ASSENT_TESTS_AUTHORITY_KIT_H
#define ASSENT_TESTS_AUTHORITY_KIT_H

#include <stdlib.h>
#include <time.h>

#include "tests/lib/kits/kit.h"
#include "tests/lib/world/monitored.h"

#define EXPIRY_METRIC "assent_tls_certificate_expiry_time_seconds"
#define LOOPBACK_NAME "IP:127.0.0.1"
#define CERTIFICATE_FLAGS(c) "--tls_ca", (c)->ca, "--tls_cert", (c)->cert, "--tls_key", (c)->key

enum { DAY_S = 86400, LONG_LIFE_S = 90 * DAY_S };

struct certificate {
    char ca[WORLD_PATH_SIZE], cert[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
};

/* Signs the certificate anew for this subjectAltName, and returns when it expires. Only `openssl ca` takes an
 * end in seconds. */
static inline time_t certificate_renew(struct world *w, const struct certificate *c, const char *name,
                                       int life_s)
{
    static const char script[] =
        "cd \"$(dirname \"$1\")\" && : >index && echo 01 >serial && "
        "printf "
        "'[ca]\\ndefault_ca=d\\n[d]\\ndatabase=index\\nserial=serial\\nnew_certs_dir=.\\ndefault_md=sha256\\n"
        "policy=p\\ncopy_extensions=copy\\n[p]\\ncommonName=supplied\\n' >ca.cnf && "
        "openssl req -new -key \"$3\" -subj /CN=program -addext \"subjectAltName=$4\" -out request && "
        "openssl ca -batch -notext -config ca.cnf -cert \"$1\" -keyfile \"${1%.crt}.key\" -in request "
        "-startdate 20200101000000Z -enddate \"$5\" -out \"$2.new\" && mv \"$2.new\" \"$2\"";
    const time_t end = time(NULL) + life_s;
    struct world_output o;
    char date[32];

    strftime(date, sizeof date, "%Y%m%d%H%M%SZ", gmtime(&end));
    o = world_run(w, WORLD_ARGS("/bin/sh", "-c", script, "sh", c->ca, c->cert, c->key, name, date));
    if (o.code != 0)
        fail_msg("openssl: %s", o.error);
    world_output_release(&o);
    return end;
}

/* Creates a key, and its certificate for the loopback address. */
static inline void certificate_issue(struct world *w, struct certificate *c, const char *file, int life_s)
{
    world_tls_certificate(w, "ca", file, "program");
    world_tls_file(w, "ca", "crt", c->ca);
    world_tls_file(w, file, "crt", c->cert);
    world_tls_file(w, file, "key", c->key);
    certificate_renew(w, c, LOOPBACK_NAME, life_s);
}

/* Gives a running daemon a certificate that is about to expire, and returns when it does. Repeats that if the
 * daemon was too slow, because it takes no certificate that has expired already. */
static inline time_t certificate_shorten(struct world *w, const struct certificate *c,
                                         const struct monitored *daemon)
{
    time_t end;

    UNTIL ((end = certificate_renew(w, c, LOOPBACK_NAME, 2)) == (time_t)monitored_value(daemon, EXPIRY_METRIC),
           KIT_SETTLE_MS)
        world_sleep_ms(50);
    return end;
}

/* Gives the certificate to this process's clients and children. NULL takes it away. */
static inline void certificate_export(const struct certificate *c)
{
    setenv("ASSENT_TLS_CA", c != NULL ? c->ca : "", 1);
    setenv("ASSENT_TLS_CERT", c != NULL ? c->cert : "", 1);
    setenv("ASSENT_TLS_KEY", c != NULL ? c->key : "", 1);
}

#endif
