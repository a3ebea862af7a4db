/* world_under: runs daemons and test clients under the checker that ASSENT_UNDER names, such as "valgrind -q".
 * The value is split at spaces. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { WORDS = 24 };

/* Database servers are not checked, because they are not our code. Nor is txadmin, which tests run too
 * often. */
static bool is_checked(const struct world *w, const char *program)
{
    const char *name = strrchr(program, '/');

    return strcmp(program, WORLD_SELF) == 0 ||
           (strncmp(program, w->build, strlen(w->build)) == 0 && strcmp(name, "/txadmin") != 0);
}

/* Resolves /proc/self/exe first, because in the checker that link would point to the checker. */
static void exec_under(char *under, char *const *argv)
{
    char *words[WORDS + WORLD_ARG_LIMIT + 1], self[WORLD_PATH_SIZE], *rest = NULL;
    size_t n = 0;

    for (char *word = strtok_r(under, " ", &rest); word != NULL && n < WORDS; word = strtok_r(NULL, " ", &rest))
        words[n++] = word;
    for (size_t i = 0; argv[i] != NULL; i++)
        words[n + i] = argv[i], words[n + i + 1] = NULL;
    if (strcmp(argv[0], WORLD_SELF) == 0) {
        ssize_t len = readlink(WORLD_SELF, self, sizeof self - 1);

        self[len > 0 ? len : 0] = 0;
        words[n] = self;
    }
    execvp(words[0], words);
}

void world_exec(const struct world *w, char *const *argv)
{
    const char *under = getenv("ASSENT_UNDER");

    if (under != NULL && *under != 0 && is_checked(w, argv[0]))
        exec_under(strdupa(under), argv);
    else
        execv(argv[0], argv);
    fprintf(stderr, "%s: %s\n", argv[0], strerror(errno));
    _exit(127);
}
