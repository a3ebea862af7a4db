/* test_tls_library: TLS in a process that exits, forks, is copied from a snapshot, or has a hostile
 * openssl.cnf. */
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/shared/net/tls/library.h"
#include "tests/lib/kits/tls_kit.h"
#include "tests/lib/kits/tls_pair.h"

static struct tls_config *config;
static struct tls_pair pair;

static bool open_config(const struct tls_settings *settings)
{
    struct identity self;
    struct tx_error e;

    if (sodium_init() < 0)
        return false;
    identity_generate(&self);
    if (tls_config_open(&config, settings, &self, &e) != TX_OK)
        printf("%s\n", e.msg);
    return config != NULL;
}

static bool can_connect(void)
{
    struct tls_pair p;
    const bool works = tls_pair_open(&p, config, config, "localhost") && tls_pair_talk(&p);

    tls_pair_close(&p);
    return works;
}

FIXTURE(set_up)
{
    assert_true(open_config(&(struct tls_settings){0}));
    assert_true(tls_pair_open(&pair, config, config, ""));
}

FIXTURE(tear_down)
{
    tls_pair_close(&pair);
    tls_config_close(config);
}

SUITE(.open = tls_kit_open, .close = tls_kit_close, .set_up = set_up, .tear_down = tear_down);

/* Programs of their own. This one runs again, with SCENE in its environment. */

static pthread_t worker;
static atomic_bool stops;
static atomic_uint n_rounds;

static bool is_scene(const char *name)
{
    const char *scene = getenv("SCENE");

    return scene != NULL && strcmp(scene, name) == 0;
}

static void *keep_connecting(void *unused)
{
    for (; !stops; n_rounds++)
        (void)can_connect();
    return unused;
}

static void await_rounds(void)
{
    for (const unsigned before = n_rounds; n_rounds < before + 2;)
        world_sleep_ms(1);
}

/* A program's own exit handler, which runs after OpenSSL's. */
static void close_at_exit(void)
{
    await_rounds();
    printf("%s, ", tls_pair_talk(&pair) ? "talks" : "is cut off");
    stops = true;
    pthread_join(worker, NULL);
    tls_pair_close(&pair);
    tls_config_close(config);
    printf("closed");
    fflush(stdout);
    _exit(0); /* what could not be freed is no leak */
}

/* Runs before the library's constructor, like a program that uses libpq and then loads libtx. */
__attribute__((constructor(101))) static void start_early(void)
{
    if (is_scene("early") || is_scene("late"))
        atexit(close_at_exit);
    if (is_scene("early"))
        OPENSSL_init_ssl(0, NULL);
}

static void exit_while_connecting(void)
{
    OPENSSL_init_ssl(0, NULL); /* as libpq does */
    if (!open_config(&(struct tls_settings){0}) || !tls_pair_open(&pair, config, config, "") ||
        !tls_pair_talk(&pair) || pthread_create(&worker, NULL, keep_connecting, NULL) != 0)
        _exit(1);
    await_rounds();
    exit(0);
}

static void connect_both_ways(void)
{
    const struct tls_settings ways[] = {{0}, {NULL, "tls-right.crt", "tls-server.crt", "tls-server.key"}};

    for (size_t i = 0; i < 2; i++) {
        printf("%s", open_config(&ways[i]) && can_connect() ? "works " : "fails ");
        tls_config_close(config);
    }
    exit(0);
}

ON_START(play_scene)
{
    if (is_scene("early") || is_scene("late"))
        exit_while_connecting();
    if (is_scene("configured"))
        connect_both_ways();
}

static void assert_scene_prints(const char *scene, const char *configuration, const char *text)
{
    char *self = realpath("/proc/self/exe", NULL);
    struct world_output o = world_run(
        tls_kit.world,
        WORLD_ARGS("/bin/sh", "-c",
                   "cd \"$0\"; printf %s \"$3\" > machine.cnf; SCENE=$2 OPENSSL_CONF=machine.cnf exec \"$1\"",
                   world_dir(tls_kit.world), self, scene, configuration));

    free(self);
    if (o.code != 0 || strstr(o.text, text) == NULL)
        fail_msg("status %d: %s %s", o.code, o.text, o.error);
    world_output_release(&o);
}

TEST(test_sessions_work_until_the_end_although_libpq_has_started_openssl)
{
    assert_scene_prints("late", "", "talks, closed");
}

TEST(test_sessions_fail_safely_at_exit_if_openssl_had_started_before_the_library_was_loaded)
{
    assert_scene_prints("early", "", "is cut off, closed");
}

#define MODULES "openssl_conf = modules\n[modules]\n"

