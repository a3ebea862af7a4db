/* test_secret_denied: what a process without privileges reports about a secret that it may not open. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/secret_file.h"
#include "tests/lib/test.h"

enum { USER = 54321, OTHER = 54322 };

static char directory[] = "/tmp/assent-secret-XXXXXX", path[64];
static bool is_root;

FIXTURE(make_file)
{
    is_root = geteuid() == 0;
    assert_non_null(mkdtemp(directory));
    assert_int_equal(chmod(directory, 0755), 0);
    snprintf(path, sizeof path, "%s/secret", directory);
    assert_int_equal(close(creat(path, 0600)), 0);
}

FIXTURE(remove_file)
{
    assert_int_equal(chmod(directory, 0700) || unlink(path) || rmdir(directory), 0);
}

/* Reads the file as a key, as a token and as a password. */
static void assert_denied(const char *facts, const char *remedy)
{
    const gid_t group = getegid();
    struct tx_error e[3];
    struct identity identity;
    char password[8];
    int rc[3];

    assert_true(!is_root || (setegid(USER) == 0 && seteuid(USER) == 0));
    rc[0] = identity_load(&identity, path, &e[0]);
    rc[1] = secret_file_each_line(path, NULL, NULL, &e[1]);
    rc[2] = secret_file_read_password(path, password, sizeof password, &e[2]);
    assert_true(!is_root || (seteuid(0) == 0 && setegid(group) == 0));
    assert_memory_equal(rc, ((int[]){TX_EREFUSED, TX_EIO, TX_EINVAL}), sizeof rc);
    for (size_t i = 0; i < 3; i++) {
        if (!strstr(e[i].msg, path) || !strstr(e[i].msg, facts) || !strstr(e[i].msg, remedy))
            fail_msg("expected \"%s\" and \"%s\" in: %s", facts, remedy, e[i].msg);
    }
}

SUITE(.open = make_file, .close = remove_file);

TEST(test_the_error_has_owner_mode_and_remedy)
{
    assert_true(!is_root || chown(path, USER, USER) == 0);
    assert_int_equal(chmod(path, 0200), 0);
    assert_denied("mode 200", "; chmod 600 it");
    if (!is_root) /* only root can give a file away */
        return;
    assert_int_equal(chmod(path, 0440) || chown(path, 0, OTHER), 0);
    assert_denied("Permission denied (owner 0:54322, mode 440; the program runs as 54321:54321)",
                  "give it the program's group and chmod 640 it (Kubernetes: fsGroup, defaultMode 0440)");
    assert_int_equal(chown(path, OTHER, OTHER), 0);
    assert_denied("owner 54322", "chown it to the program's user");
}

TEST(test_a_closed_directory_is_not_blamed_on_the_file)
{
    assert_int_equal(chmod(directory, 0600), 0);
    assert_denied("Permission denied", "directories");
}
