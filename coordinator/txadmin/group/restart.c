/* restart: compares a daemon's start with the times of its files. */
#include "coordinator/txadmin/group/restart.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "coordinator/txadmin/group/carry.h"
#include "libtx/shared/util/clock.h"

enum { STAT_START_FIELD = 22 /* see proc(5) */ };

/* Closes the stream, which may be NULL. */
static void read_line(FILE *f, char out[SETUP_TEXT_SIZE])
{
    if (f == NULL || fgets(out, SETUP_TEXT_SIZE, f) == NULL)
        *out = '\0';
    if (f != NULL)
        fclose(f);
}

static uint64_t to_ms(struct timespec t)
{
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* Returns the wall-clock time at which the process began, or 0 if that is unknown. */
static uint64_t find_start_ms(long pid)
{
    char path[64], line[SETUP_TEXT_SIZE];
    struct timespec since_boot;
    const char *field;

    snprintf(path, sizeof path, "/proc/%ld/stat", pid);
    read_line(fopen(path, "re"), line);
    field = strrchr(line, ')'); /* ends the second field, which may contain blanks */
    for (int i = 2; i < STAT_START_FIELD && field != NULL; i++)
        field = strchr(field + 1, ' ');
    if (field == NULL || clock_gettime(CLOCK_BOOTTIME, &since_boot) != 0)
        return 0;
    return clock_wall_ms() - to_ms(since_boot) +
           strtoull(field, NULL, 10) * 1000 / (uint64_t)sysconf(_SC_CLK_TCK);
}

/* Uses the time of the inode's change, because a copy can keep an old time of modification. */
static bool has_changed(const char *path, uint64_t since_ms)
{
    struct stat target, link;

    if (stat(path, &target) != 0 || lstat(path, &link) != 0)
        return true;
    return S_ISREG(target.st_mode) && (to_ms(target.st_ctim) >= since_ms || to_ms(link.st_ctim) >= since_ms);
}

static bool has_directory_changed(const struct setup *s, uint64_t since_ms)
{
    DIR *directory = opendir(s->directory);
    const struct dirent *entry;
    bool is_changed = false;
    char path[PATH_MAX];

    if (directory == NULL)
        return true;
    while (!is_changed && (entry = readdir(directory)) != NULL)
        is_changed = fnmatch("@(.*|*.log|*.pid)", entry->d_name, FNM_EXTMATCH) != 0 &&
                     has_changed(setup_path(s, entry->d_name, path), since_ms);
    closedir(directory);
    return is_changed;
}

/* Only a directory's time shows that a drop-in was deleted. systemctl revert deletes that directory too, so
 * its parent counts in its place. */
static bool may_have_lost_drop_in(const char *parent, const char *daemon, uint64_t since_ms)
{
    char drop_ins[PATH_MAX];
    struct stat st;

    snprintf(drop_ins, sizeof drop_ins, "%s/%s.service.d", parent, daemon);
    return (stat(drop_ins, &st) == 0 || stat(parent, &st) == 0) && to_ms(st.st_ctim) >= since_ms;
}

/* systemctl prints paths, "(ignore_errors=…)" after an environment file, and "no" if it has loaded the newest
 * unit. Any other word counts as a change, such as a part of a path with blanks. */
static bool has_unit_changed(const char *daemon, uint64_t since_ms)
{
    const char *const show[] = {
        "systemctl", "show", "--property=FragmentPath,DropInPaths,EnvironmentFiles,NeedDaemonReload",
        "--value",   daemon, NULL};
    FILE *f = setup_capture_program(show, NULL);
    char word[1024];
    bool is_changed;

    if (f == NULL)
        return true;
    is_changed = may_have_lost_drop_in("/etc/systemd/system", daemon, since_ms) ||
                 may_have_lost_drop_in("/run/systemd/system", daemon, since_ms);
    while (!is_changed && fscanf(f, "%1023s", word) == 1)
        is_changed = *word == '/' ? has_changed(word, since_ms) : *word != '(' && strcmp(word, "no") != 0;
    fclose(f);
    return is_changed;
}

bool restart_is_due(const struct setup *s, const char *daemon)
{
    uint64_t start_ms = find_start_ms(setup_find_pid(s, daemon));
    cJSON *paths = cJSON_CreateArray();
    struct tx_error ignored;
    char program[PATH_MAX];
    bool is_due = setup_find_file("../sbin", ".", daemon, program, &ignored) != TX_OK ||
                  has_changed(program, start_ms) || has_directory_changed(s, start_ms) ||
                  (s->is_system && has_unit_changed(daemon, start_ms)) ||
                  carry_list_paths(s, paths, &ignored) != TX_OK;

    for (const cJSON *path = paths->child; !is_due && path != NULL; path = path->next)
        is_due = has_changed(path->valuestring, start_ms);
    cJSON_Delete(paths);
    return is_due;
}
