/* output: writes txadmin's errors and progress, formats durations and counts, and reads confirmations from the
 * terminal. */
#include "coordinator/txadmin/output.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/shared/util/utf8.h"

enum { PROGRESS_MS = 10000 };

static char last_complaint[4096];
static bool has_progress_line;   /* the terminal's cursor stands behind the progress */
static uint64_t progress_due_ms; /* the time of the next line without a terminal; 0: no work is in progress */

void progress_show(const char *what, size_t n, size_t total)
{
    progress_show_text("%s: %zu of %zu", what, n, total);
}

void progress_show_text(const char *format, ...)
{
    char text[256];
    va_list args;

    va_start(args, format);
    utf8_vformat(text, sizeof text, format, args);
    va_end(args);
    if (isatty(STDERR_FILENO)) {
        fprintf(stderr, "\r%s", text);
        has_progress_line = true;
    } else if (clock_now_ms() >= progress_due_ms) {
        if (progress_due_ms != 0)
            fprintf(stderr, "%s\n", text);
        progress_due_ms = clock_now_ms() + PROGRESS_MS;
    }
}

void progress_erase(void)
{
    if (has_progress_line)
        fputs("\r\033[K", stderr);
    has_progress_line = false;
}

void progress_end(void)
{
    progress_erase();
    progress_due_ms = 0;
}

void complaint_print(void)
{
    char line[sizeof last_complaint];

    memcpy(line, last_complaint, sizeof line);
    utf8_make_line(line);
    progress_erase();
    fprintf(stderr, "txadmin: %s\n", line);
}

void complain(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    utf8_vformat(last_complaint, sizeof last_complaint, format, args);
    va_end(args);
    complaint_print();
}

const char *complaint(void)
{
    return last_complaint;
}

void complain_quietly(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    utf8_vformat(last_complaint, sizeof last_complaint, format, args);
    va_end(args);
}

bool output_is_redirected(const char *what, const char *redirection)
{
    bool is_closed = standard_fds_is_closed(STDOUT_FILENO);

    if (!is_closed && !isatty(STDOUT_FILENO))
        return true;
    complain("will not write %s to %s. Append \"%s\" to the command, and use no -t with kubectl, docker or ssh",
             what, is_closed ? "a closed standard output" : "a terminal", redirection);
    return false;
}

enum exit_status output_finish(void)
{
    if (fflush(stdout) == 0 && !ferror(stdout) &&
        (fsync(STDOUT_FILENO) == 0 || errno == EINVAL || errno == EROFS))
        return EXIT_DONE;
    complain("cannot write to standard output: %s. The output is incomplete", strerror(errno));
    return EXIT_REFUSED;
}

void clean_texts(cJSON *answer)
{
    cJSON *child;

    if (cJSON_IsString(answer))
        utf8_make_line(answer->valuestring);
    cJSON_ArrayForEach(child, answer)
    {
        clean_texts(child);
    }
}

uint64_t number_of(const cJSON *o, const char *name)
{
    return json_number(json_member(o, name), 0);
}

const char *or_dash(const char *text)
{
    return *text != '\0' ? text : "-";
}

/* Cycles through eight buffers, so that one printf can use several results. */
static char *scratch(size_t *size)
{
    static char texts[8][64];
    static unsigned next;

    *size = sizeof texts[0];
    return texts[next++ % 8];
}

const char *age_text(uint64_t ms)
{
    uint64_t s = ms / 1000;
    size_t size;
    char *out = scratch(&size);

    if (ms < 1000)
        snprintf(out, size, "%" PRIu64 "ms", ms);
    else if (s < 60)
        snprintf(out, size, "%" PRIu64 "s", s);
    else if (s < 3600)
        snprintf(out, size, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    else if (s < 86400)
        snprintf(out, size, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
    else
        snprintf(out, size, "%" PRIu64 "d%" PRIu64 "h", s / 86400, s / 3600 % 24);
    return out;
}

const char *count_text(uint64_t n, const char *what)
{
    size_t size;
    char *out = scratch(&size);

    snprintf(out, size, "%" PRIu64 " %s%s", n, what, n == 1 ? "" : "s");
    return out;
}

enum exit_status confirm_possible(void)
{
    if (isatty(STDIN_FILENO))
        return EXIT_DONE;
    complain("this verb asks for confirmation, and there is no terminal to ask on; add --yes");
    return EXIT_USAGE;
}

enum exit_status confirm_word(const char *question, const char *word)
{
    char answer[16] = "";

    printf("\n%s\nType \"%s\" to go on: ", question, word);
    fflush(stdout);
    if (fgets(answer, sizeof answer, stdin) != NULL && strcspn(answer, "\n") == strlen(word) &&
        strncmp(answer, word, strlen(word)) == 0 && strchr(answer, '\n') != NULL)
        return EXIT_DONE;
    complain("nothing was done");
    return EXIT_REFUSED;
}

enum exit_status confirm(const char *question)
{
    return confirm_word(question, "yes");
}

void output_put_shell_line(FILE *f, const char *before, const char *word, const char *after)
{
    fprintf(f, "%s'", before);
    for (; *word != '\0'; word++) {
        if (*word == '\'')
            fputs("'\\'", f);
        fputc(*word, f);
    }
    fprintf(f, "'%s\n", after);
}
