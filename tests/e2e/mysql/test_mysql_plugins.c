/* test_mysql_plugins: a process's first logins run in parallel, and all need the same authentication plugin. */
#include <dlfcn.h>

#include "tests/lib/kits/rm_mariadb_kit.h"

enum { RESOURCES = 4 };

/* Delays the plugin, as a cold disk would. */
__attribute__((visibility("default"))) void *dlopen(const char *path, int flags)
{
    void *(*next)(const char *, int);

    *(void **)&next = dlsym(RTLD_NEXT, "dlopen");
    if (path != NULL && strstr(path, "sha256_password") != NULL)
        world_sleep_ms(300);
    return next(path, flags);
}

static long long count_failed_logins(void)
{
    return world_sql_number(bank, "SELECT VARIABLE_VALUE FROM performance_schema.global_status"
                                  " WHERE VARIABLE_NAME = 'Aborted_connects'");
}

static void note_status(void *arg, bool up, const char *error)
{
    (void)error;
    *(bool *)arg = up;
}

SUITE(.open = open_group);

TEST(test_no_first_login_fails)
{
    long long before = count_failed_logins();
    char settings[WORLD_PATH_SIZE];
    struct rm_options options = {
        .loop = &loop, .name = "bank", .settings = settings, .connections = CONNECTIONS, .status = note_status};
    struct rm *all[RESOURCES];
    bool is_up[RESOURCES] = {false};

    world_sql(bank, "ALTER USER assent_agent@127.0.0.1 IDENTIFIED WITH sha256_password BY 'secret'");
    world_server_conninfo(bank, "assent_agent password=secret", settings);
    for (int i = 0; i < RESOURCES; i++) {
        options.arg = &is_up[i];
        assert_int_equal(ops->open(&all[i], &options, NULL), TX_OK);
    }
    for (int i = 0; i < RESOURCES; i++)
        turn_until(&is_up[i]);
    assert_int_equal(count_failed_logins(), before);
    for (int i = 0; i < RESOURCES; i++) {
        rm = all[i];
        close_rm();
    }
}
