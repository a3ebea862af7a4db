/* memory_disk: keeps a cached and a forced copy of each file and of the directory. */
#include "tests/lib/mocks/memory_disk.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILES = 16, NAMES = 6, SECTOR = 64 /* so small that most frames can tear */ };

static struct file {
    uint8_t *cached, *forced, *dirty;
    size_t len, forced_len, capacity;
} files[FILES];

static struct name {
    char text[128]; /* "": unused */
    int file;
} names[NAMES], forced_names[NAMES];

static uint64_t random_state;
struct memory_disk memory_disk;

uint64_t memory_disk_random(void)
{
    random_state = random_state * 6364136223846793005U + 1442695040888963407U + memory_disk.steps;
    return random_state >> 24;
}

bool memory_disk_is_dead(void)
{
    return memory_disk.dies_at != 0 && memory_disk.steps >= memory_disk.dies_at;
}

bool memory_disk_step(void)
{
    return ++memory_disk.steps != memory_disk.fails_at && !memory_disk_is_dead();
}

static struct name *find_name(const char *text)
{
    for (int i = 0; i < NAMES; i++) {
        if (strcmp(names[i].text, text) == 0)
            return &names[i];
    }
    return NULL;
}

static void set_name(const char *text, int file)
{
    struct name *n = find_name(text) != NULL ? find_name(text) : find_name("");

    assert(n != NULL);
    snprintf(n->text, sizeof n->text, "%s", text);
    n->file = file;
}

static bool is_named(int file)
{
    for (int i = 0; i < NAMES; i++) {
        if (names[i].file == file || forced_names[i].file == file)
            return true;
    }
    return false;
}

static void empty_file(struct file *f)
{
    free(f->cached);
    free(f->forced);
    free(f->dirty);
    *f = (struct file){0};
}

static int disk_open(struct journal_disk *d, const char *name, bool creates)
{
    const struct name *n = find_name(name);
    int file = 0;

    (void)d;
    if (!creates)
        return n != NULL ? n->file : -ENOENT;
    if (!memory_disk_step())
        return -EIO;
    while (is_named(file))
        file++;
    empty_file(&files[file]);
    set_name(name, file);
    return file;
}

static void disk_close(int fd)
{
    (void)fd;
}

static int disk_read(int fd, void *data, size_t len, uint64_t offset)
{
    if (offset + len > files[fd].len)
        return -ENODATA;
    memory_disk.read_bytes += len;
    memcpy(data, files[fd].cached + offset, len);
    return 0;
}

static uint8_t *grow(uint8_t *old, size_t from, size_t to)
{
    uint8_t *bytes = realloc(old, to);

    assert(bytes != NULL);
    memset(bytes + from, 0, to - from);
    return bytes;
}

static int disk_write(int fd, const void *data, size_t len, uint64_t offset)
{
    struct file *f = &files[fd];
    size_t end = offset + len;
    bool succeeds;

    if (memory_disk_is_dead())
        return -EIO;
    if (memory_disk.is_full && end > f->len)
        return -ENOSPC;
    if (end >= f->capacity) {
        size_t capacity = (end + end / 4 + SECTOR) / SECTOR * SECTOR;

        f->cached = grow(f->cached, f->capacity, capacity);
        f->forced = grow(f->forced, f->capacity, capacity);
        f->dirty = grow(f->dirty, f->capacity / SECTOR, capacity / SECTOR);
        f->capacity = capacity;
    }
    succeeds = memory_disk_step();
    memcpy(f->cached + offset, data, succeeds ? len : len / 2);
    memset(f->dirty + offset / SECTOR, 1, (end + SECTOR - 1) / SECTOR - offset / SECTOR);
    f->len = end > f->len ? end : f->len;
    return succeeds ? 0 : -EIO;
}

static bool survives(enum memory_loss loss)
{
    return loss == LOSES_NOTHING || (loss == LOSES_SOME && memory_disk_random() % 3 != 0);
}

static void write_back(struct file *f, enum memory_loss loss)
{
    for (size_t i = 0; i < f->capacity / SECTOR; i++) {
        if (f->dirty[i] && survives(loss))
            memcpy(f->forced + i * SECTOR, f->cached + i * SECTOR, SECTOR);
        f->dirty[i] = 0;
    }
    if (survives(loss))
        f->forced_len = f->len;
}

static int disk_sync(int fd)
{
    bool succeeds = memory_disk_step();

    memory_disk.syncs++;
    if (!memory_disk_is_dead())
        write_back(&files[fd], succeeds ? LOSES_NOTHING : LOSES_ALL);
    return succeeds ? 0 : -EIO;
}

static int disk_sync_names(struct journal_disk *d)
{
    (void)d;
    if (!memory_disk_step())
        return -EIO;
    memcpy(forced_names, names, sizeof names);
    return 0;
}

static int disk_find(struct journal_disk *d, const char *name)
{
    return disk_open(d, name, false) < 0 ? -ENOENT : 0;
}

/* Gives a file the name `to`, unless that is NULL. */
static int change_name(const char *from, const char *to, bool keeps_old)
{
    struct name *n = find_name(from);

    if (n == NULL)
        return -ENOENT;
    if (!memory_disk_step())
        return -EIO;
    if (to != NULL)
        set_name(to, n->file);
    if (!keeps_old)
        *n = (struct name){0};
    return 0;
}

static int disk_rename(struct journal_disk *d, const char *from, const char *to)
{
    (void)d;
    return change_name(from, to, false);
}

static int disk_link(struct journal_disk *d, const char *from, const char *to)
{
    return disk_find(d, to) == 0 ? -EEXIST : change_name(from, to, true);
}

static int disk_remove(struct journal_disk *d, const char *name)
{
    return disk_rename(d, name, NULL);
}

static int disk_list(struct journal_disk *d, void (*found)(void *arg, const char *name), void *arg)
{
    (void)d;
    for (int i = 0; i < NAMES; i++) {
        if (names[i].text[0] != '\0')
            found(arg, names[i].text);
    }
    return 0;
}

void memory_disk_reset(void)
{
    for (int i = 0; i < FILES; i++)
        empty_file(&files[i]);
    memset(names, 0, sizeof names);
    memset(forced_names, 0, sizeof names);
    random_state = 0;
    memory_disk =
        (struct memory_disk){.disk = {disk_open, disk_close, disk_read, disk_write, disk_sync, disk_sync_names,
                                      disk_find, disk_rename, disk_link, disk_remove, disk_list, -1}};
}

void memory_disk_cut_power(enum memory_loss loss)
{
    for (struct file *f = files; f < files + FILES; f++) {
        write_back(f, loss);
        f->len = f->forced_len;
        if (f->capacity > 0)
            memcpy(f->cached, f->forced, f->capacity);
    }
    if (survives(loss))
        memcpy(forced_names, names, sizeof names);
    memcpy(names, forced_names, sizeof names);
}

uint8_t *memory_disk_bytes(const char *name, size_t *len)
{
    int file = disk_open(NULL, name, false);

    assert(file >= 0);
    *len = files[file].len;
    return files[file].cached;
}

void memory_disk_put(const char *name, const void *data, size_t len)
{
    int file = disk_open(NULL, name, true);

    assert(file >= 0);
    disk_write(file, data, len, 0);
}
