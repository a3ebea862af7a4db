/* test_keys: keys are generated, added, used, rotated and revoked. Callers and coordinators without a trusted
 * key are refused. */
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/keys_kit.h"

static struct line line; /* too large for the stack */

FIXTURE(open_group)
{
    open_world("keys");
}

static void restart(void)
{
    assert_int_equal(world_process_stop(coordinator), 0);
    world_process_start_ready(coordinator, NULL);
}

/* Files */

static const char *in_world(const char *name, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/%s", world_dir(world), name);
    return out;
}

SUITE(.open = open_group);

TEST(test_keygen)
{
    char file[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE], line_text[256];
    struct key_entry entry;
    struct world_output o;
    struct stat st;

    in_world("made.key", file);
    o = world_admin(world, WORLD_ARGS("keygen", file, "--name", "bank_a", "--role", "agent", "--resources",
                                      "bank_a,bank_b"));
    assert_int_equal(o.code, DONE);
    assert_int_equal(stat(file, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
    key_of("made", text);
    snprintf(line_text, sizeof line_text,
             "# for a keys file; or at run time: txadmin key add bank_a agent %s bank_a,bank_b\n"
             "bank_a agent %s bank_a,bank_b\n",
             text, text);
    assert_string_equal(o.text, line_text);
    assert_int_equal(key_entry_parse(strchr(o.text, '\n') + 1, &entry, NULL), TX_OK);
    world_output_release(&o);
    assert_admin(WORLD_ARGS("key", "show", file), DONE, text);
    assert_admin(WORLD_ARGS("keygen", file), REFUSED, "never overwritten");
    assert_admin(WORLD_ARGS("key", "show", file), DONE, text);
    assert_admin(WORLD_ARGS("keygen", in_world("other.key", file), "--name", "a"), USAGE, "--role");
    assert_admin(WORLD_ARGS("keygen", file, "--name", "a", "--role", "king"), USAGE, "operator");
    assert_admin(WORLD_ARGS("keygen", file, "--name", "a", "--role", "agent"), USAGE, "resources");
    assert_int_equal(access(file, F_OK), -1);
    assert_admin(WORLD_ARGS("keygen", in_world("no/such/dir", file)), REFUSED, "no/such/dir");
}

TEST(test_a_key_that_others_can_read)
{
    char file[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE];

    world_identity_make(world, "open", text);
    assert_int_equal(chmod(world_identity(world, "open", file), 0644), 0);
    assert_status_as("open", USAGE, "chmod 600");
    assert_admin(WORLD_ARGS("key", "show", file), REFUSED, "chmod 600");
}

/* Keys that are refused */

TEST(test_a_wrong_key)
{
    char text[KEY_TEXT_SIZE], words[128];

    world_identity_make(world, "eve", text);
    assert_status_as("eve", DENIED, "does not know this program's key|txadmin key add");
    snprintf(words, sizeof words, "key=%.8s act=handshake outcome=denied", text);
    assert_true(audited(words) > 0);
    assert_false(line_open(&line, "eve"));
    assert_non_null(strstr(channel_why(&line.channel), "does not know"));
    line_close(&line);
}

/* Authentication is mutual: the server must prove that it is a coordinator. */
TEST(test_an_untrusted_coordinator)
{
    char keys[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE], entry[256];
    FILE *f = fopen(in_world("other-keys", keys), "w");

    assert_non_null(f);
    snprintf(entry, sizeof entry, "elsewhere coordinator %s\nnode_0 client %s\n", key_of("node_5", text),
             "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAI");
    fputs(entry, f);
    fclose(f);
    assert_admin(WORLD_ARGS("--keys", keys, "status"), DENIED, "is not in the keys file");
    /* Now the key is in the file, but with another role. */
    f = fopen(keys, "w");
    snprintf(entry, sizeof entry, "node_0 client %s\n", key_of("node_0", text));
    fputs(entry, f);
    fclose(f);
    assert_admin(WORLD_ARGS("--keys", keys, "status"), DENIED,
                 "is not in the keys file, or lacks the required role");
}

TEST(test_clear_text)
{
    assert_admin(WORLD_ARGS("--insecure", "status"), DENIED, "requires encryption");
    assert_admin(WORLD_ARGS("--insecure", "--coordinators", "tcp://233.252.0.1:7401", "status"), USAGE,
                 "loopback");
}

/* Adding and revoking keys */

TEST(test_keys_from_a_file_have_a_plausible_age)
{
    cJSON *answer = world_admin_json(world, WORLD_ARGS("key", "list"), NULL), *key;
    const cJSON *keys = cJSON_GetObjectItem(answer, "keys");

    assert_true(cJSON_GetArraySize(keys) > 0);
    cJSON_ArrayForEach(key, keys)
    {
        assert_false(cJSON_GetNumberValue(cJSON_GetObjectItem(key, "added_ms")) > 365 * 86400e3);
    }
    cJSON_Delete(answer);
}

TEST(test_a_key_is_added_while_it_runs)
{
    char text[KEY_TEXT_SIZE], words[256];

    world_identity_make(world, "guest", text);
    assert_status_as("guest", DENIED, "does not know");
    assert_admin(WORLD_ARGS("key", "add", "guest", "observer", text), DONE, "guest");
    assert_status_as("guest", DONE, "leader");
    assert_admin(WORLD_ARGS("key", "list"), DONE, text);
    snprintf(words, sizeof words, "act=key_add what=guest public=%s roles=observer outcome=ok", text);
    assert_int_equal(audited(words), 1);
    /* A key cannot be added twice, even with another name and role. */
    assert_admin(WORLD_ARGS("key", "add", "guest", "observer", text), REFUSED, "already exists");
    assert_admin(WORLD_ARGS("key", "add", "visitor", "operator", text), REFUSED, "already exists");
    assert_status_as("guest", DONE, "leader");
    restart();
    assert_status_as("guest", DONE, "leader");
}

TEST(test_what_is_no_key)
{
    char text[KEY_TEXT_SIZE];

    key_of("guest", text);
    assert_admin(WORLD_ARGS("key", "add", "x", "observer", "no-key"), USAGE, "not a public key");
    assert_admin(WORLD_ARGS("key", "add", "x", "king", text), USAGE, "roles are");
    assert_admin(WORLD_ARGS("key", "add", "x", "agent", text), USAGE, "resources");
    assert_admin(WORLD_ARGS("key", "add", "x", "observer", text, "bank_a"), USAGE,
                 "only the roles agent and client");
    assert_admin(WORLD_ARGS("key", "add", "x y", "client", text), USAGE, "");
    assert_admin(WORLD_ARGS("key", "revoke", "nobody", "--yes"), REFUSED, "no active key");
    assert_admin(WORLD_ARGS("key", "revoke", "guest"), USAGE, "--yes");
    assert_admin(WORLD_ARGS("key", "dance"), USAGE, "help key");
}

/* Returns whether `txadmin sessions` lists the session in this state. */
static bool session_is(uint64_t id, const char *state)
{
    cJSON *answer = world_admin_json(world, WORLD_ARGS("sessions"), NULL), *s;
    bool is = false;

    cJSON_ArrayForEach(s, cJSON_GetObjectItem(answer, "sessions"))
    {
        is = is || ((uint64_t)cJSON_GetNumberValue(cJSON_GetObjectItem(s, "session")) == id &&
                    strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(s, "state")), state) == 0);
    }
    cJSON_Delete(answer);
    return is;
}

