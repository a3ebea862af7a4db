/* test_standard_output: the commands that write their data to standard output: keygen, settings and backup -.
 */
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

enum { DONE = 0, REFUSED = 1, USAGE = 2, SILENCE = 4 };

FIXTURE(open_world)
{
    kit.world = world_new(&(struct world_options){.name = "output", .no_fsync = true, .fail = kit_fail});
}

FIXTURE(close_world)
{
    assert_true(world_free(kit.world, false));
}

/* Runs txadmin in the world's directory. `words` is the rest of a shell command. */
static void assert_shell(const char *words, int code, const char *error)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], script[WORLD_LINE_SIZE];
    struct world_output o;

    snprintf(script, sizeof script, "p=$(realpath \"$1\") && cd \"$0\" && \"$p\" --identity \"$2\" %s", words);
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", script, world_dir(kit.world),
                                        world_program(kit.world, "txadmin", program),
                                        world_identity(kit.world, "operator", key)));
    if (o.code != code || strstr(o.error, error) == NULL || *o.text != '\0')
        fail_msg("%s: exit code %d: %s%s", words, o.code, o.text, o.error);
    world_output_release(&o);
}

static void assert_needs_a_sound_output(const char *command)
{
    int terminal = posix_openpt(O_RDWR | O_NOCTTY | O_NONBLOCK);
    char words[WORLD_LINE_SIZE], byte;

    assert_true(terminal >= 0 && grantpt(terminal) == 0 && unlockpt(terminal) == 0);
    snprintf(words, sizeof words, "%s >%s", command, ptsname(terminal));
    assert_shell(words, USAGE, "to a terminal");
    assert_true(read(terminal, &byte, 1) <= 0);
    close(terminal);
    snprintf(words, sizeof words, "%s >/dev/full", command);
    assert_shell(words, REFUSED, "No space left on device");
    snprintf(words, sizeof words, "%s >&-", command);
    assert_shell(words, USAGE, "closed");
    snprintf(words, sizeof words, "%s --json", command);
    assert_shell(words, USAGE, "--json");
}

SUITE(.set_up = open_world, .tear_down = close_world);

TEST(test_backup)
{
    char path[WORLD_PATH_SIZE];

    kit.node[1] = world_node_new(kit.world, 1, true, NULL);
    assert_shell("backup - --timeout=200ms", SILENCE, "no coordinator");
    world_node_begin(kit.world, kit.node[1], 1);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "stock", "service"), DONE, "");
    assert_needs_a_sound_output("backup -");
    assert_shell("backup - >piped && test ! -e ./-", DONE, "as of log index");
    assert_shell("backup ./- >message && test -s ./-", DONE, "");
    world_process_kill(kit.node[1]);
    snprintf(path, sizeof path, "%s/piped", world_dir(kit.world));
    world_node_restore(kit.world, kit.node[1], 1, path);
    kit_assert_admin(&kit, WORLD_ARGS("resources"), DONE, "stock");
}

TEST(test_settings_are_read_as_a_daemon_reads_them)
{
    assert_shell(
        "--version >/dev/null; printf '\\357\\273\\277a = 1\\r\\n# b = 2\\r\\n c=\"/x # y = z\" # c\\r\\n"
        "d = 1\\r\\nd =\\r\\na = 3' >conf; ASSENT_TLS=off \"$p\" settings conf >out && "
        "printf 'c = /x # y = z\\na = 3\\n' | cmp - out",
        DONE, "");
    assert_shell("--json settings conf | tr -d '\\t\\n' | grep -q '\"settings\":{\"c\":\"/x # y = z\",'", DONE,
                 "");
    assert_shell("--version >/dev/null; echo >>conf; echo nonsense >>conf; \"$p\" settings conf", REFUSED,
                 "conf:7: ");
    assert_shell("settings missing", REFUSED, "cannot read missing");
}

TEST(test_keygen_refusals)
{
    assert_needs_a_sound_output("keygen --kubernetes assent");
    assert_shell("keygen --kubernetes Assent", USAGE, "not a valid name");
    assert_shell("keygen --kubernetes=-a", USAGE, "not a valid name");
    assert_shell("keygen --kubernetes a-", USAGE, "not a valid name");
    assert_shell("keygen --kubernetes 'a\"\n b: c'", USAGE, "not a valid name");
    assert_shell("keygen --kubernetes $(printf %054d 1)", USAGE, "not a valid name");
    assert_shell("keygen --kubernetes $(printf %053d 1) | grep -q 'instance: \"0*1\"'", DONE, "");
    assert_shell("keygen --kubernetes assent file", USAGE, "no FILE");
    assert_shell("keygen", USAGE, "keygen FILE");
}

