/* catalog: see catalog.h. */
#include "coordinator/txadmin/catalog.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/save.h"
#include "libtx/shared/protocol/words.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/json.h"

enum { CATALOG_VERSION = 1, DESCRIPTION_LIMIT = 1 << 20 /* bytes */ };

bool catalog_open(const struct arguments *a, bool for_writing, char dir[CATALOG_DIR_SIZE])
{
    const char *base = a->dir != NULL ? a->dir : getenv("HOME");

    if (base == NULL || *base == '\0' ||
        snprintf(dir, CATALOG_DIR_SIZE, "%s%s", base, a->dir != NULL ? "" : "/assent-restore-points") >=
            CATALOG_DIR_SIZE) {
        complain("name the directory of the restore points with --dir");
        return false;
    }
    if (for_writing && (durable_make_directory(dir, 0700) < 0 || access(dir, W_OK | X_OK) < 0)) {
        complain("cannot write to %s: %s. Choose another directory with --dir", dir, strerror(errno));
        return false;
    }
    return true;
}

static const char *catalog_path(const char *dir, const cJSON *point, const char *type, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s.%s", dir, json_text(point, "target"), type);
    return out;
}

static enum exit_status description_write(void *point, FILE *f)
{
    char *text = cJSON_Print(point);
    bool is_written = text != NULL && fprintf(f, "%s\n", text) > 0;

    if (!is_written)
        complain("cannot write the file: %s", strerror(errno));
    cJSON_free(text);
    return is_written ? EXIT_DONE : EXIT_REFUSED;
}

/* Removes the files of a point that could not be saved completely. */
static void catalog_discard(const char *dir, const cJSON *point)
{
    char path[PATH_MAX];
    bool was_described = unlink(catalog_path(dir, point, "json", path)) == 0;

    if (unlink(catalog_path(dir, point, "ledger", path)) == 0 || was_described)
        complain("no restore point was made, and its files in %s were removed", dir);
}

enum exit_status catalog_add(struct ledger_fetch *fetch, const char *dir, cJSON *point)
{
    char ledger[PATH_MAX], description[PATH_MAX];
    enum exit_status status;

    if (!wire_name_valid(json_text(point, "target"))) {
        complain("the coordinator's answer is malformed");
        return EXIT_REFUSED;
    }
    fetch->verb = "point_ledger";
    fetch->answer = cJSON_DetachItemFromObject(point, "backup");
    status = save_file(catalog_path(dir, point, "ledger", ledger), save_ledger, fetch);
    cJSON_Delete(fetch->answer);
    cJSON_DeleteItemFromObject(point, "ok");
    json_add_number(point, "version", CATALOG_VERSION);
    if (status == EXIT_DONE)
        status = save_file(catalog_path(dir, point, "json", description), description_write, point);
    if (status != EXIT_DONE)
        catalog_discard(dir, point);
    cJSON_AddStringToObject(point, "ledger", ledger);
    return status;
}

/* Returns what is wrong with the file, or NULL. The caller frees *point in any case. */
static const char *description_read(const char *dir, const char *path, cJSON **point)
{
    static char text[DESCRIPTION_LIMIT];
    char ledger[PATH_MAX];
    FILE *f = fopen(path, "r");

    if (f == NULL)
        return strerror(errno);
    text[fread(text, 1, sizeof text - 1, f)] = '\0';
    fclose(f);
    *point = json_parse(text);
    if (number_of(*point, "version") > CATALOG_VERSION)
        return "a newer txadmin wrote it; upgrade this one";
    if (!wire_name_valid(json_text(*point, "target")))
        return "not a restore point's description in UTF-8 JSON; move it out of this directory";
    if (access(catalog_path(dir, *point, "ledger", ledger), R_OK) < 0)
        return "the .ledger file of this name is missing or unreadable; bring it back, or delete this file";
    cJSON_AddStringToObject(*point, "ledger", ledger);
    return NULL;
}

static int is_description(const struct dirent *entry)
{
    const char *type = strrchr(entry->d_name, '.');

    return type != NULL && strcmp(type, ".json") == 0;
}

/* Reads one description. Prints an error and returns NULL if the file is unusable. */
static cJSON *catalog_load(const char *dir, const char *name)
{
    char path[PATH_MAX + NAME_MAX];
    cJSON *point = NULL;
    const char *problem;

    snprintf(path, sizeof path, "%s/%s", dir, name);
    problem = description_read(dir, path, &point);
    if (problem == NULL)
        return point;
    complain("%s: %s", path, problem);
    cJSON_Delete(point);
    return NULL;
}

static int by_creation(const void *a, const void *b)
{
    uint64_t x = number_of(*(cJSON *const *)a, "created_ms"), y = number_of(*(cJSON *const *)b, "created_ms");

    return (x > y) - (x < y);
}

bool catalog_read(const char *dir, cJSON *points)
{
    struct dirent **entries = NULL;
    int n = scandir(dir, &entries, is_description, alphasort);
    cJSON **loaded = n >= 0 ? calloc((size_t)n + 1, sizeof(cJSON *)) : NULL;
    bool is_whole = loaded != NULL || errno == ENOENT;

    if (!is_whole)
        complain("cannot read %s: %s", dir, strerror(errno));
    for (int i = 0; i < n; i++) {
        if (loaded != NULL)
            loaded[i] = catalog_load(dir, entries[i]->d_name);
        free(entries[i]);
    }
    if (loaded != NULL)
        qsort(loaded, (size_t)n, sizeof(cJSON *), by_creation);
    for (int i = 0; loaded != NULL && i < n; i++)
        is_whole = cJSON_AddItemToArray(points, loaded[i]) && is_whole;
    free(loaded);
    free(entries);
    return is_whole;
}