/* A revocation acts at once: sessions expire, requests on open connections are denied, and new connections
 * fail. */
TEST(test_a_key_is_revoked)
{
    struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat = {.nonce = 41}};
    const struct wire_message *m;
    char text[KEY_TEXT_SIZE], words[128];

    add_key("shop", "shop", "client", NULL);
    assert_true(line_open(&line, "shop"));
    beat.heartbeat.session = open_session(&line, 41);
    assert_true(session_is(beat.heartbeat.session, "open"));
    assert_admin(WORLD_ARGS("key", "revoke", "shop", "--yes"), DONE, "Revoked: shop");
    assert_true(session_is(beat.heartbeat.session, "expired"));
    m = line_ask(&line, &beat, 1000);
    assert_true(m != NULL && is_denied(m));
    line_close(&line);
    assert_false(line_open(&line, "shop"));
    line_close(&line);
    snprintf(words, sizeof words, "name=shop key=%.8s act=", key_of("shop", text)); /* the log still names it */
    assert_true(audited(words) > 1);
    assert_admin(WORLD_ARGS("key", "list"), DONE, "revoked");
    assert_admin(WORLD_ARGS("key", "add", "shop", "client", key_of("shop", text)), REFUSED, "revoked");
    restart();
    assert_false(line_open(&line, "shop"));
    line_close(&line);
}