static const struct machine {
    const char *name, *configuration, *text;
} machines[] = {
    {"only FIPS",
     MODULES "providers = providers\nalg_section = rules\n[providers]\nbase = base\n[base]\nactivate = 1\n"
             "[rules]\ndefault_properties = fips=yes\n",
     "works works"},
    {"a policy without TLS 1.3, Ed25519 and ChaCha20",
     MODULES
     "ssl_conf = ssl\n[ssl]\nsystem_default = policy\n[policy]\nMaxProtocol = TLSv1.2\nProtocol = -TLSv1.3\n"
     "CipherString = DEFAULT:@SECLEVEL=5\nCiphersuites = TLS_AES_256_GCM_SHA384\nGroups = ffdhe2048\n"
     "SignatureAlgorithms = RSA+SHA256\nClientSignatureAlgorithms = RSA+SHA256\n",
     "works works"},
    {"a wrong syntax", "[unclosed\n", "works works"},
    {"a missing module",
     MODULES "providers = providers\n[providers]\nmissing = missing\n[missing]\nactivate = 1\n", "works works"},
    {"an error that must be fatal", "config_diagnostics = 1\n" MODULES "unknown = unknown\n",
     "check its configuration"},
};

static void check_machine(void **state)
{
    const struct machine *row = *state;

    assert_scene_prints("configured", row->configuration, row->text);
}

TEST_ROWS(machines, check_machine);

/* fork() */

static void assert_in_child(bool (*check)(void))
{
    const pid_t child = fork();
    int status;

    if (child == 0)
        _exit(!check());
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static atomic_uint n_working;
static atomic_bool has_starved;

/* Leaves only when the other thread has entered, so that the library is never empty, or else after a while. */
static void *take_turns_inside(void *unused)
{
    const uint64_t end_ms = clock_now_ms() + TLS_KIT_PATIENCE_MS;

    while (!stops && !has_starved && tls_library_enter()) {
        const unsigned own = ++n_rounds;

        n_working++;
        for (int i = 0; i < 100 && n_rounds == own; i++)
            world_sleep_ms(1);
        world_sleep_ms(1);
        has_starved = clock_now_ms() > end_ms;
        n_working--;
        tls_library_leave();
    }
    return unused;
}

static bool connects_alone(void)
{
    return n_working == 0 && !has_starved && can_connect();
}

TEST(test_fork_waits_for_the_threads_inside_openssl_but_not_for_ever)
{
    pthread_t threads[2];

    for (size_t i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, take_turns_inside, NULL), 0);
    UNTIL (n_rounds > 3, TLS_KIT_PATIENCE_MS)
        world_sleep_ms(1);
    assert_in_child(connects_alone);
    stops = true;
    for (size_t i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
}

static bool frees_in_silence(void)
{
    tls_free(pair.caller.session);
    tls_config_close(config);
    return pair.caller.out.len == 0;
}

TEST(test_a_child_frees_its_parents_session_without_disturbing_it)
{
    assert_true(tls_pair_talk(&pair));
    assert_in_child(frees_in_silence);
    assert_true(tls_pair_talk(&pair));
}

/* Memory snapshots. A child that keeps its parent's id stands for a copy, because OpenSSL detects a fork by
 * that id. */

enum { SECRET_SIZE = 32 };

static pid_t copied_id;

__attribute__((visibility("default"))) pid_t getpid(void)
{
    return copied_id != 0 ? copied_id : (pid_t)syscall(SYS_getpid);
}

static bool do_copies_agree(bool (*draw)(uint8_t out[SECRET_SIZE]))
{
    uint8_t drawn[2][SECRET_SIZE];
    const pid_t id = getpid();
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    for (size_t i = 0; i < 2; i++) {
        const pid_t child = fork();
        int status;

        if (child == 0) {
            copied_id = id;
            _exit(!draw(drawn[i]) || write(ends[1], drawn[i], SECRET_SIZE) != SECRET_SIZE);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_int_equal(status, 0);
        assert_int_equal(read(ends[0], drawn[i], SECRET_SIZE), SECRET_SIZE);
    }
    close(ends[0]);
    close(ends[1]);
    return memcmp(drawn[0], drawn[1], SECRET_SIZE) == 0;
}

static bool draw_directly(uint8_t out[SECRET_SIZE])
{
    return RAND_priv_bytes_ex(tls_library_get(), out, SECRET_SIZE, 0) == 1;
}

/* Finds the public key of X25519 in the end's first message. */
static bool draw_key_share(struct tls_end *end, uint8_t out[SECRET_SIZE])
{
    static const uint8_t group_and_size[] = {0, 29, 0, SECRET_SIZE};
    const uint8_t *found;

    if (tls_handshake(end->session) != TLS_WAITS)
        return false;
    found = memmem(end->out.data, end->out.len, group_and_size, sizeof group_and_size);
    if (found != NULL)
        memcpy(out, found + sizeof group_and_size, SECRET_SIZE);
    return found != NULL;
}

static bool draw_as_caller(uint8_t out[SECRET_SIZE])
{
    return draw_key_share(&pair.caller, out);
}

static bool draw_as_server(uint8_t out[SECRET_SIZE])
{
    tls_end_flush(&pair.caller);
    return draw_key_share(&pair.server, out);
}

TEST(test_two_copies_of_a_process_draw_different_ephemeral_keys)
{
    assert_true(can_connect());
    assert_true(do_copies_agree(draw_directly));
    assert_false(do_copies_agree(draw_as_caller));
    assert_int_equal(tls_handshake(pair.caller.session), TLS_WAITS);
    assert_int_equal(tls_handshake(pair.server.session), TLS_WAITS); /* it has begun before the snapshot */
    assert_false(do_copies_agree(draw_as_server));
}
