/* verb_backup: the verb backup. See txadmin.h. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/shared/util/json.h"

enum { ROUNDS = 1 << 16 /* largest number of pieces */ };

static int digit(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Returns the number of bytes written; 0 if the text is not hexadecimal, or if the file cannot be written,
 * which sets its error indicator. */
static size_t write_hex(FILE *f, const char *text)
{
    size_t n = strlen(text) / 2;

    for (size_t i = 0; i < n; i++) {
        int high = digit(text[2 * i]), low = digit(text[2 * i + 1]);

        if (high < 0 || low < 0 || putc(high << 4 | low, f) == EOF)
            return 0;
    }
    return n;
}

/* Fetches the backup piece by piece and writes it to `f`. */
static enum exit_status fetch(const struct arguments *a, FILE *f, uint64_t *index, char *warning, size_t room)
{
    uint64_t at = 0, number = 0, size = 1;

    for (int i = 0; i < ROUNDS && at < size; i++) {
        cJSON *question = caller_question("backup"), *answer;
        enum exit_status status;
        size_t n;

        json_add_number(question, "at", at);
        json_add_number(question, "number", number);
        status = caller_ask(a, question, &answer);
        if (status != EXIT_DONE)
            return status;
        number = number_of(answer, "number");
        size = number_of(answer, "size");
        *index = number_of(answer, "index");
        snprintf(warning, room, "%s", text_of(answer, "warning"));
        n = write_hex(f, text_of(answer, "data"));
        cJSON_Delete(answer);
        if (n == 0) {
            if (ferror(f))
                complain("cannot write the file: %s", strerror(errno));
            else
                complain("the coordinator's answer is malformed");
            return EXIT_REFUSED;
        }
        at += n;
    }
    if (at >= size)
        return EXIT_DONE;
    complain("the ledger has %" PRIu64 " bytes, and only %" PRIu64 " could be fetched", size, at);
    return EXIT_REFUSED;
}

/* Whether the path is free or a regular file. The backup replaces what is there, which would destroy a device.
 */
static bool may_replace(const char *path)
{
    struct stat st;

    if (stat(path, &st) < 0 || S_ISREG(st.st_mode))
        return true;
    complain("%s: is not a file", path);
    return false;
}

/* Opens a file that only its owner can read: the backup contains what is needed to act in a client's session.
 * Returns NULL with errno set if that fails. */
static FILE *open_private(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    FILE *f = fd >= 0 && fchmod(fd, 0600) == 0 ? fdopen(fd, "w") : NULL;

    if (f == NULL && fd >= 0)
        close(fd);
    return f;
}

/* Forces the directory to the disk, so that the file keeps its new name after a power failure. */
static bool sync_directory(const char *path)
{
    const char *slash = strrchr(path, '/');
    char *dir = slash == NULL ? strdup(".") : strndup(path, slash == path ? 1 : (size_t)(slash - path));
    int fd = dir != NULL ? open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool done = fd >= 0 && fsync(fd) == 0;

    if (fd >= 0)
        close(fd);
    free(dir);
    return done;
}

static void print_made(const struct arguments *a, uint64_t index, const char *warning)
{
    cJSON *o;

    if (!a->json) {
        printf("%s is the ledger as of log index %" PRIu64 ".\n", a->operands[0], index);
        if (*warning != '\0')
            printf("Warning: %s.\n", warning);
        return;
    }
    o = cJSON_CreateObject();
    cJSON_AddTrueToObject(o, "ok");
    cJSON_AddStringToObject(o, "file", a->operands[0]);
    json_add_number(o, "index", index);
    cJSON_AddItemToObject(o, "warning", *warning != '\0' ? cJSON_CreateString(warning) : cJSON_CreateNull());
    (void)caller_print_answer(o);
}

/* Writes to a temporary file first and renames it at the end, so that a file with the given name is always
 * complete. */
enum exit_status verb_backup(const struct arguments *a)
{
    const char *path = a->operands[0];
    size_t size = strlen(path) + sizeof ".part";
    char *part = malloc(size);
    enum exit_status status;
    char warning[512] = "";
    uint64_t index = 0;
    FILE *f;

    if (part == NULL)
        return EXIT_REFUSED;
    if (!may_replace(path)) {
        free(part);
        return EXIT_USAGE;
    }
    snprintf(part, size, "%s.part", path);
    f = open_private(part);
    if (f == NULL) {
        complain("%s: %s", part, strerror(errno));
        free(part);
        return EXIT_USAGE;
    }
    status = fetch(a, f, &index, warning, sizeof warning);
    if ((fflush(f) != 0 || fsync(fileno(f)) != 0) && status == EXIT_DONE)
        status = EXIT_REFUSED;
    fclose(f);
    if (status == EXIT_DONE && (rename(part, path) != 0 || !sync_directory(path)))
        status = EXIT_REFUSED;
    if (status == EXIT_DONE)
        print_made(a, index, warning);
    else if (status == EXIT_REFUSED)
        complain("%s: no backup was made", path);
    if (status != EXIT_DONE)
        unlink(part);
    free(part);
    return status;
}
