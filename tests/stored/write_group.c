/* write_group: lets this version store one of everything, and lists what it has stored. README.md describes the
 * result, which goes into the directory $ASSENT_SAMPLE. */
#include <cjson/cJSON.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/net/keys.h"
#include "tests/lib/kits/samples_kit.h"
#include "tests/lib/world/sqlite_stock.h"

#define NODE_DATA "node_1.data"

/* The lines of the list so far. Each section of the list repeats those that apply to it. */
enum facts {
    SAVED,   /* a backup has them too */
    UNSAVED, /* only a data directory has them */
    WHOLE,   /* the list itself */
};

static char facts[WHOLE + 1][32768];
static const char *out;
static char mail[WORLD_LINE_SIZE]; /* the ids that Redis must have in the end */
static int nuts = 100;             /* the stock that must be left in the end */

__attribute__((format(printf, 2, 3))) static void note(enum facts to, const char *format, ...)
{
    size_t n = strlen(facts[to]);
    va_list args;

    va_start(args, format);
    n += (size_t)vsnprintf(facts[to] + n, sizeof *facts - n, format, args);
    va_end(args);
    assert_true(n + 1 < sizeof *facts);
    strcpy(facts[to] + n, "\n");
}

static void begin_section(const char *heading, bool is_directory)
{
    note(WHOLE, "\n%s\n%s%s", heading, facts[SAVED], is_directory ? facts[UNSAVED] : "");
    facts[WHOLE][strlen(facts[WHOLE]) - 1] = '\0';
}

static void write_file(const char *name, const char *text)
{
    char path[2 * WORLD_PATH_SIZE];
    FILE *f;

    snprintf(path, sizeof path, "%s/%s", out, name);
    f = fopen(path, "w");
    assert_true(f != NULL && fputs(text, f) >= 0 && fclose(f) == 0);
}

static void admin(const char *const *args)
{
    kit_await_admin(&kit, args, 0, "");
}

/* The coordinator */

/* Copies the stopped node's data directory into the sample. */
static void keep_data(const char *name)
{
    world_process_kill(kit.node[1]);
    shell("cp -a " NODE_DATA " '%s/%s'", out, name);
}

static void add_keys(const char *suffix)
{
    char name[32], key[KEY_TEXT_SIZE];

    snprintf(name, sizeof name, "agent_%s", suffix);
    world_identity_make(kit.world, name, key);
    admin(WORLD_ARGS("key", "add", name, "agent", key, "bank_a"));
    admin(WORLD_ARGS("key", "add", name, "agent", key, "bank_b"));
    note(SAVED, "key %s %s agent bank_a,bank_b", name, key);

    snprintf(name, sizeof name, "revoked_%s", suffix);
    world_identity_make(kit.world, name, key);
    admin(WORLD_ARGS("key", "add", name, "client", key));
    admin(WORLD_ARGS("key", "revoke", name, "--yes"));
    note(SAVED, "revoked %s %s", name, key);

    snprintf(name, sizeof name, "client_%s", suffix);
    world_identity_make(kit.world, name, key);
    admin(WORLD_ARGS("key", "add", name, "client", key, "bank_a,jobs"));
    admin(WORLD_ARGS("key", "withdraw", name, "jobs"));
    note(SAVED, "granted %s %s bank_a jobs", name, key);
}

static void add_lock(const char *name)
{
    note(UNSAVED, "lock %s %s", name, sample_apply(NULL, WORLD_ARGS(SAMPLE_HOUR, "lock", name)));
}

static void add_join_term(void)
{
    note(UNSAVED, "join-term %llu", sample_join());
}

static void add_declared(const char *name)
{
    admin(WORLD_ARGS("resource", "add", name, "postgresql", "host=db.invalid dbname=old"));
    admin(WORLD_ARGS("resource", "alter", name, "host=db.invalid dbname=new"));
    note(SAVED, "declared %s postgresql host=db.invalid dbname=new", name);
}

/* Starts a further PostgreSQL server and its agent, which the test does not have. */
static struct world_server *add_server(const char *resource, struct world_process **agent)
{
    struct world_server *s = world_server_new(kit.world, resource, NULL);
    char name[WORLD_NAME_SIZE];

