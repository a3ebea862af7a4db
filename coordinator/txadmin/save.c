/* save: fetches a ledger piece by piece, and replaces a file atomically. */
#include "coordinator/txadmin/save.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/ledger/backup_file.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/client/requests/servers.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"

enum {
    PIECE_COUNT_LIMIT = 1 << 16, /* most pieces that one backup may have */
    /* The longest pause before a fetch starts again. The pause is random, so that two concurrent backups do not
     * keep displacing each other's ledger at the coordinator. */
    RESTART_PAUSE_MS = 500,
};

/* Decodes hexadecimal text into `f`, and returns the number of bytes. Returns 0 if the text is malformed or a
 * write fails; ferror() distinguishes the two. */
static size_t write_hex(FILE *f, const char *text)
{
    size_t n = strlen(text) / 2;
    unsigned char *bytes = memory_require(n + 1, 1, "a piece of the ledger");

    if (sodium_hex2bin(bytes, n, text, strlen(text), NULL, NULL, NULL) != 0 || fwrite(bytes, 1, n, f) != n)
        n = 0;
    free(bytes);
    return n;
}

static enum exit_status piece_fetch(struct ledger_fetch *fetch, uint64_t at)
{
    cJSON *question = request_question(fetch->command);
    enum exit_status status;

    json_add_number(question, "at", at);
    json_add_number(question, "number", number_of(fetch->answer, "number"));
    cJSON_Delete(fetch->answer);
    status = request_exchange(fetch->arguments, question, &fetch->answer);
    if (status != EXIT_DONE)
        return status;
    fetch->is_dropped = at > 0 &&
                        cJSON_GetNumberValue(json_member(fetch->answer, "code")) == (int)TX_EREFUSED &&
                        clock_now_ms() + RESTART_PAUSE_MS < fetch->deadline_ms;
    if (!fetch->is_dropped)
        return request_check(fetch->arguments, &fetch->answer);
    cJSON_Delete(fetch->answer);
    fetch->answer = NULL;
    poll(NULL, 0, (int)randombytes_uniform(RESTART_PAUSE_MS));
    return EXIT_SILENCE;
}

enum exit_status save_ledger(void *arg, FILE *f)
{
    struct ledger_fetch *fetch = arg;
    uint64_t at = 0, size = 1;

    for (int i = 0; i < PIECE_COUNT_LIMIT && at < size; i++) {
        enum exit_status status = at == 0 && fetch->answer != NULL ? EXIT_DONE : piece_fetch(fetch, at);
        size_t n;

        if (status != EXIT_DONE)
            return status;
        size = number_of(fetch->answer, "size");
        n = write_hex(f, json_text(fetch->answer, "data"));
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

enum exit_status save_fetch_backup(const struct arguments *a, const char *command, struct saved_bytes *out,
                                   cJSON **description)
{
    struct ledger_fetch fetch = {
        .arguments = a, .command = command, .deadline_ms = clock_now_ms() + a->timeout_ms};
    enum exit_status status = EXIT_DONE;

    *out = (struct saved_bytes){0};
    *description = NULL;
    do {
        cJSON_Delete(*description);
        status = request_ask(a, request_question(command), description);
        if (status != EXIT_DONE)
            return status;
        free(out->data);
        fetch.answer = cJSON_Duplicate(*description, true);
        fetch.is_dropped = false;
        status = save_to_memory(out, save_ledger, &fetch);
        cJSON_Delete(fetch.answer);
    } while (fetch.is_dropped);
    return status;
}

/* Refuses an existing path that is not a regular file, because the rename would replace a device or a pipe. */
static bool may_replace(const char *path)
{
    struct stat st;

    if (stat(path, &st) < 0 || S_ISREG(st.st_mode))
        return true;
    complain("%s: is not a file", path);
    return false;
}

static enum exit_status save_rename(const char *part, const char *path)
{
    if (rename(part, path) == 0)
        return EXIT_DONE;
    complain("cannot rename \"%s\" to \"%s\": %s", part, path, strerror(errno));
    return EXIT_REFUSED;
}

static enum exit_status save_sync_name(const char *path)
{
    if (durable_sync_name(path) == 0)
        return EXIT_DONE;
    complain("%s is written, but a crash may lose it: cannot sync its directory: %s", path, strerror(errno));
    return EXIT_REFUSED;
}

enum exit_status save_file(const char *path, enum exit_status (*fill)(void *arg, FILE *f), void *arg)
{
    size_t size = strlen(path) + sizeof ".part";
    char *part = malloc(size);
    enum exit_status status;
    FILE *f;

    if (part == NULL) {
        complain("%s: out of memory", path);
        return EXIT_REFUSED;
    }
    if (!may_replace(path)) {
        free(part);
        return EXIT_USAGE;
    }
    snprintf(part, size, "%s.part", path);
    f = backup_file_open_part(part);
    if (f == NULL) {
        complain("%s: %s", part, strerror(errno));
        free(part);
        return EXIT_USAGE;
    }
    status = fill(arg, f);
    if ((fflush(f) != 0 || ferror(f) || fsync(fileno(f)) != 0) && status == EXIT_DONE) {
        complain("cannot write the file: %s", strerror(errno));
        status = EXIT_REFUSED;
    }
    if (status == EXIT_DONE)
        status = save_rename(part, path);
    if (status == EXIT_REFUSED)
        complain("%s: no backup was made", path);
    if (status != EXIT_DONE)
        unlink(part);
    fclose(f); /* releases the lock */
    free(part);
    return status == EXIT_DONE ? save_sync_name(path) : status;
}

enum exit_status save_to_memory(struct saved_bytes *out, enum exit_status (*fill)(void *arg, FILE *f),
                                void *arg)
{
    enum exit_status status = EXIT_DONE;
    bool is_whole = false;
    FILE *f;

    *out = (struct saved_bytes){0};
    f = open_memstream(&out->data, &out->size);
    if (f != NULL) {
        status = fill(arg, f);
        is_whole = !ferror(f);
        is_whole = fclose(f) == 0 && is_whole && out->data != NULL;
    }
    if (is_whole || status != EXIT_DONE)
        return status;
    complain("out of memory");
    return EXIT_REFUSED;
}

bool save_may_use_output(const struct arguments *a, const char *what)
{
    if (!a->json)
        return output_is_redirected(what, "> FILE");
    complain("--json and %s cannot share standard output; leave --json out", what);
    return false;
}

enum exit_status save_to_output(enum exit_status (*fill)(void *arg, FILE *f), void *arg)
{
    struct saved_bytes bytes;
    enum exit_status status = save_to_memory(&bytes, fill, arg);

    if (status == EXIT_DONE) {
        fwrite(bytes.data, 1, bytes.size, stdout);
        status = output_finish();
    }
    free(bytes.data);
    return status;
}