/* A key stays revoked even if the coordinator's own keys file lists it. */
TEST(test_a_file_does_not_bring_it_back)
{
    assert_status_as("observer", DONE, "leader");
    assert_admin(WORLD_ARGS("key", "revoke", "observer", "--yes"), DONE, "Revoked: observer");
    assert_status_as("observer", DENIED, "does not know");
    restart();
    assert_status_as("observer", DENIED, "does not know");
}

/* Appends an operator key to the file that the coordinator reads when it starts. */
static void write_down(const char *name, const char *key)
{
    char keys[WORLD_PATH_SIZE];
    FILE *f = fopen(world_keys(world, keys), "a");

    assert_non_null(f);
    fprintf(f, "%s operator %s\n", name, key);
    fclose(f);
}

/* A key may be stolen before anybody has added it. */
TEST(test_a_key_that_nobody_knows_is_revoked)
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(world, "stolen", text);
    assert_admin(WORLD_ARGS("key", "revoke", text, "--yes"), DONE, text);
    assert_admin(WORLD_ARGS("key", "add", "thief", "operator", text), REFUSED, "revoked");
    write_down("thief", text);
    restart();
    assert_status_as("stolen", DENIED, "does not know");
}

TEST(test_rotation)
{
    char old[KEY_TEXT_SIZE], text[KEY_TEXT_SIZE];

    add_key("watch_1", "watch", "observer", NULL);
    add_key("watch_2", "watch", "observer", NULL);
    assert_status_as("watch_1", DONE, "leader");
    assert_status_as("watch_2", DONE, "leader");
    assert_admin(WORLD_ARGS("key", "revoke", key_of("watch_1", old), "--yes"), DONE, old);
    assert_status_as("watch_1", DENIED, "does not know");
    assert_status_as("watch_2", DONE, "leader");
    /* All keys of one name must have the same roles. */
    world_identity_make(world, "watch_3", text);
    assert_admin(WORLD_ARGS("key", "add", "watch", "operator", text), REFUSED, "other roles");
    /* Revoking a name revokes all of its keys. */
    assert_admin(WORLD_ARGS("key", "revoke", "watch", "--yes"), DONE, key_of("watch_2", text));
    assert_status_as("watch_2", DENIED, "does not know");
    /* The name can then be used again. */
    assert_admin(WORLD_ARGS("key", "add", "watch", "operator", key_of("watch_3", text)), DONE, "watch");
    assert_admin(WORLD_ARGS("key", "revoke", "watch", "--yes"), DONE, text);
}

/* A keys file adds to a grant at each start, but does not undo a withdrawal. */
TEST(test_a_grant_in_the_keys_file)
{
    char path[WORLD_PATH_SIZE], text[KEY_TEXT_SIZE];
    FILE *f = fopen(world_keys(world, path), "a");

    add_key("till", "till", "client", NULL);
    fprintf(f, "till client %s bank_a,bank_b\n", key_of("till", text));
    fclose(f);
    restart();
    assert_admin(WORLD_ARGS("key", "withdraw", "till", "bank_a"), DONE, "may now send statements to bank_b.");
    restart();
    assert_admin(WORLD_ARGS("key", "grant", "till", "jobs"), DONE, "may now send statements to bank_b,jobs.");
    assert_true(audited("act=key_withdraw|statements=bank_a") > 0);
}

