/* command: see command.h. */
#include "coordinator/txadmin/command.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/protocol/words.h"
#include "libtx/shared/util/buf.h"

/* The values that the command receives. Only validated names get a placeholder, because an argument may be a
 * shell script, where other text could inject commands. */
static const struct {
    const char *field, *variable, *placeholder;
} command_values[] = {
    {"resource", "ASSENT_RESOURCE", "{resource}"},
    {"snapshot", "ASSENT_SNAPSHOT", "{snapshot}"},
    {"host", "PGHOST", NULL},
    {"port", "PGPORT", NULL},
    {"database", "PGDATABASE", NULL},
};

/* Exports the resource's values as environment variables. Returns 0 or an errno value. */
static int command_set_environment(const cJSON *resource)
{
    for (size_t i = 0; i < sizeof command_values / sizeof *command_values; i++) {
        const char *value = json_text(resource, command_values[i].field);

        if (command_values[i].placeholder != NULL && !wire_name_valid(value))
            return EPROTO;
        if (setenv(command_values[i].variable, value, 1) < 0)
            return errno;
    }
    /* PGHOSTADDR and PGSERVICE would override PGHOST. */
    unsetenv("PGHOSTADDR");
    unsetenv("PGSERVICE");
    return 0;
}

/* Appends the value of the placeholder at `text`, or else one byte. Returns how many bytes it has read. */
static size_t word_put_next(struct buf *out, const char *text, const cJSON *resource)
{
    for (size_t i = 0; command_values[i].placeholder != NULL; i++) {
        const char *value = json_text(resource, command_values[i].field);
        size_t n = strlen(command_values[i].placeholder);

        if (strncmp(text, command_values[i].placeholder, n) == 0) {
            buf_put_bytes(out, value, strlen(value));
            return n;
        }
    }
    buf_put_bytes(out, text, 1);
    return 1;
}

static void word_put(struct buf *out, const char *word, const cJSON *resource)
{
    while (*word != '\0')
        word += word_put_next(out, word, resource);
    buf_put_u8(out, 0);
}

/* Writes the expanded arguments, each ending in NUL, and returns their number. Adds --snapshot for pg_dump,
 * which would otherwise silently take a snapshot of its own. */
static size_t command_expand(struct buf *out, char *const *words, const cJSON *resource)
{
    size_t n = 1, added = strcmp(basename(words[0]), "pg_dump") == 0;

    word_put(out, words[0], resource);
    if (added > 0)
        word_put(out, "--snapshot={snapshot}", resource);
    for (; words[n] != NULL; n++)
        word_put(out, words[n], resource);
    return n + added;
}

static int command_spawn(pid_t *pid, char *text, size_t n)
{
    char **argv = calloc(n + 1, sizeof *argv), *word = text;
    posix_spawnattr_t attributes;
    sigset_t none;
    int rc;

    if (argv == NULL)
        return ENOMEM;
    for (size_t i = 0; i < n; i++, word += strlen(word) + 1)
        argv[i] = word;
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    rc = posix_spawnp(pid, text, NULL, &attributes, argv, environ);
    posix_spawnattr_destroy(&attributes);
    free(argv);
    return rc;
}

pid_t command_start(char *const *words, const cJSON *resource)
{
    int rc = command_set_environment(resource);
    struct buf text;
    pid_t pid = 0;
    size_t n;

    buf_init(&text);
    n = command_expand(&text, words, resource);
    if (rc == 0)
        rc = text.failed ? ENOMEM : command_spawn(&pid, (char *)text.data, n);
    buf_release(&text);
    if (rc != 0)
        complain("%s: cannot run %s: %s", json_text(resource, "resource"), words[0], strerror(rc));
    return rc == 0 ? pid : 0;
}