static void assert_keys_mode(mode_t mask, const char *before, mode_t expected)
{
    char words[WORLD_LINE_SIZE], path[WORLD_PATH_SIZE];
    mode_t own_mask = umask(mask);
    struct stat st;

    snprintf(words, sizeof words,
             "keygen other.key >other && rm -f other.key a.key keys && %s && \"$p\" keygen a.key --name a "
             "--role client >>keys",
             before);
    assert_shell(words, DONE, "");
    umask(own_mask);
    snprintf(path, sizeof path, "%s/keys", world_dir(kit.world));
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, expected);
}

TEST(test_a_new_keys_file_is_accepted_under_any_umask)
{
    assert_keys_mode(002, "true", 0644);
    assert_keys_mode(000, "true", 0644);
    assert_keys_mode(077, "true", 0600);
}

/* Somebody else may have added a key already, so the file must stay refused. */
TEST(test_an_older_keys_file_keeps_its_mode)
{
    assert_keys_mode(002, "echo '# ours' >keys", 0664);
}

static const char *mounted(const char *secret, const char *file, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%.300s/%s.%s", world_dir(kit.world), secret, file);
    return out;
}

/* Writes each value of each Secret to the file that mounted() names. Returns their number. */
static unsigned mount_secrets(char *yaml)
{
    char secret[64] = "", file[64], encoded[4096], path[WORLD_PATH_SIZE], *rest;
    unsigned n = 0;
    bool is_data = false;

    for (char *line = strtok_r(yaml, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        uint8_t value[sizeof encoded];
        size_t size;
        int fd;

        is_data = *line == ' ' ? is_data : strcmp(line, "data:") == 0;
        if (sscanf(line, " name: \"shop-%63[^\"]", secret) == 1 || !is_data ||
            sscanf(line, " %63[^:]: %4095s", file, encoded) != 2)
            continue;
        assert_int_equal(sodium_base642bin(value, sizeof value, encoded, strlen(encoded), NULL, &size, NULL,
                                           sodium_base64_VARIANT_ORIGINAL),
                         0);
        fd = open(mounted(secret, file, path), O_WRONLY | O_CREAT | O_EXCL, 0400);
        assert_int_equal(write(fd, value, size), size);
        close(fd);
        n++;
    }
    return n;
}

#define AS(secret, file) "--identity", mounted(secret, file, key), "--keys", mounted(secret, "keys", keys)

TEST(test_the_secrets_run_an_installation)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("keygen", "--kubernetes", "shop"));
    struct world_server *bank = world_server_new(kit.world, "bank", NULL);
    char key[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE], file[16];

    assert_int_equal(o.code, DONE);
    assert_string_equal(o.error, "");
    assert_int_equal(mount_secrets(o.text), 15);
    world_output_release(&o);
    for (unsigned id = 1; id <= 5; id++) {
        snprintf(file, sizeof file, "node%u.key", id);
        kit.node[id] = world_node_new(kit.world, id, true, WORLD_ARGS(AS("coordinator", file)));
        world_process_start(kit.node[id], NULL);
        if (id == 1)
            world_process_start(
                world_agent_new(kit.world, "agent", &bank, 1, WORLD_ARGS(AS("agent", "agent.key"))), NULL);
        if (id % 2 == 0)
            continue;
        kit_assert_admin(&kit,
                         WORLD_ARGS(AS("operator", "operator.key"), "node", "form", "--create",
                                    world_coordinators(kit.world)),
                         DONE, "All listed nodes are members");
        kit_await_admin(&kit, WORLD_ARGS(AS("spare-operator", "operator.key"), "doctor"), DONE, "9 are active");
        kit_await_admin(&kit, WORLD_ARGS(AS("operator", "operator.key"), "doctor"), DONE, "served by agent");
    }
    kit_assert_admin(&kit, WORLD_ARGS(AS("client", "client.key"), "lock", "a", "--", "echo", "locked"), DONE,
                     "locked");
}
