/* test_redis_tls: the driver against a server that requires TLS and a client certificate. */
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/rm_redis_kit.h"

#define CLIENT " ssl-cert=tls-agent.crt ssl-key=tls-agent.key"

static unsigned tls_port;

/* The tests run in the world's directory, so that they can name its files briefly. */
FIXTURE(open_group)
{
    char path[WORLD_PATH_SIZE];

    assert_int_equal(open_world(state), 0);
    world_tls_authority(world, "right");
    world_tls_authority(world, "wrong");
    world_tls_certificate(world, "right", "server", "localhost");
    world_tls_certificate(world, "right", "agent", "assent_agent");
    world_tls_give_to_servers(world, "server");
    tls_port = world_port(world);
    world_server_stop(server);
    world_redis_configure(server, "tls-port %u", tls_port);
    world_redis_configure(server, "tls-cert-file \"%s\"", world_tls_file(world, "server", "crt", path));
    world_redis_configure(server, "tls-key-file \"%s\"", world_tls_file(world, "server", "key", path));
    world_redis_configure(server, "tls-ca-cert-file \"%s\"", world_tls_file(world, "right", "crt", path));
    world_server_start(server);
    assert_int_equal(chdir(world_dir(world)), 0);
}

static void connect_to(const char *url, const char *more)
{
    char settings[WORLD_PATH_SIZE];

    snprintf(settings, sizeof settings, "%s:%u %s", url, tls_port, more);
    close_driver(&jobs);
    open_with(&jobs, "jobs", settings);
}

SUITE(.open = open_group, .close = close_world, .set_up = set_up, .tear_down = tear_down);

TEST(test_a_branch_larger_than_the_sockets_buffer)
{
    static char job[6 << 20];
    const struct rm_statement set = {.text = "SET", .n_values = 2, .values = (const char *[]){"large", job}};
    struct rm_branch *b;

    for (size_t i = 0; i < sizeof job - 1; i++)
        job[i] = (char)('a' + i % 23);
    connect_to("rediss://localhost", "ssl-ca=tls-right.crt" CLIENT);
    await_up(&jobs);
    b = begin(&jobs, gid(1), "SET small 1");
    assert_int_equal(exec_statement(b, &set), TX_OK);
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "GET large", job);
}

TEST(test_the_servers_certificate_is_verified)
{
    static const char *const refused[][2] = {
        {"redis://localhost", "ssl-ca=tls-wrong.crt" CLIENT},
        {"redis://127.0.0.1", "ssl-ca=tls-right.crt" CLIENT},
        {"redis://localhost", "ssl-verify=on"},
        {"redis://localhost", CLIENT},
        {"valkeys://localhost", ""},
    };

    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        connect_to(refused[i][0], refused[i][1]);
        await_down(&jobs, "the server's certificate");
    }
    connect_to("redis://127.0.0.1", "ssl-verify=off" CLIENT);
    await_up(&jobs);
    setenv("SSL_CERT_FILE", "tls-right.crt", 1);
    connect_to("rediss://localhost", CLIENT);
    await_up(&jobs);
    unsetenv("SSL_CERT_FILE");
}

static void connect_as_redis_py(const char *parameters)
{
    char url[WORLD_PATH_SIZE];

    snprintf(url, sizeof url, "rediss://localhost:%u/0?ssl_certfile=tls-agent.crt&ssl_keyfile=tls-agent.key&%s",
             tls_port, parameters);
    close_driver(&jobs);
    open_with(&jobs, "jobs", url);
}

TEST(test_the_parameters_of_redis_py_and_celery)
{
    connect_as_redis_py("ssl_cert_reqs=required&ssl_ca_certs=tls-wrong.crt");
    await_down(&jobs, "the server's certificate");
    connect_as_redis_py("ssl_cert_reqs=CERT_REQUIRED&ssl_ca_certs=tls-right.crt");
    await_up(&jobs);
    connect_as_redis_py("ssl_cert_reqs=none");
    await_up(&jobs);
}

TEST(test_the_server_wants_a_certificate)
{
    connect_to("rediss://localhost", "ssl-ca=tls-right.crt");
    await_down(&jobs, "cannot connect");
}

TEST(test_a_changed_file_is_read_again)
{
    assert_int_equal(link("tls-wrong.crt", "authority"), 0);
    connect_to("rediss://localhost", "ssl-ca=authority" CLIENT);
    await_down(&jobs, "the server's certificate");
    assert_true(unlink("authority") == 0 && mkfifo("authority", 0600) == 0);
    await_down(&jobs, "is a pipe");
    assert_true(unlink("authority") == 0 && link("tls-right.crt", "authority") == 0);
    await_up(&jobs);
}

TEST(test_the_authorities_are_read_only_once)
{
    int watcher = inotify_init1(IN_NONBLOCK);
    struct inotify_event event;

    setenv("SSL_CERT_FILE", "tls-right.crt", 1);
    connect_to("rediss://localhost", CLIENT);
    await_up(&jobs);
    assert_true(inotify_add_watch(watcher, "tls-right.crt", IN_OPEN) >= 0);
    world_redis_do(server, "CLIENT KILL TYPE normal");
    await_down(&jobs, "lost the connection");
    await_up(&jobs);
    unsetenv("SSL_CERT_FILE");
    assert_int_equal(read(watcher, &event, sizeof event), -1);
    close(watcher);
}

TEST(test_the_key_must_be_private)
{
    assert_int_equal(chmod("tls-agent.key", 0644), 0);
    connect_to("rediss://localhost", "ssl-ca=tls-right.crt" CLIENT);
    await_down(&jobs, "ssl-key: others may read");
    assert_int_equal(chmod("tls-agent.key", 0600), 0);
    await_up(&jobs);
}

/* This replaces the server's certificate for good, so it comes last. */
TEST(test_a_clients_certificate_does_not_pass_for_the_servers)
{
    char path[WORLD_PATH_SIZE];
    struct world_output o = world_run(
        world, WORLD_ARGS("/bin/sh", "-c",
                          "openssl req -x509 -key tls-server.key -CA tls-right.crt -CAkey tls-right.key "
                          "-subj /CN=localhost -addext subjectAltName=DNS:localhost "
                          "-addext extendedKeyUsage=clientAuth -out tls-client-only.crt"));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
    assert_int_equal(chmod("tls-client-only.crt", 0644), 0);
    world_redis_do(server, "CONFIG SET tls-cert-file %s", world_tls_file(world, "client-only", "crt", path));
    connect_to("rediss://localhost", "ssl-ca=tls-right.crt" CLIENT);
    await_down(&jobs, "the server's certificate");
}