    world_sql(s, "SET ROLE app; CREATE TABLE receipts (name text)");
    snprintf(name, sizeof name, "agent_%s", resource);
    *agent = world_agent_new(kit.world, name, &s, 1, NULL);
    world_process_start_ready(*agent, NULL);
    sample_await_up(resource);
    return s;
}

static void add_drained(const char *resource)
{
    struct world_process *agent;

    add_server(resource, &agent);
    admin(WORLD_ARGS("resource", "drain", resource));
    world_process_kill(agent);
    note(UNSAVED, "drained %s", resource);
}

/* Writes entries that compress well until the node takes a snapshot. */
static void force_snapshot(void)
{
    unsigned before = world_process_count_logged(kit.node[1], "event=snapshot");
    char settings[512];

    admin(WORLD_ARGS("resource", "add", "filler", "postgresql", "dbname=filler"));
    for (int i = 0; world_process_count_logged(kit.node[1], "event=snapshot") == before; i++) {
        assert_true(i < 2000);
        snprintf(settings, sizeof settings, "dbname=%0400d", i % 2);
        admin(WORLD_ARGS("resource", "alter", "filler", settings));
    }
    admin(WORLD_ARGS("resource", "remove", "filler", "--yes"));
    note(SAVED, "removed filler");
}

/* Transactions */

static void start_agent(enum sample_resource r, const char *kind)
{
    world_process_start_ready(agents[r], NULL);
    sample_await_up(sample_names[r]);
    note(SAVED, "resource %s %s", sample_names[r], kind);
}

/* Runs the application on each resource in `mask`. Returns the id in `id`. */
static void transact(const char *session_ms, const char *action, unsigned mask, const char *crash, char *id)
{
    const char *args[SAMPLE_RESOURCES + 3] = {session_ms, action};
    bool commits = strcmp(action, "refuse") != 0;
    size_t n = 2;

    for (int r = 0; r < SAMPLE_RESOURCES; r++) {
        if (mask & 1u << r)
            args[n++] = branches[r];
    }
    snprintf(id, KIT_ID_SIZE, "%.95s", sample_apply(crash, args));
    if (commits && mask & 1u << JOBS)
        strcat(strcat(mail, " "), id);
    if (commits && mask & 1u << STOCK)
        nuts--;
}

static void commit(unsigned mask)
{
    char id[KIT_ID_SIZE];

    transact(SAMPLE_HOUR, "commit", mask, NULL, id);
    sample_await_end(id);
}

static void note_prepared_in_postgresql(enum facts to, enum sample_resource r, const char *id, const char *fate)
{
    char *gid = world_sql_text(servers[r], "SELECT gid FROM pg_prepared_xacts WHERE gid LIKE '%%-%s-%%'", id);

    assert_string_not_equal(gid, "");
    note(to, "prepared %s %s %s %s", sample_names[r], id, fate, gid);
    free(gid);
}

/* Runs a query in MariaDB, and returns its rows as lines. */
static const char *query_mariadb(const char *sql)
{
    char program[WORLD_PATH_SIZE];

    return shell("%s --no-defaults -N -r -h 127.0.0.1 -P %u -u root -e \"%s\"",
                 world_server_program(servers[BANK_M], "mysql", program), world_server_port(servers[BANK_M]),
                 sql);
}

#define RECEIPT_VALUES "CONCAT('(0x', HEX(gid), ', ', thread, ', FROM_UNIXTIME(', UNIX_TIMESTAMP(at), '))')"

/* The branch must be the server's only one. It has the newest receipt, which is not committed yet. */
static void note_prepared_in_mariadb(const char *id)
{
    char xid[256];

    assert_int_equal(world_prepared_count(servers[BANK_M]), 1);
    assert_int_equal(sscanf(query_mariadb("XA RECOVER FORMAT = 'SQL'"), "%*s %*s %*s %255s", xid), 1);
    note(SAVED, "prepared bank_m %s commit %s %s", id, xid,
         query_mariadb("SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;"
                       "SELECT " RECEIPT_VALUES " FROM assent.receipt ORDER BY at DESC LIMIT 1"));
}

static void note_decided(const char *id)
{
    note(SAVED, "decided %s checkout", id);
}