TEST(test_mistakes_with_grants)
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(world, "both", text);
    assert_admin(WORLD_ARGS("key", "add", "both", "client,agent", text, "broker", "bank_a"), DONE,
                 "may serve broker. It may send statements to bank_a.");
    assert_admin(WORLD_ARGS("key", "add", "both", "client,agent", text, "broker", "jobs"), DONE,
                 "may serve broker. It may send statements to bank_a,jobs.");
    assert_admin(WORLD_ARGS("key", "add", "both", "client,agent", text, "broker", "jobs"), REFUSED,
                 "already exists");
    assert_admin(WORLD_ARGS("key", "list"), DONE, "STATEMENTS|bank_a,jobs");
    assert_true(audited("act=key_add|resources=broker|statements=jobs") > 0);
    assert_admin(WORLD_ARGS("key", "grant", "both", "payrol"), DONE,
                 "no such resource yet: bank_a,jobs,payrol");
    assert_admin(WORLD_ARGS("key", "withdraw", "both", "bnak_a"), REFUSED, "no grant for bnak_a");
    assert_admin(WORLD_ARGS("key", "withdraw", "client", "bank_a"), REFUSED, "Withdraw '*'");
    assert_admin(WORLD_ARGS("key", "grant", "both", "a b"), REFUSED, "not a valid resource name");
    assert_admin(WORLD_ARGS("key", "grant", "both", ""), REFUSED, "name the resources");
    assert_admin(WORLD_ARGS("key", "grant", "agent", "bank_a"), REFUSED, "no active key with the role client");
    assert_admin(WORLD_ARGS("key", "grant", "nobody", "bank_a", "--unless-withdrawn"), DONE, "no statements");
}

TEST(test_each_revoked_key_has_a_json_document)
{
    add_key("pair_1", "pair", "observer", NULL);
    add_key("pair_2", "pair", "observer", NULL);
    assert_admin(WORLD_ARGS("key", "revoke", "pair", "--yes", "--json"), DONE, "}\n{\n\t\"ok\":\ttrue");
}

TEST(test_doctor_on_keys)
{
    char keys[WORLD_PATH_SIZE], mine[WORLD_PATH_SIZE + 16];
    struct world_output copied;

    world_keys(world, keys);
    snprintf(mine, sizeof mine, "%s.mine", keys);
    copied = world_run(world, WORLD_ARGS("/bin/cp", keys, mine));
    assert_int_equal(copied.code, 0);
    world_output_release(&copied);
    assert_admin(WORLD_ARGS("doctor"), DONE, "operator keys: 1.|txadmin key add");
    assert_status_as("eve", DENIED, "does not know");
    assert_admin(WORLD_ARGS("doctor"), DONE, "locked out|a program with the key|txadmin key list");
    assert_int_equal(chmod(keys, 0666), 0);
    assert_admin(WORLD_ARGS("doctor"), USAGE, "users other than its owner may write this file");
    assert_admin(WORLD_ARGS("doctor", "--keys", mine), FINDINGS, "this node will not");
    assert_int_equal(chmod(keys, 0644), 0);
}

static bool doctor_says(const char *text)
{
    struct world_output o = world_admin(world, WORLD_ARGS("doctor"));
    bool says = strstr(o.text, text) != NULL;

    assert_int_equal(o.code, DONE);
    world_output_release(&o);
    return says;
}

TEST(test_doctor_drops_a_refused_key_once_it_is_known)
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(world, "early", text);
    assert_status_as("early", DENIED, "does not know");
    assert_true(doctor_says(text));
    assert_admin(WORLD_ARGS("key", "add", "early", "observer", text), DONE, "early");
    assert_false(doctor_says(text));
}

/* This test must run last, because it revokes the key that the others use. */
TEST(test_the_last_operator)
{
    char text[KEY_TEXT_SIZE];

    assert_admin(WORLD_ARGS("key", "revoke", "operator", "--yes"), REFUSED, "last");
    assert_admin(WORLD_ARGS("key", "revoke", "operator", "--yes", "--force"), DONE, "Revoked: operator");
    assert_admin(WORLD_ARGS("status"), DENIED, "does not know");
    world_identity_make(world, "successor", text);
    write_down("successor", text);
    restart();
    assert_status_as("successor", DONE, "leader");
    assert_status_as("operator", DENIED, "does not know");
}
