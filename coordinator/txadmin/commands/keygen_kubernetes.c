/* keygen_kubernetes: prints all keys of an installation as Kubernetes Secrets. It writes no file. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/output.h"
#include "libtx/shared/net/keys.h"

enum {
    RELEASE_NAME_LIMIT = 53, /* Helm's limit */
    FILE_SIZE = 2048,        /* holds the longest file, the coordinators' keys file */
};

/* One row for each key. Neighbours with the same `secret` share a Secret. */
static const struct owner {
    const char *secret, *file, *name;
    unsigned role;
} owners[] = {
    {"coordinator", "node1.key", "node1", ROLE_COORDINATOR},
    {"coordinator", "node2.key", "node2", ROLE_COORDINATOR},
    {"coordinator", "node3.key", "node3", ROLE_COORDINATOR},
    {"coordinator", "node4.key", "node4", ROLE_COORDINATOR},
    {"coordinator", "node5.key", "node5", ROLE_COORDINATOR},
    {"agent", "agent.key", "agent", ROLE_AGENT},
    {"operator", "operator.key", "operator", ROLE_OPERATOR},
    /* Add a second operator key, because an operator cannot revoke their own. */
    {"spare-operator", "operator.key", "spare-operator", ROLE_OPERATOR},
    {"client", "client.key", "client", ROLE_CLIENT},
};

enum { OWNER_COUNT = sizeof owners / sizeof *owners };

/* Accepts only what can begin the name of a Secret or a Service, and be the value of a label. */
static bool is_release_name(const char *name)
{
    size_t n = strlen(name);

    return n > 0 && n <= RELEASE_NAME_LIMIT && strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == n &&
           name[0] != '-' && name[n - 1] != '-';
}

static void print_secret_head(const char *release, const char *secret)
{
    printf("---\n"
           "apiVersion: v1\n"
           "kind: Secret\n"
           "metadata:\n"
           "  name: \"%s-%s\"\n"
           "  labels:\n"
           "    app.kubernetes.io/name: assent\n"
           "    app.kubernetes.io/instance: \"%s\"\n"
           "    app.kubernetes.io/component: %s\n"
           "    app.kubernetes.io/managed-by: txadmin\n"
           "type: Opaque\n"
           "data:\n",
           release, secret, release, secret);
}

/* Wipes `text`. */
static void print_file(const char *name, char *text)
{
    char encoded[sodium_base64_ENCODED_LEN(FILE_SIZE, sodium_base64_VARIANT_ORIGINAL)];

    sodium_bin2base64(encoded, sizeof encoded, (const uint8_t *)text, strlen(text),
                      sodium_base64_VARIANT_ORIGINAL);
    printf("  %s: %s\n", name, encoded);
    sodium_memzero(encoded, sizeof encoded);
    sodium_memzero(text, strlen(text));
}

static void print_keys_file(const struct identity identities[OWNER_COUNT], unsigned roles)
{
    char text[FILE_SIZE] = "";

    for (size_t i = 0; i < OWNER_COUNT; i++) {
        struct key_entry entry = {.roles = owners[i].role};
        size_t at = strlen(text);

        if ((entry.roles & roles) == 0)
            continue;
        memcpy(entry.key, identities[i].public_key, KEY_SIZE);
        snprintf(entry.name, sizeof entry.name, "%s", owners[i].name);
        snprintf(entry.grant, sizeof entry.grant, "%s", entry.roles == ROLE_AGENT ? "*" : "");
        key_entry_format(&entry, text + at, sizeof text - at);
        at = strlen(text);
        snprintf(text + at, sizeof text - at, "\n");
    }
    print_file("keys", text);
}

static void print_key_secrets(const char *release)
{
    struct identity identities[OWNER_COUNT];
    char text[IDENTITY_TEXT_SIZE];

    for (size_t i = 0; i < OWNER_COUNT; i++)
        identity_generate(&identities[i]);
    for (size_t i = 0; i < OWNER_COUNT; i++) {
        if (i == 0 || strcmp(owners[i].secret, owners[i - 1].secret) != 0) {
            print_secret_head(release, owners[i].secret);
            print_keys_file(identities, owners[i].role == ROLE_COORDINATOR ? ROLES_ALL : ROLE_COORDINATOR);
        }
        identity_format(&identities[i], text);
        print_file(owners[i].file, text);
    }
    sodium_memzero(identities, sizeof identities);
}

/* Prints the token without a newline, because Prometheus may send the Secret's value as it is. */
static void print_token_secret(const char *release)
{
    uint8_t random[32];
    char token[2 * sizeof random + 1];

    randombytes_buf(random, sizeof random);
    sodium_bin2hex(token, sizeof token, random, sizeof random);
    sodium_memzero(random, sizeof random);
    print_secret_head(release, "http");
    print_file("token", token);
}

enum exit_status keygen_kubernetes(const struct arguments *a)
{
    if (a->n_operands > 0 || a->name != NULL || a->role != NULL || a->resources != NULL || a->json) {
        complain(
            "--kubernetes prints all keys as YAML; it takes no FILE, --name, --role, --resources or --json");
        return EXIT_USAGE;
    }
    if (!is_release_name(a->kubernetes)) {
        complain("--kubernetes: \"%s\" is not a valid name. Use up to %d lower-case letters, digits and \"-\", "
                 "with no \"-\" at either end",
                 a->kubernetes, RELEASE_NAME_LIMIT);
        return EXIT_USAGE;
    }
    if (!output_is_redirected("secret keys", "| kubectl create -f -"))
        return EXIT_USAGE;
    print_key_secrets(a->kubernetes);
    print_token_secret(a->kubernetes);
    return output_finish();
}