/* Leaves a transaction that is committed in bank_a, where only its evidence shows that. */
static void leave_half_committed(void)
{
    char id[KIT_ID_SIZE];

    world_process_kill(agents[BANK_M]);
    transact(SAMPLE_HOUR, "commit", 1 << BANK_A | 1 << BANK_M, "client.decided", id);
    UNTIL (world_prepared_count(servers[BANK_A]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    note_decided(id);
    note_prepared_in_mariadb(id);
}

static void give_up_branch(const char *resource)
{
    char conninfo[WORLD_PATH_SIZE], branch[WORLD_LINE_SIZE], id[KIT_ID_SIZE];
    struct world_process *agent;
    struct world_server *lost;

    lost = add_server(resource, &agent);
    world_process_kill(agent);
    snprintf(branch, sizeof branch, "%s=%s", resource, world_server_conninfo(lost, "app", conninfo));
    snprintf(id, sizeof id, "%.95s",
             sample_apply("client.decided", WORLD_ARGS(SAMPLE_HOUR, "commit", branches[BANK_B], branch)));
    world_server_stop(lost);
    UNTIL (world_prepared_count(servers[BANK_B]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    admin(WORLD_ARGS("resource", "abandon", resource, "--yes"));
    note(SAVED, "given-up %s %s", id, resource);
}

/* Leaves in the journal a commit that the store has, a rollback, and later commits that the store has lost. */
static void fill_journal(void)
{
    char id[KIT_ID_SIZE];

    start_agent(STOCK, "service");
    sqlite_stock_sql(kit.world, "INSERT INTO stock VALUES ('nut', 100)");
    commit(1 << BANK_A | 1 << STOCK);
    sqlite_stock_sql(kit.world, ".backup older.db");
    transact(SAMPLE_HOUR, "refuse", 1 << STOCK, NULL, id);
    sample_await_end(id);
}

/* Leaves a decision whose branches are all prepared. Redis waits for the database, whose agent is down. */
static void leave_decided(char *id)
{
    world_process_kill(agents[BANK_A]);
    world_process_kill(agents[BANK_B]);
    world_process_kill(agents[STOCK]);
    world_process_start_ready(agents[STOCK], "ASSENT_CRASH=agent.before_commit=kill");
    sample_await_up("stock");
    strcpy(branches[JOBS], "script");
    transact(SAMPLE_HOUR, "commit", 1 << BANK_A | 1 << BANK_B | 1 << JOBS | 1 << STOCK, "client.decided", id);
    world_process_kill(agents[JOBS]);
    world_process_kill(agents[STOCK]);
    assert_int_equal(world_prepared_count(servers[JOBS]), 1);
    note_decided(id);
    for (enum sample_resource r = BANK_A; r <= BANK_B; r++)
        note_prepared_in_postgresql(SAVED, r, id, "commit");
}

/* Leaves a transaction without a decision, whose session expires soon. */
static void leave_undecided(const char *action, const char *crash, const char *fate)
{
    char id[KIT_ID_SIZE];

    transact("1000", action, 1 << BANK_A | 1 << BANK_B, crash, id);
    for (enum sample_resource r = BANK_A; r <= BANK_B; r++)
        note_prepared_in_postgresql(UNSAVED, r, id, fate);
}

/* The servers' own data */

static void keep_servers(void)
{
    char *keys;

    note(SAVED, "rows bank_m assent.receipt %s",
         query_mariadb("SELECT GROUP_CONCAT(" RECEIPT_VALUES " SEPARATOR ', ') FROM assent.receipt"));
    keys = world_redis_text(servers[JOBS], "EVAL %s 0",
                            "local all = {} for _, key in ipairs(redis.call('KEYS', '*')) do"
                            " all[key] = redis.call('TYPE', key).ok == 'hash'"
                            " and {'HSET', key, unpack(redis.call('HGETALL', key))}"
                            " or {'RPUSH', key, unpack(redis.call('LRANGE', key, 0, -1))} end"
                            " return cjson.encode(all)");
    write_file("jobs.json", keys);
    free(keys);
    note(SAVED, "mail%s", mail);
    note(SAVED, "reserved task");
    shell("cp -a stock.journal '%s'; cp older.db '%s/stock.db'", out, out);
    note(SAVED, "nuts %d", nuts);
    for (int r = BANK_A; r <= BANK_B; r++) {
        assert_true(world_sql_number(servers[r], "SELECT pg_current_xact_id()") < SAMPLE_LAST_XID);
        assert_true(world_sql_number(servers[r], "SELECT '" SAMPLE_LAST_LSN "' - pg_current_wal_insert_lsn()") >
                    0);
    }
}

#define WITNESS_VALUES "CONCAT('(', log, ', ''', resource, ''', ', count, ', ', seal, ')')"

static void note_witness(enum sample_resource r)
{
    char *row = world_sql_text(servers[r], "SELECT " WITNESS_VALUES " FROM assent.witness");

    assert_string_not_equal(row, "");
    note(WHOLE, "rows %s assent.witness %s", sample_names[r], row);
    free(row);
}

/* Commits until the resource's witness count has risen. */
static void raise_witness(enum sample_resource r)
{
    static const char sql[] = "SELECT COALESCE(SUM(count), 0) FROM assent.witness";
    long long count = world_sql_number(servers[r], sql);

    UNTIL (world_sql_number(servers[r], sql) > count, KIT_SETTLE_MS) {
        commit(1 << BANK_B | 1 << r);
        world_sleep_ms(1500);
    }
}

/* Takes the last position that matches from the bytes of the log. */
static void note_position(const char *resource, const char *pattern)
{
    const char *text =
        shell("cd " NODE_DATA "; cat snapshot-* log-* | LC_ALL=C grep -aoE '%s[ -~]*' | tail -1", pattern);

    assert_string_not_equal(text, "");
    note(WHOLE, "position %s %s", resource, text);
}

/* The steps. Each one goes on where the last one has ended. */

FIXTURE(open_group)
{
    static const char *const flags[] = {"--snapshot_size", "64k", NULL};
    char path[WORLD_PATH_SIZE], key[KEY_TEXT_SIZE];

    out = getenv("ASSENT_SAMPLE");
    assert_non_null(out);
    kit_open(&kit, "sample", &(struct kit_options){.nodes = 2, .no_agents = true, .coordinator_flags = flags});
    setenv("HOME", world_dir(kit.world), 1);
    samples_add_servers();
    world_redis_scripts_file(servers[JOBS], path);
    world_redis_allow(servers[JOBS], "redis.call('RPUSH', KEYS[1], ARGV[1])");
    agents[JOBS] = world_agent_new(kit.world, "agent_jobs", &servers[JOBS], 1, NULL);
    for (int r = BANK_A; r <= BANK_B; r++)
        sample_advance_xid(servers[r], SAMPLE_FIRST_XID);
    kit_make_leader(&kit, 1);
    kit_remove_node(&kit, 2);
    shell("cp keys '%s'; cp node_0.key client.key agent.key service.key operator.key '%s'", out, out);
    note(SAVED, "key operator %s operator", world_public_key(kit.world, "operator", key));
}

SUITE(.open = open_group);

static char early[WHOLE][sizeof *facts]; /* the facts at the time of the early copy */
static char point_target[128];

static void keep_point(void)
{
    cJSON *point = world_admin_json(kit.world, WORLD_ARGS("restore-point", "sample", "--max-pause=5s"), NULL);
    char heading[WORLD_LINE_SIZE];

    assert_true(json_is_true(point, "ok"));
    snprintf(point_target, sizeof point_target, "%s", json_text(point, "target"));
    shell("cp -a \"$(dirname '%s')\" '%s/point'", json_text(point, "ledger"), out);
    snprintf(heading, sizeof heading, "point sample %s %s", basename(json_text(point, "ledger")), point_target);
    begin_section(heading, false);
    cJSON_Delete(point);
}

static void write_early_state(void)
{
    start_agent(BANK_A, "postgresql");
    start_agent(BANK_B, "postgresql");
    add_keys("in_snapshot");
    add_join_term();
    commit(1 << BANK_A | 1 << BANK_B);
    keep_point();
    add_lock("in_snapshot"); /* after the point, which a lock would give another version */
    keep_data("early");
    memcpy(early, facts, sizeof early);
    world_process_start_ready(kit.node[1], NULL);
    kit_await_agents(&kit);
}

static void write_snapshot(void)
{
    start_agent(BANK_M, "mariadb");
    start_agent(JOBS, "redis");
    fill_journal();
    raise_witness(BANK_M);
    commit(~0u);
    add_declared("declared_in_snapshot");
    add_drained("drained_in_snapshot");
    give_up_branch("lost_in_snapshot");
    leave_half_committed();
    force_snapshot();
}

static void write_later_entries(char *decided)
{
    char path[2 * WORLD_PATH_SIZE];
    unsigned snapshots = world_process_count_logged(kit.node[1], "event=snapshot");

    add_keys("in_log");
    add_lock("in_log");
    add_join_term();
    add_declared("declared_in_log");
    add_drained("drained_in_log");
    give_up_branch("lost_in_log");
    raise_witness(BANK_A);
    commit(~(1u << BANK_M));
    leave_decided(decided);
    keep_servers();
    snprintf(path, sizeof path, "%s/backup", out);
    admin(WORLD_ARGS("backup", path));
    begin_section("backup backup", false);

    leave_undecided("commit", "client.all_prepared", "rollback");
    leave_undecided("stage", "client.staged", "commit");
    keep_data("latest");
    assert_int_equal(world_process_count_logged(kit.node[1], "event=snapshot"), snapshots);
    begin_section("data latest", true);
    note_witness(BANK_A);
    note_witness(BANK_M);
    note_position("bank_a", "7000001 1 xid=");
    note_position("bank_m", "1 [0-9]{10}\\.[0-9]+ assent-");
    note_position("jobs", "[0-9a-f]{10} [0-9]{13} assent-");
}

/* The early copy lacks a decision, so it is an old image. */
static void write_old_image(const char *decided)
{
    memcpy(facts, early, sizeof early);
    begin_section("data early", false);
    note_witness(BANK_A);
    note(WHOLE, "old-image");
    note_prepared_in_postgresql(WHOLE, BANK_A, decided, "operator");
}

static void write_restored_point(void)
{
    struct world_process *restored;
    char ledger[2 * WORLD_PATH_SIZE];

    world_node_wipe(kit.world, 1);
    snprintf(ledger, sizeof ledger, "%s", shell("ls '%s'/point/*.ledger", out));
    restored = world_process_make(kit.world, "restored", (const char *const *)kit.node[1]->argv,
                                  WORLD_ARGS("--restore", ledger, "--restore_point", point_target));
    world_process_start_ready(restored, NULL);
    admin(WORLD_ARGS("key", "list"));
    admin(WORLD_ARGS("confirm-restore", "--yes"));
    world_process_kill(restored);
    keep_data("restored");
    begin_section("data restored", false);
    note(WHOLE, "confirmed");
}

/* Keeps a restore in place as a log entry, and then inside a snapshot. */
static void write_restore_in_place(void)
{
    shell("rm -r " NODE_DATA "; cp -a '%s/early' " NODE_DATA "; touch " NODE_DATA "/old-image", out);
    world_process_start_ready(kit.node[1], NULL);
    UNTIL (*shell("find " NODE_DATA " -name old-image") == '\0', KIT_SETTLE_MS)
        world_sleep_ms(20);
    keep_data("in-place");
    begin_section("data in-place", false);
    note(WHOLE, "old-image");

    world_process_start_ready(kit.node[1], NULL);
    force_snapshot();
    keep_data("in-place-snapshot");
    begin_section("data in-place-snapshot", false);
    note(WHOLE, "old-image");
}

TEST(write_sample)
{
    char decided[KIT_ID_SIZE];

    note(WHOLE, "# What release %s has stored in %s.tar.xz. README.md explains the lines.", TX_VERSION,
         TX_VERSION);
    write_early_state();
    write_snapshot();
    write_later_entries(decided);
    write_old_image(decided);
    write_restored_point();
    write_restore_in_place();
    shell("mkdir '%s/sql'; cd '%s/../../sql'; cp setup-postgresql.sql setup-mariadb.sql '%s/sql'", out,
          kit.world->build, out);
    note(WHOLE, "\nscripts sql\nscript setup-postgresql.sql\nscript setup-mariadb.sql");
    write_file("list", facts[WHOLE]);
}
