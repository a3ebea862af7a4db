/* test_tls_proof: a session against another end that holds an authority's certificate, and is written directly
 * on OpenSSL. That end builds its proof from the specification, and so also pins the format. */
#include <openssl/ssl.h>
#include <sodium.h>
#include <sys/socket.h>

#include "tests/lib/kits/tls_kit.h"
#include "tests/lib/kits/tls_pair.h"

enum { BINDING_SIZE = 32, PROOF_SIZE = KEY_SIZE + crypto_sign_BYTES };

static const uint8_t protocols[] = "\010assent/1";

static struct tls_pair pair;
static struct tls_end *honest; /* one end of the pair; `other` uses the socket of the second */
static SSL *other;
static struct identity other_self;
static uint8_t received[PROOF_SIZE]; /* the honest end's proof */

static void disconnect(void)
{
    SSL_free(other);
    other = NULL;
    tls_pair_close(&pair);
}

FIXTURE(tear_down)
{
    disconnect();
    tls_kit_tear_down(state);
}

SUITE(.open = tls_kit_open, .close = tls_kit_close, .set_up = tls_kit_set_up, .tear_down = tear_down);

static int select_protocol(SSL *ssl, const uint8_t **out, uint8_t *n_out, const uint8_t *offered, unsigned n,
                           void *unused)
{
    (void)ssl;
    (void)n;
    (void)unused;
    *out = offered + 1;
    *n_out = *offered;
    return SSL_TLSEXT_ERR_OK;
}

static void open_other(bool is_server)
{
    SSL_CTX *context = SSL_CTX_new(is_server ? TLS_server_method() : TLS_client_method());
    char path[WORLD_PATH_SIZE];

    assert_true(
        SSL_CTX_use_certificate_chain_file(context, world_tls_file(tls_kit.world, "server", "crt", path)));
    assert_true(SSL_CTX_use_PrivateKey_file(context, world_tls_file(tls_kit.world, "server", "key", path),
                                            SSL_FILETYPE_PEM));
    SSL_CTX_set_alpn_select_cb(context, select_protocol, NULL);
    assert_int_equal(SSL_CTX_set_alpn_protos(context, protocols, sizeof protocols - 1), 0);
    other = SSL_new(context);
    SSL_CTX_free(context);
    assert_true(SSL_set_fd(other, is_server ? pair.server.socket : pair.caller.socket));
    (is_server ? SSL_set_accept_state : SSL_set_connect_state)(other);
}

/* Finishes the handshake of TLS, so that the honest end waits for the proof. */
static void connect_to(bool is_other_server)
{
    struct tls_config *config;

    disconnect();
    assert_int_equal(
        tls_kit_load(&tls_kit.server, "node_0", (struct tls_kit_settings){NULL, "right", "server"}, NULL),
        TX_OK);
    config = tls_kit.server.security.tls;
    assert_true(tls_pair_open(&pair, config, config, "localhost"));
    honest = is_other_server ? &pair.caller : &pair.server;
    open_other(is_other_server);
    for (int flight = 0; flight < 3; flight++) {
        (void)SSL_do_handshake(other);
        tls_end_step(honest);
    }
    assert_int_equal(SSL_read(other, received, sizeof received), sizeof received);
    assert_int_equal(honest->progress, TLS_WAITS);
}

static void sign(uint8_t proof[PROOF_SIZE], bool as_server, const struct identity *signer)
{
    static const char label[] = "EXPORTER-Channel-Binding";
    const char *text = as_server ? "assent/1 proof by the server" : "assent/1 proof by the caller";
    uint8_t claim[128], *binding = mempcpy(claim, text, strlen(text) + 1);
    const uint8_t *end = mempcpy(binding + BINDING_SIZE, proof, KEY_SIZE);

    assert_int_equal(SSL_export_keying_material(other, binding, BINDING_SIZE, label, strlen(label), NULL, 0, 0),
                     1);
    crypto_sign_detached(proof + KEY_SIZE, NULL, claim, (size_t)(end - claim), signer->secret_key);
}

static void make_right(uint8_t proof[PROOF_SIZE])
{
    identity_generate(&other_self);
    memcpy(proof, other_self.public_key, KEY_SIZE);
    sign(proof, SSL_is_server(other), &other_self);
}

static void make_changed(uint8_t proof[PROOF_SIZE])
{
    make_right(proof);
    proof[KEY_SIZE] ^= 1;
}

static void make_for_anothers_key(uint8_t proof[PROOF_SIZE])
{
    identity_generate(&other_self);
    memcpy(proof, received, KEY_SIZE);
    sign(proof, SSL_is_server(other), &other_self);
}

static void make_replayed(uint8_t proof[PROOF_SIZE])
{
    make_right(proof);
    connect_to(SSL_is_server(other));
}

static void make_reflected(uint8_t proof[PROOF_SIZE])
{
    memcpy(proof, received, PROOF_SIZE);
}

static const struct forgery {
    const char *name;
    void (*make)(uint8_t proof[PROOF_SIZE]);
} forgeries[] = {
    {"a changed signature", make_changed},
    {"a signature by another key", make_for_anothers_key},
    {"a proof from an earlier connection", make_replayed},
    {"the honest end's own proof", make_reflected},
};

static void check_forgery(void **state)
{
    const struct forgery *row = *state;
    uint8_t proof[PROOF_SIZE];

    for (int is_other_server = 0; is_other_server < 2; is_other_server++) {
        connect_to(is_other_server);
        row->make(proof);
        assert_int_equal(SSL_write(other, proof, sizeof proof), sizeof proof);
        assert_int_equal(SSL_write(other, "request", 7), 7);
        assert_int_equal(tls_handshake(honest->session), TLS_FAILED);
        assert_non_null(strstr(tls_why(honest->session), "its signature is wrong"));
        assert_null(tls_peer_key(honest->session));
        assert_int_equal(tls_read(honest->session, proof, sizeof proof), -1);
    }
}

TEST_ROWS(forgeries, check_forgery);

TEST(test_a_right_proof_is_accepted_also_in_two_records)
{
    uint8_t proof[PROOF_SIZE];

    for (int is_other_server = 0; is_other_server < 2; is_other_server++) {
        connect_to(is_other_server);
        make_right(proof);
        assert_int_equal(SSL_write(other, proof, PROOF_SIZE - 1), PROOF_SIZE - 1);
        assert_int_equal(tls_handshake(honest->session), TLS_WAITS);
        assert_null(tls_peer_key(honest->session));
        assert_int_equal(SSL_write(other, proof + PROOF_SIZE - 1, 1), 1);
        assert_int_equal(tls_handshake(honest->session), TLS_DONE);
        assert_memory_equal(tls_peer_key(honest->session), other_self.public_key, KEY_SIZE);
    }
}

TEST(test_a_flood_of_key_updates_ends_the_connection)
{
    BIO *queue = BIO_new(BIO_s_mem());
    const int room = 1 << 20;
    char *records;
    long len;

    connect_to(false);
    SSL_set0_wbio(other, queue);
    while ((len = BIO_get_mem_data(queue, &records)) < 200000) {
        assert_true(SSL_key_update(other, SSL_KEY_UPDATE_NOT_REQUESTED));
        assert_int_equal(SSL_do_handshake(other), 1);
    }
    assert_int_equal(setsockopt(pair.caller.socket, SOL_SOCKET, SO_SNDBUF, &room, sizeof room), 0);
    assert_int_equal(send(pair.caller.socket, records, (size_t)len, 0), len);
    assert_int_equal(tls_handshake(honest->session), TLS_FAILED);
}
