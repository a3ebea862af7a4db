/* test_tls_certificates: which files from a company's authority work, the errors for the others, and renewal.
 */
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/kits/tls_kit.h"
#include "tests/lib/kits/tls_pair.h"

enum { DAY_S = 86400 };

static const struct tls_kit_settings own = {NULL, "trusted", "own"};
static int days_ahead;
static char why[TLS_WHY_SIZE];

uint64_t __real_clock_wall_ms(void);
uint64_t __wrap_clock_wall_ms(void);

uint64_t __wrap_clock_wall_ms(void)
{
    return __real_clock_wall_ms() + (uint64_t)days_ahead * DAY_S * 1000;
}

/* The program under test has tls-own.crt, tls-own.key and tls-trusted.crt. The other end has "server", from the
 * authority "right", and trusts tls-theirs.crt. */
FIXTURE(open_suite)
{
    tls_kit_open(state);
    tls_kit_set_up(state); /* only once, because each takes a port */
    tls_kit_run("UNTIL=90 issue right right $AUTHORITY; UNTIL=90 issue server right $SERVER;"
                "issue middle right $AUTHORITY; issue lower middle $AUTHORITY; issue usual right $SERVER;"
                "openssl genrsa -out tls-rsa.key 2048");
}

FIXTURE(set_up)
{
    tls_kit.log[0] = '\0';
    days_ahead = 0;
    tls_kit_run("rm -f tls-own.* tls-trusted.crt; cp tls-usual.crt tls-own.crt; cp tls-usual.key tls-own.key;"
                "cp tls-right.crt tls-trusted.crt; cp tls-right.crt tls-theirs.crt");
}

static int close_suite(void **state)
{
    tls_kit_tear_down(state);
    return tls_kit_close(state);
}

SUITE(.open = open_suite, .close = close_suite, .set_up = set_up);

static struct tls_config *load(struct tls_kit_end *end, struct tls_kit_settings settings)
{
    struct tx_error e;

