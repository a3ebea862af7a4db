/* test_sample_folders: this version sets up a blank machine from each folder that a release's setup has
 * written. A folder names addresses, so that machine has a private network. */
#include <unistd.h>

#include "libtx/shared/net/keys.h"
#include "tests/e2e/stored/lists.h"
#include "tests/lib/kits/samples_kit.h"

/* A new machine writes its files, and then finds nobody to join. A saved folder restores the group, which then
 * commits. The daemons end with the script, because it is the first process of its namespace. */
static const char script[] =
    "folder=$2 address=$3 password=$4 node=$PWD/node; PATH=${1%/*}:$PATH:/usr/sbin; exec 2>&1;"
    "unset ASSENT_IDENTITY ASSENT_KEYS; ip link set lo up; ip address add $address/32 dev lo;"
    "setup() { txadmin setup --timeout 50s --directory $node --join $folder \"$@\"; };"
    "if [ $folder = folder-group ]; then setup || exit 0; fi;"
    "redis-server --bind $address --protected-mode no --appendonly yes --appendfsync always"
    " --user assent_agent on \">$password\" '~*' '&*' +@all >redis.log &"
    "until redis-cli -h $address ping; do sleep 0.1; done;"
    "mkdir $node; echo \"restore = $PWD/folder-backup\" >$node/txcoordd.conf; setup --replace;"
    "txadmin --identity $node/app.key --keys $node/keys exec --on jobs -c 'SET greeting hello';"
    "echo Redis has $(redis-cli -h $address get greeting)";

static const char *find_password(const struct section *s)
{
    const struct fact *f = s->facts;

    while (strcmp(f->word[0], "password") != 0)
        f++;
    return f->word[1];
}

static void set_up_machine(const struct section *s)
{
    const char *folder = s->heading.word[1];
    const char *expected =
        strcmp(folder, "folder-group") == 0 ? "no other coordinator accepts a connection" : "Redis has hello";
    char txadmin[WORLD_PATH_SIZE];
    struct world_output o = world_run(
        kit.world,
        WORLD_ARGS("/usr/bin/env", "unshare", geteuid() == 0 ? "--fork" : "--map-root-user", "--net", "--pid",
                   "--mount-proc", "--fork", "--kill-child", "bash", "-ec", script, "bash",
                   world_program(kit.world, "txadmin", txadmin), folder, s->heading.word[2], find_password(s)));

    if (strstr(o.text, expected) == NULL) {
        fprintf(stderr, "%s%s", o.text, o.error);
        fail_msg("expected \"%s\"", expected);
    }
    world_output_release(&o);
}

static void check_fact(const struct fact *f)
{
    char key[KEY_TEXT_SIZE], who[WORLD_NAME_SIZE];

    if (strcmp(f->word[0], "public") == 0) {
        snprintf(who, sizeof who, "node/%.*s", (int)strcspn(f->word[1], "."), f->word[1]);
        assert_string_equal(world_public_key(kit.world, who, key), f->word[2]);
    } else if (strcmp(f->word[0], "trusts") == 0) {
        shell("grep -F -e '%s' node/keys", f->rest[1]);
    } else if (strcmp(f->word[0], "password") == 0) {
        assert_string_equal(shell("cat node/redis.pass"), f->word[1]);
    } else {
        assert_string_equal(f->word[0], "setting");
        assert_string_equal(
            shell("sed -n \"s|$PWD/node|DIRECTORY|; s/\\\"//g; s/^%s = //p\" node/%s", f->word[2], f->word[1]),
            f->rest[3]);
    }
}

static void test_folder(void **state)
{
    const struct section *s = *state;

    shell("tar -xmf '%s' --no-same-owner --wildcards 'folder-*'", s->archive);
    set_up_machine(s);
    for (size_t i = 0; i < s->n; i++)
        check_fact(&s->facts[i]);
}

FIXTURE(open_directory)
{
    kit.world = world_new(&(struct world_options){.name = "folders", .fail = kit_fail});
}

SUITE(.set_up = open_directory, .tear_down = close_kit);

MORE_TESTS(add_folders)
{
    lists_add_tests("password", "installs", test_folder);
}
