/* manual: cuts a block of commands out of a page, and runs it in a shell. */
#include "tests/lib/manual.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

enum { STEP_MS = 120000, END_MS = 20000 };

/* The script's preamble. It prints requests on standard output, and the test answers by creating a file. */
static const char shell[] = "set -e\n"
                            "exec 3>&1 1>&2\n"
                            "ask() {\n"
                            "    rm -f answer\n"
                            "    printf '%%s|%%s\\n' \"$HOST\" \"$*\" >&3\n"
                            "    until [ -e answer ]; do sleep 0.01; done\n"
                            "}\n"
                            "ssh() { local to=$1; shift; HOST=${to#*@} eval \"$*\"; }\n"
                            "systemctl() { ask systemctl \"$@\"; }\n"
                            "txcoordd() { ask txcoordd \"$@\"; }\n"
                            "txadmin() {\n"
                            "    case \"$1 $2\" in\n"
                            "    'key revoke' | resolve*) set -- \"$@\" --yes ;;\n"
                            "    esac\n"
                            "    '%s' \"$@\"\n"
                            "}\n"
                            "export HOST= ASSENT_IDENTITY='%s' ASSENT_KEYS='%s'\n";

static char *read_page(const struct manual *m)
{
    char path[2 * WORLD_PATH_SIZE], *text;
    struct stat st;
    FILE *f;

    snprintf(path, sizeof path, "%s/../../%s", m->world->build, m->page);
    f = fopen(path, "r");
    if (f == NULL || fstat(fileno(f), &st) != 0)
        world_fail(m->world, "%s: %s", path, strerror(errno));
    text = calloc(1, (size_t)st.st_size + 1);
    assert(text != NULL && fread(text, 1, (size_t)st.st_size, f) == (size_t)st.st_size);
    fclose(f);
    return text;
}

/* Cuts the block out of the page. */
static char *find_block(const struct manual *m, char *page, const char *heading, const char *language)
{
    static const char end[] = "\n```";
    char begin[WORLD_NAME_SIZE], *at = strstr(page, heading), *stop;

    snprintf(begin, sizeof begin, "\n```%s\n", language);
    at = at != NULL ? strstr(at, begin) : NULL;
    stop = at != NULL ? strstr(at + strlen(begin), end) : NULL;
    if (stop == NULL)
        world_fail(m->world, "%s has no %s block behind \"%s\"", m->page, language, heading);
    stop[1] = '\0';
    return at + strlen(begin);
}

char *manual_read_block(const struct manual *m, const char *heading, const char *language)
{
    char *page = read_page(m), *block = find_block(m, page, heading, language);

    return memmove(page, block, strlen(block) + 1);
}

/* If an example value starts at `at`, returns its length and sets *here to its replacement. Otherwise returns
 * 0. */
static size_t find_word(const struct manual *m, const char *at, const char **here)
{
    for (const char *const *word = m->words; *word != NULL; word += 2) {
        if (strncmp(at, word[0], strlen(word[0])) == 0) {
            *here = word[1];
            return strlen(word[0]);
        }
    }
    return 0;
}

/* Turns a comment from the page into an `ask` command, quoted for the shell. */
static void write_request(const char *text, size_t len, FILE *to)
{
    fputs("ask '", to);
    for (size_t i = 0; i < len; i++)
        fputs(text[i] == '\'' ? "'\\''" : (char[]){text[i], '\0'}, to);
    fputs("'\n", to);
}

static void write_line(const struct manual *m, const char *line, size_t len, FILE *to)
{
    const char *here;
    size_t n;

    if (*line == '#') {
        write_request(line + 2, len - 2, to);
        return;
    }
    for (const char *at = line; at<line + len; at += n> 0 ? n : 1) {
        n = find_word(m, at, &here);
        if (n > 0)
            fputs(here, to);
        else
            putc(*at, to);
    }
    putc('\n', to);
}

static void write_script(const struct manual *m, const char *heading, const char *path)
{
    char program[WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    char *page = read_page(m), *line = find_block(m, page, heading, "sh");
    FILE *f = fopen(path, "w");

    assert(f != NULL);
    fprintf(f, shell, world_program(m->world, "txadmin", program),
            world_identity(m->world, "operator", identity), world_keys(m->world, keys));
    for (size_t n; *line != '\0'; line += n + 1) {
        n = strcspn(line, "\n");
        write_line(m, line, n, f);
    }
    assert(fclose(f) == 0);
    free(page);
}

static void answer(const struct manual *m, char *request)
{
    char path[WORLD_PATH_SIZE + 16], *what = strchr(request, '|');
    FILE *f;

    assert(what != NULL);
    *what++ = '\0';
    m->act(m->arg, request, what);
    snprintf(path, sizeof path, "%s/answer", m->world->dir);
    f = fopen(path, "w");
    assert(f != NULL);
    fclose(f);
}

void manual_follow(const struct manual *m, const char *heading)
{
    char script[WORLD_PATH_SIZE + 16], line[WORLD_LINE_SIZE], *log;
    struct world_process *p;

    snprintf(script, sizeof script, "%s/manual.sh", m->world->dir);
    write_script(m, heading, script);
    p = world_process_new(m->world, "manual", WORLD_ARGS("/bin/bash", script));
    p->has_pipe = true;
    world_process_start(p, NULL);
    while (world_client_hear(p, line, STEP_MS))
        answer(m, line);
    if (world_process_wait(p, END_MS) != 0) {
        log = world_process_output(p);
        world_fail(m->world, "\"%s\" of %s failed: %s", heading, m->page, log);
    }
}
