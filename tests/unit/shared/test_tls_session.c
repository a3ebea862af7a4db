/* test_tls_session: the records of one connection, its key updates, and its failures. */
#include <openssl/err.h>
#include <sodium.h>
#include <sys/socket.h>

#include "libtx/shared/net/keys.h"
#include "tests/lib/kits/tls_pair.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

enum {
    HOUR_MS = 3600000,
    RECORD_OVERHEAD = 22, /* the header, the content's type and the tag */
    UPDATE_SIZE = RECORD_OVERHEAD + 5,
};

static struct identity caller_self, server_self;
static struct tls_config *caller, *server;
static struct tls_pair pair;
static uint64_t now_ms;

uint64_t __wrap_clock_now_ms(void);

uint64_t __wrap_clock_now_ms(void)
{
    return now_ms;
}

static bool open_all(void)
{
    return tls_config_open(&caller, &(struct tls_settings){0}, &caller_self, NULL) == TX_OK &&
           tls_config_open(&server, &(struct tls_settings){0}, &server_self, NULL) == TX_OK &&
           tls_pair_open(&pair, caller, server, "");
}

static void close_all(void)
{
    tls_pair_close(&pair);
    tls_config_close(caller);
    tls_config_close(server);
    caller = server = NULL;
}

FIXTURE(set_up)
{
    assert_true(sodium_init() >= 0);
    identity_generate(&caller_self);
    identity_generate(&server_self);
    assert_true(open_all());
}

FIXTURE(tear_down)
{
    close_all();
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_key_counts_only_when_the_handshake_has_proved_it)
{
    tls_end_step(&pair.caller);
    tls_end_step(&pair.server);
    assert_int_equal(tls_handshake(pair.caller.session), TLS_DONE);
    pair.caller.out.len--; /* the server gets the certificate, but not the end of the handshake */
    tls_end_flush(&pair.caller);
    assert_int_equal(tls_handshake(pair.server.session), TLS_WAITS);
    assert_null(tls_peer_key(pair.server.session));
    assert_false(tls_has_pending(pair.server.session)); /* or the server would spin on half a record */
    assert_false(tls_end_write(&pair.server, "too early"));
}

TEST(test_each_end_learns_the_key_of_the_other)
{
    assert_true(tls_pair_talk(&pair));
    assert_memory_equal(tls_peer_key(pair.caller.session), server_self.public_key, KEY_SIZE);
    assert_memory_equal(tls_peer_key(pair.server.session), caller_self.public_key, KEY_SIZE);
}

TEST(test_half_a_record_is_not_pending)
{
    struct buf *out = &pair.caller.out;

    assert_true(tls_pair_talk(&pair));
    assert_true(tls_end_write(&pair.caller, "one") && tls_end_write(&pair.caller, "two") &&
                tls_end_write(&pair.caller, "three"));
    assert_int_equal(send(pair.caller.socket, out->data, out->len - 10, 0), out->len - 10);
    assert_true(tls_end_reads(&pair.server, "one"));
    assert_true(tls_has_pending(pair.server.session));
    assert_true(tls_end_reads(&pair.server, "two"));
    assert_true(tls_end_reads(&pair.server, ""));
    assert_false(tls_has_pending(pair.server.session));
    assert_true(tls_end_write(&pair.server, "a write need not wait for the rest"));
    assert_int_equal(send(pair.caller.socket, out->data + out->len - 10, 10, 0), 10);
    assert_true(tls_end_reads(&pair.server, "three"));
}

/* Returns how many bytes beyond its own record a write has cost. */
static size_t write_after(struct tls_end *from, struct tls_end *to, uint64_t ms)
{
    size_t extra;

    now_ms += ms;
    assert_true(tls_end_write(from, "x"));
    extra = from->out.len - 1 - RECORD_OVERHEAD;
    tls_end_flush(from);
    assert_true(tls_end_reads(to, "x"));
    return extra;
}

TEST(test_each_end_updates_its_key_once_an_hour)
{
    assert_true(tls_pair_talk(&pair));
    for (int hour = 0; hour < 2; hour++) {
        assert_int_equal(write_after(&pair.caller, &pair.server, HOUR_MS - 1), 0);
        assert_int_equal(write_after(&pair.caller, &pair.server, 1), UPDATE_SIZE);
        assert_int_equal(write_after(&pair.caller, &pair.server, 0), 0);
        assert_int_equal(write_after(&pair.server, &pair.caller, 0), UPDATE_SIZE);
    }
}

TEST(test_a_changed_record_ends_the_session_and_leaves_no_error_for_libpq)
{
    char byte;

    assert_true(tls_pair_talk(&pair));
    assert_true(tls_end_write(&pair.caller, "x"));
    pair.caller.out.data[pair.caller.out.len - 1] ^= 1;
    tls_end_flush(&pair.caller);
    assert_int_equal(tls_read(pair.server.session, &byte, 1), -1);
    assert_int_equal(ERR_peek_error(), 0);
    assert_non_null(strstr(tls_why(pair.server.session), "bad record mac"));
    assert_false(tls_end_write(&pair.server, "x"));
}

TEST(test_an_error_that_the_program_has_left_ends_no_session)
{
    assert_true(tls_pair_talk(&pair));
    ERR_raise(ERR_LIB_SSL, ERR_R_INTERNAL_ERROR);
    assert_true(tls_end_reads(&pair.server, ""));
}

TEST(test_a_closed_connection_is_no_refusal)
{
    tls_end_step(&pair.caller);
    assert_int_equal(shutdown(pair.server.socket, SHUT_WR), 0);
    assert_int_equal(tls_handshake(pair.caller.session), TLS_FAILED);
    assert_string_equal(tls_why(pair.caller.session), "");
}

TEST(test_each_failed_allocation_is_reported)
{
    bool has_failed = true;

    for (long n = 1; has_failed; n++) {
        bool works;

        close_all();
        countdown_set(n);
        works = open_all() && tls_pair_talk(&pair);
        has_failed = countdown_seen() >= n;
        countdown_set(0);
        assert_int_equal(works, !has_failed);
        assert_int_equal(ERR_peek_error(), 0);
    }
}
