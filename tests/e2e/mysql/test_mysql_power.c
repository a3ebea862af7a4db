/* test_mysql_power: MySQL, with its binary log on, is killed or loses power under load. No commit that a client
 * was told of may be lost, with two phases or with one.
 *
 * The server's data is on an ext4 file system in a loop device, so the test needs root. A power cut shuts that
 * file system down without a flush, which drops all that was not forced to the disk. */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_internal.h"

/* From the kernel's fs/ext4/ext4.h; older kernels do not export them. */
#define SHUT_DOWN _IOR('X', 125, uint32_t)
enum { WITHOUT_FLUSH = 2 };

enum { ROUNDS = 2, PROGRESS = 10, ATTEMPT_LIMIT = 50000, PAUSE_MS = 2, DOWN_MS = 50 };

/* A thread that commits one kind of transaction, in accounts of its own. Each attempt leaves its name in
 * bank_b: in `receipts` for a transfer from bank_a, and in `singles` for a transfer within bank_b. */
static struct worker {
    bool is_remote, is_single;
    pthread_t thread;
    PGconn *pg;
    MYSQL *my;
    atomic_uint committed;
    unsigned n;
    int results[ATTEMPT_LIMIT];
} workers[4];

enum { WORKERS = sizeof workers / sizeof *workers };

static tx_client *client;
static atomic_bool stopping;
static char image[WORLD_PATH_SIZE + 16];

/* The load */

static bool run_in_a(struct worker *w, txn *t, const char *sql)
{
    PGresult *r;
    bool ok;

    if (txn_enlist_pg(t, "bank_a", w->pg, NULL) != TX_OK)
        return false;
    r = PQexec(w->pg, sql);
    ok = PQresultStatus(r) == PGRES_COMMAND_OK;
    PQclear(r);
    return ok;
}

static bool run_in_b(struct worker *w, txn *t, const char *sql)
{
    return w->is_remote ? txn_exec(t, "bank_b", sql, 0, NULL, NULL, NULL) == TX_OK
                        : mysql_query(w->my, sql) == 0;
}

static bool enlist_b(struct worker *w, txn *t)
{
    if (w->my == NULL || mysql_ping(w->my) != 0) {
        mysql_close(w->my);
        w->my = kit_connect_mariadb(world_server_port(kit.bank[1]));
    }
    return w->my != NULL && txn_enlist_mariadb(t, "bank_b", w->my, NULL) == TX_OK;
}

