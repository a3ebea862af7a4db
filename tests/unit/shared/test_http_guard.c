/* test_http_guard: the settings of the HTTP endpoint, its token file and its host names. Nothing listens. */
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/daemon/http.h"
#include "tests/lib/test.h"

#define TOKEN "0123456789abcdef+/=="

static struct http_guard guard;
static struct tx_error error;

TEST(test_only_loopback_needs_no_token)
{
    static const struct {
        char *listen;
        int rc;
    } cases[] = {
        {"127.0.0.1:1", TX_OK},
        {"localhost:1", TX_OK},
        {"http://[::1]:1", TX_OK},
        {"tcp://127.9.9.9:1", TX_OK},
        {"*:1", TX_EREFUSED},
        {"0.0.0.0:1", TX_EREFUSED},
        {"[::]:1", TX_EREFUSED},
        {"192.0.2.127:1", TX_EREFUSED},
        {"", TX_EINVAL},
        {"7480", TX_EINVAL},
        {"127.0.0.1:65536", TX_EINVAL},
        {"127.example:1", TX_EINVAL},
        {"https://127.0.0.1:1", TX_EINVAL},
        {"lo;127.0.0.1:1", TX_EINVAL},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_int_equal(http_guard_load(&guard, &(struct http_settings){.listen = cases[i].listen}, &error),
                         cases[i].rc);
}

TEST(test_host_names)
{
    static const char *const known[] = {"localhost",      "localhost:9", "[::1]",      "[::1]:80",
                                        "192.0.2.1:7480", "a.example",   "B.Example:1"};
    static const char *const unknown[] = {
        "", ":80", "a", "a.example.org", "localhost.example", "127.0.0.1.example", "x;127.0.0.1", "a.example:x",
        "["};
    struct http_settings settings = {.listen = "localhost:1", .hosts = "a.example, b.example,"};

    assert_int_equal(http_guard_load(&guard, &settings, &error), TX_OK);
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        assert_true(http_guard_knows_host(&guard, known[i]));
    for (size_t i = 0; i < sizeof unknown / sizeof *unknown; i++)
        assert_false(http_guard_knows_host(&guard, unknown[i]));
    settings.hosts = "a.example:7480";
    assert_int_equal(http_guard_load(&guard, &settings, &error), TX_EINVAL);
}

static int load_token_file(const char *content, mode_t mode)
{
    int fd = memfd_create("token", MFD_CLOEXEC), rc;
    char path[32];

    assert_int_equal(dprintf(fd, "%s", content), strlen(content));
    assert_int_equal(fchmod(fd, mode), 0);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    rc = http_guard_load(&guard, &(struct http_settings){.listen = "*:1", .token_file = path}, &error);
    close(fd);
    return rc;
}

TEST(test_token_files_as_editors_save_them)
{
    static const char *const files[] = {TOKEN, "\xef\xbb\xbf" TOKEN "\r\n", "\n " TOKEN " \n\n"};

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        assert_int_equal(load_token_file(files[i], 0600), TX_OK);
        assert_true(http_guard_admits(&guard, TOKEN));
        assert_false(http_guard_admits(&guard, "0123456789abcdef"));
        assert_false(http_guard_admits(&guard, ""));
        assert_false(http_guard_admits(&guard, NULL));
    }
}

TEST(test_unusable_token_files)
{
    static const char *const files[] = {"", "short", "Bearer " TOKEN, TOKEN "\n" TOKEN, "\xff\xfe" TOKEN};

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        assert_int_equal(load_token_file(files[i], 0600), TX_EINVAL);
        assert_non_null(strstr(error.msg, "http_token_file: "));
        assert_null(strstr(error.msg, TOKEN));
    }
    assert_int_equal(load_token_file(TOKEN, 0644), TX_EREFUSED);
}

TEST(test_which_callers_get_the_page_without_tls)
{
    static const struct {
        const char *caller;
        bool is_served;
    } cases[] = {
        {"tcp://127.0.0.6:1", true},          {"tcp://[::1]:1", true},
        {"tcp://[::ffff:127.0.0.1]:1", true}, {"tcp://192.0.2.127:1", false},
        {"tcp://[fd00::7f00:1]:1", false},    {"tcp://[::ffff:192.0.2.1]:1", false},
    };
    const struct http_guard coordinator = {.has_token = true, .has_page = true}, agent = {.has_token = true};
    struct endpoint p;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_true(endpoint_parse(&p, cases[i].caller));
        assert_int_equal(http_guard_page_refusal(&coordinator, "/api/locks", p.found) == NULL,
                         cases[i].is_served);
        assert_null(http_guard_page_refusal(&coordinator, "/metrics", p.found));
        assert_null(http_guard_page_refusal(&agent, "/", p.found));
    }
}