    if (tls_kit_load(end, end == &tls_kit.server ? "node_0" : "client", settings, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return end->security.tls;
}

static struct tls_config *load_other(void)
{
    return load(&tls_kit.client, (struct tls_kit_settings){NULL, "theirs", "server"});
}

/* Leaves the caller's reason in `why`. */
static bool connects(struct tls_config *caller, struct tls_config *server, const char *host)
{
    struct tls_pair pair;
    const bool works = tls_pair_open(&pair, caller, server, host) && tls_pair_talk(&pair);

    snprintf(why, sizeof why, "%s", tls_why(pair.caller.session));
    tls_pair_close(&pair);
    return works;
}

static void assert_has(const char *text, const char *part)
{
    if (strstr(text, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

#define REISSUE "; issue own right $SERVER"
#define KEY(options) "openssl genpkey -out tls-own.key -algorithm " options REISSUE
#define RSA "cp tls-rsa.key tls-own.key; "
#define WITH(extension) "issue own right \"$SERVER\\n" extension "\""
#define TRUST(files) "; cat " files " | tee tls-trusted.crt > tls-theirs.crt"
#define REWRITE(file, command) "{ " command "; } > next; mv next " file

/* Files that work */

static const struct working {
    const char *name, *script;
} working[] = {
    {"RSA in PKCS#8", RSA "issue own right $SERVER"},
    {"RSA in PKCS#1", "openssl rsa -in tls-rsa.key -traditional -out tls-own.key" REISSUE},
    {"RSA of 1024 bits", KEY("RSA -pkeyopt rsa_keygen_bits:1024")},
    {"RSA-PSS", KEY("RSA-PSS -pkeyopt rsa_keygen_bits:1024")},
    {"RSA-PSS only for SHA-384",
     KEY("RSA-PSS -pkeyopt rsa_keygen_bits:1024 -pkeyopt rsa_pss_keygen_md:sha384 -pkeyopt "
         "rsa_pss_keygen_mgf1_md:sha384 -pkeyopt rsa_pss_keygen_saltlen:48")},
    {"P-256 in SEC1, after its parameters",
     "openssl ecparam -genkey -name prime256v1 -out tls-own.key" REISSUE},
    {"P-256 with a compressed point",
     "openssl ec -in tls-usual.key -conv_form compressed -out tls-own.key" REISSUE},
    {"P-384", KEY("EC -pkeyopt ec_paramgen_curve:P-384")},
    {"P-521", KEY("EC -pkeyopt ec_paramgen_curve:P-521")},
    {"Ed25519", KEY("ED25519")},
    {"Ed448", KEY("ED448")},
    {"an authority with RSA and SHA-1",
     "issue rsa rsa $AUTHORITY; MD=sha1 issue own rsa $SERVER" TRUST("tls-right.crt tls-rsa.crt")},
    {"an authority on a curve that TLS lacks",
     "openssl ecparam -genkey -name brainpoolP256r1 -out tls-odd.key; issue odd odd $AUTHORITY;"
     "issue own odd $SERVER" TRUST("tls-right.crt tls-odd.crt")},
    {"version 1, with only a common name",
     "openssl req -new -key tls-own.key -subj /CN=localhost -config tls-openssl.cnf |"
     "openssl x509 -req -CA tls-right.crt -CAkey tls-right.key -out tls-own.crt"},
    {"the first of two authorities with one name",
     "CN=right issue twin twin $AUTHORITY;" WITH("authorityKeyIdentifier=none")
         TRUST("tls-right.crt tls-twin.crt")},
    {"the second of two authorities with one name",
     "CN=right issue twin twin $AUTHORITY;" WITH("authorityKeyIdentifier=none")
         TRUST("tls-twin.crt tls-right.crt")},
    {"an expired copy of the authority",
     "cp tls-right.key tls-past.key; CN=right UNTIL=-1 issue past past $AUTHORITY" TRUST(
         "tls-past.crt tls-right.crt")},
    {"intermediates in tls_cert", "issue own lower $SERVER; cat tls-lower.crt tls-middle.crt >> tls-own.crt"},
    {"intermediates in the own tls_ca",
     "issue own lower $SERVER; cat tls-lower.crt tls-middle.crt >> tls-trusted.crt"},
    {"an intermediate in each file",
     "issue own lower $SERVER; cat tls-lower.crt >> tls-own.crt; cat tls-middle.crt >> tls-trusted.crt"},
    {"a chain in reverse, with a stranger",
     "issue own lower $SERVER;" REWRITE(
         "tls-own.crt", "cat tls-right.crt tls-middle.crt tls-expired.crt tls-lower.crt tls-own.crt")},
    {"an intermediate as the only authority", "issue own lower $SERVER; cp tls-lower.crt tls-theirs.crt"},
    {"self-signed", "issue own own $SERVER" TRUST("tls-right.crt tls-own.crt")},
    {"self-signed, for signatures only, beside its namesake",
     "CN=own issue namesake namesake $SERVER; issue own own \"$SERVER\\nkeyUsage=digitalSignature\"" TRUST(
         "tls-right.crt tls-namesake.crt tls-own.crt")},
    {"self-signed with Ed25519",
     "openssl genpkey -algorithm ED25519 -out tls-own.key; CN=assent issue own own $SERVER" TRUST(
         "tls-right.crt tls-own.crt")},
    {"only the usage serverAuth", WITH("extendedKeyUsage=critical,serverAuth")},
    {"any usage", WITH("extendedKeyUsage=anyExtendedKeyUsage")},
    {"a key for encryption", RSA WITH("keyUsage=keyEncipherment")},
    {"BOM and CRLF", "sed -i '1s/^/\\xef\\xbb\\xbf/; s/$/\\r/' tls-own.* tls-trusted.crt"},
    {"files joined without a line break",
     REWRITE("tls-trusted.crt", "head -c -1 tls-wrong.crt; head -c -1 tls-right.crt")},
    {"one file from PKCS#12, with bag attributes",
     "openssl pkcs12 -export -in tls-own.crt -inkey tls-own.key -certfile tls-right.crt -name ENCRYPTED "
     "-passout pass:x |"
     "openssl pkcs12 -nodes -passin pass:x -out next; cp next tls-own.crt; mv next tls-own.key"},
    {"an authority with trust settings, after its text",
     "openssl x509 -in tls-right.crt -text -trustout -out tls-trusted.crt"},
};

static void check_working(void **state)
{
    const struct working *row = *state;
    struct tls_config *config, *other;

    tls_kit_run(row->script);
    config = load(&tls_kit.server, own);
    other = load_other();
    if (!connects(other, config, "localhost") || !connects(config, other, "localhost"))
        fail_msg("%s", why);
    assert_int_equal(tls_config_check(config, NULL), TX_OK);
    assert_true(tls_config_get_expiry(config) > time(NULL));
}

TEST_ROWS(working, check_working);

TEST(test_a_server_may_be_called_by_each_name_in_its_certificate)
{
    struct tls_config *config, *other = load_other();

    tls_kit_run("issue own right 'subjectAltName=DNS:*.db.test,DNS:front.test,IP:::1'");
    config = load(&tls_kit.server, own);
    assert_true(connects(other, config, "Node1.db.test"));
    assert_true(connects(other, config, "front.test."));
    assert_true(connects(other, config, "::1"));
    assert_false(connects(other, config, "a.node1.db.test"));
    assert_false(connects(other, config, "127.0.0.1"));
}

/* Files that cannot be loaded */

static const struct faulty {
    const char *name, *script, *error;
} unusable[] = {
    {"UTF-16", "iconv -t UTF-16 tls-right.crt > tls-trusted.crt", "PEM format, as plain ASCII"},
    {"DER", "openssl x509 -in tls-usual.crt -outform DER -out tls-own.crt", "PEM format"},
    {"a missing file", "rm tls-own.crt", "No such file"},
    {"a key that others may read", "chmod 644 tls-own.key", "chmod"},
    {"authorities that others may write", "chmod 666 tls-trusted.crt", "chmod"},
    {"another certificate's key", "cp tls-client.key tls-own.key", "is not the key of"},
    {"a key of another kind", RSA ":", "is not the key of"},
    {"a passphrase in PKCS#8", "openssl pkey -in tls-usual.key -aes128 -passout pass:x -out tls-own.key",
     "has a passphrase"},
    {"a passphrase in SEC1", "openssl ec -in tls-usual.key -aes128 -passout pass:x -out tls-own.key",
     "has a passphrase"},
    {"a curve that TLS lacks", KEY("EC -pkeyopt ec_paramgen_curve:secp256k1"), "cannot sign with this EC key"},
    {"RSA of 512 bits", KEY("RSA -pkeyopt rsa_keygen_bits:512"), "cannot sign with this RSA key of 512 bits"},
    {"a request in place of the certificate", "cp tls-request tls-own.crt",
     "has no line -----BEGIN CERTIFICATE"},
    {"a certificate in place of the key", "cp tls-own.crt tls-own.key", "has no private key"},
    {"half a certificate", "head -n 4 tls-usual.crt > tls-own.crt", "incomplete"},
    {"half a second authority", "head -n 4 tls-wrong.crt >> tls-trusted.crt", "incomplete"},
    {"a damaged second authority", "sed 3d tls-wrong.crt >> tls-trusted.crt",
     "certificate number 2 is damaged"},
    {"a damaged key", "sed -i 2d tls-own.key", "its key is damaged"},
    {"a huge file", "truncate -s 1G tls-trusted.crt", "is larger than"},
};

static void check_unusable(void **state)
{
    const struct faulty *row = *state;
    struct tx_error e;

    tls_kit_run(row->script);
    assert_int_not_equal(tls_kit_load(&tls_kit.server, "node_0", own, &e), TX_OK);
    assert_has(e.msg, row->error);
}

TEST_ROWS(unusable, check_unusable);

/* Renewal */

static struct tls_config *start_daemon(void)
{
    struct tls_config *config = load(&tls_kit.server, own);

    security_set_addresses(&(struct security){.tls = config}, "tcp://localhost:7401", "ipc:///run/peers");
    return config;
}

static int days_left(struct tls_config *config)
{
    return (int)((tls_config_get_expiry(config) - time(NULL) + DAY_S / 2) / DAY_S);
}

static const struct faulty refused[] = {
    {"expired", "UNTIL=-1 issue own right $SERVER", "its certificate has expired"},
    {"not valid yet", "FROM=1 issue own right $SERVER", "its certificate is not valid yet"},
    {"an expired intermediate",
     "UNTIL=-1 issue old right $AUTHORITY; issue own old $SERVER; cat tls-old.crt >> tls-own.crt",
     "an authority of its certificate has expired"},
    {"a missing intermediate", "issue own lower $SERVER", "with any intermediate certificates"},
    {"an issuer that is no authority", "issue own server $SERVER; cat tls-server.crt >> tls-own.crt",
     "invalid CA certificate"},
    {"an unknown authority with a known name",
     "CN=right issue twin twin $AUTHORITY; issue own twin \"$SERVER\\nauthorityKeyIdentifier=none\"",
     "not from an authority in tls_ca"},
    {"another host", "issue own right subjectAltName=DNS:other.test", "another host; add localhost"},
    {"only the usage clientAuth", WITH("extendedKeyUsage=clientAuth"),
     "its certificate lacks the usage serverAuth"},
    {"an unknown critical extension", WITH("1.2.3.4=critical,DER:05:00"), "unhandled critical extension"},
};

/* The daemon logs what a caller would say. */
static void check_refused(void **state)
{
    const struct faulty *row = *state;
    struct tls_config *config = start_daemon(), *other = load_other();

    tls_kit_run(row->script);
    assert_true(connects(other, config, "localhost"));
    assert_int_equal(tls_config_check(config, NULL), TX_OK);
    assert_has(tls_kit.log, "event=tls_certificate state=kept");
    assert_has(tls_kit.log, row->error);

    tls_kit.log[0] = '\0';
    assert_false(connects(other, start_daemon(), "localhost"));
    assert_has(why, row->error);
    assert_has(tls_kit.log, "event=tls_certificate");
}

TEST_ROWS(refused, check_refused);

TEST(test_files_are_renewed_one_after_the_other_and_each_step_is_logged_once)
{
    struct tls_config *config = start_daemon(), *other = load_other();

    assert_string_equal(tls_kit.log, "");
    tls_kit_run("UNTIL=60 issue next right $SERVER; cp tls-next.key tls-own.key");
    assert_true(connects(other, config, "localhost"));
    assert_has(tls_kit.log, "state=kept");
    tls_kit.log[0] = '\0';
    days_ahead = 1;
    assert_int_equal(days_left(config), 30);
    assert_string_equal(tls_kit.log, "");
    tls_kit_run("cp tls-next.crt tls-own.crt");
    assert_true(connects(other, config, "localhost"));
    assert_has(tls_kit.log, "state=renewed");
    assert_int_equal(days_left(config), 60);
}

TEST(test_a_renewal_must_keep_the_name_for_peers_too)
{
    struct tls_config *config;

    tls_kit_run("issue own right $SERVER,IP:10.0.0.1");
    config = load(&tls_kit.server, own);
    security_set_addresses(&(struct security){.tls = config}, "tcp://localhost:7401", "tcp://10.0.0.1:7402");
    tls_kit_run("UNTIL=60 issue own right $SERVER");
    assert_int_equal(days_left(config), 30);
    assert_has(tls_kit.log, "add 10.0.0.1");
}

TEST(test_a_certificate_that_came_early_is_used_from_its_first_day)
{
    struct tls_config *config = start_daemon();

    tls_kit_run("FROM=1 UNTIL=60 issue own right $SERVER");
    assert_int_equal(days_left(config), 30);
    days_ahead = 1;
    assert_int_equal(days_left(config), 60);
}

TEST(test_the_check_fails_from_the_expiry_until_the_renewal)
{
    struct tls_config *config = start_daemon();
    struct tx_error e;

    days_ahead = 29;
    assert_int_equal(tls_config_check(config, &e), TX_OK);
    days_ahead = 30;
    assert_int_equal(tls_config_check(config, &e), TX_EREFUSED);
    assert_has(e.msg, "its certificate has expired");
    tls_kit_run("UNTIL=60 issue own right $SERVER");
    assert_int_equal(tls_config_check(config, &e), TX_OK);
}

TEST(test_a_certificate_that_has_always_lacked_a_name_can_be_renewed)
{
    struct tls_config *config = load(&tls_kit.server, own);

    security_set_addresses(&(struct security){.tls = config}, "tcp://127.0.0.1:7401", NULL);
    assert_has(tls_kit.log, "state=faulty");
    tls_kit_run("UNTIL=-1 issue own right $SERVER");
    assert_int_equal(days_left(config), 30);
    tls_kit_run("UNTIL=60 issue own right $SERVER");
    assert_int_equal(days_left(config), 60);
    assert_int_equal(tls_config_check(config, NULL), TX_EREFUSED);
}

TEST(test_a_server_that_trusts_only_the_callers_authority_can_be_renewed)
{
    struct tls_config *config;

    tls_kit_run("cp tls-wrong.crt tls-trusted.crt");
    config = start_daemon();
    assert_int_equal(tls_config_check(config, NULL), TX_OK);
    tls_kit_run("UNTIL=-1 issue own right $SERVER");
    assert_int_equal(days_left(config), 30);
    tls_kit_run("UNTIL=60 issue own right $SERVER");
    assert_int_equal(days_left(config), 60);
    assert_true(connects(load(&tls_kit.client, (struct tls_kit_settings){NULL, "right", "foreign"}), config,
                         "localhost"));
}

TEST(test_a_forked_worker_begins_with_its_parents_last_good_files)
{
    struct tls_config *other = load_other();
    struct tls_kit_end worker = {0};
    int status;
    pid_t child;

    load(&tls_kit.server, own);
    tls_kit_run("cp tls-client.key tls-own.key");
    child = fork();
    if (child == 0)
        _exit(tls_kit_load(&worker, "node_0", own, NULL) != TX_OK ||
              !connects(worker.security.tls, other, "localhost"));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}