static bool work(struct worker *w, txn *t)
{
    int from = (int)(w - workers) + 1, to = from + WORKERS;
    char take[96], give[96], note[96], both[200];

    snprintf(take, sizeof take, "UPDATE accounts SET balance = balance - 1 WHERE id = %d", from);
    snprintf(give, sizeof give, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", to);
    snprintf(note, sizeof note, "INSERT INTO %s VALUES ('%d%06u')", w->is_single ? "singles" : "receipts", from,
             w->n);
    snprintf(both, sizeof both, "%s; %s", take, note);
    return (w->is_remote || enlist_b(w, t)) && run_in_b(w, t, give) && run_in_b(w, t, note) &&
           (w->is_single ? run_in_b(w, t, take) : run_in_a(w, t, both));
}

static void *run_worker(void *arg)
{
    struct worker *w = arg;

    while (!stopping && w->n < ATTEMPT_LIMIT) {
        int rc = TX_EROLLBACK;
        txn *t;

        if (txn_begin(client, &t, NULL) == TX_OK) {
            rc = work(w, t) ? txn_commit(t, TXN_COMPLETED, NULL) : TX_EROLLBACK;
            txn_free(t);
        }
        w->results[w->n++] = rc;
        w->committed += rc == TX_OK;
        world_sleep_ms(rc == TX_OK ? PAUSE_MS : DOWN_MS);
    }
    return NULL;
}

static bool all_have_committed(void *arg)
{
    (void)arg;
    for (int i = 0; i < WORKERS; i++) {
        if (workers[i].committed < PROGRESS)
            return false;
    }
    return true;
}

static void await_progress(void)
{
    for (int i = 0; i < WORKERS; i++)
        workers[i].committed = 0;
    assert_true(world_wait(2 * KIT_SETTLE_MS, all_have_committed, NULL));
}

FIXTURE(start_load)
{
    client = kit_client(&kit);
    stopping = false;
    for (int i = 0; i < WORKERS; i++) {
        workers[i].is_remote = i % 2 != 0;
        workers[i].is_single = i / 2 != 0;
        workers[i].pg = kit_connect(&kit, 0);
        assert_int_equal(pthread_create(&workers[i].thread, NULL, run_worker, &workers[i]), 0);
    }
}

FIXTURE(stop_load)
{
    if (atomic_exchange(&stopping, true))
        return;
    for (int i = 0; i < WORKERS; i++) {
        pthread_join(workers[i].thread, NULL);
        PQfinish(workers[i].pg);
        mysql_close(workers[i].my);
        workers[i].my = NULL;
    }
    tx_client_close(client);
}

static void assert_results(const struct worker *w)
{
    char name[32],
        *names =
            world_sql_text(kit.bank[1], "SET group_concat_max_len = 1 << 30; SELECT GROUP_CONCAT(name) FROM %s",
                           w->is_single ? "singles" : "receipts");

    for (unsigned k = 0; k < w->n; k++) {
        bool committed = w->results[k] == TX_OK || w->results[k] == TX_ETIMEOUT, found;

        snprintf(name, sizeof name, "%d%06u", (int)(w - workers) + 1, k);
        found = strstr(names, name) != NULL;
        if (w->results[k] != TX_EINDOUBT && (found ? !committed : w->results[k] != TX_EROLLBACK))
            fail_msg("%s is %s, and its result was: %s", name, found ? "committed" : "missing",
                     tx_strerror(w->results[k]));
    }
    free(names);
}

/* The disk */

static void run_script(const char *script)
{
    struct world_output o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", script, image, kit.bank[1]->data));

    if (o.code != 0)
        fail_msg("%s: %s%s(this test needs root, mkfs.ext4 and loop devices)", script, o.text, o.error);
    world_output_release(&o);
}

static void mount_disk(void)
{
    run_script("mount -n -o loop \"$0\" \"$1\"");
}

/* The server is dead. A file that is written now must not survive, or the cut would prove nothing. */
static void cut_power(void)
{
    char path[WORLD_PATH_SIZE + 16];
    struct stat disk, outside;
    int fd;

    snprintf(path, sizeof path, "%s/unforced", kit.bank[1]->data);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(fstat(fd, &disk), 0);
    assert_int_equal(stat(image, &outside), 0);
    assert_true(disk.st_dev != outside.st_dev); /* never the machine's own file system */
    assert_int_equal(write(fd, "x", 1), 1);
    assert_int_equal(ioctl(fd, SHUT_DOWN, &(uint32_t){WITHOUT_FLUSH}), 0);
    close(fd);
    assert_int_equal(umount(kit.bank[1]->data), 0);
    mount_disk();
    assert_true(stat(path, &disk) != 0 || disk.st_size == 0);
}

FIXTURE(open_group)
{
    world_sql(kit.bank[1], "CREATE TABLE singles (name varchar(100) PRIMARY KEY)");
    world_server_kill(kit.bank[1]);
    snprintf(image, sizeof image, "%s/disk", world_dir(kit.world));
    run_script("PATH=$PATH:/usr/sbin:/sbin; mkfs.ext4 -q -d \"$1\" \"$0\" 512M");
    mount_disk();
    world_server_give(kit.world, kit.bank[1]->data);
    world_server_start(kit.bank[1]);
    kit_await_agents(&kit);
}

/* The tests */

static void survive(bool loses_power)
{
    await_progress();
    for (int i = 0; i < ROUNDS; i++) {
        world_server_kill(kit.bank[1]);
        if (loses_power)
            cut_power();
        world_server_start(kit.bank[1]);
        await_progress();
    }
    stop_load(NULL);
    kit_assert_sound(&kit);
    for (int i = 0; i < WORKERS; i++)
        assert_results(&workers[i]);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

FIXTURE(close_group)
{
    if (image[0] != '\0')
        (void)umount2(kit.bank[1]->data, MNT_DETACH);
}

KIT(.mariadb = true, .settings = WORLD_ARGS("log-bin=binlog"), .no_reset = true);
SUITE(.open = open_group, .close = close_group, .set_up = start_load, .tear_down = stop_load);

TEST(test_kill)
{
    survive(false);
}

TEST(test_power_cut)
{
    survive(true);
}

ON_START(enter_namespace)
{
    world_private_mounts();
    mysql_library_init(0, NULL, NULL); /* not thread-safe, so it runs before the threads start */
}
