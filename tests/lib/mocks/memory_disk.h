/* memory_disk: a journal's directory in memory, which knows what is forced. A process has one. */
#ifndef ASSENT_TESTS_MEMORY_DISK_H
#define ASSENT_TESTS_MEMORY_DISK_H

#include "participant/journal/disk.h"

/* What a power cut does with the unforced sectors and names. */
enum memory_loss { LOSES_NOTHING, LOSES_SOME, LOSES_ALL };

struct memory_disk {
    struct journal_disk disk;
    unsigned steps, syncs; /* each call that changes or forces anything is a step */
    /* This step fails. A write is then half done, and a sync marks its sectors clean without saving them. */
    unsigned fails_at;
    unsigned dies_at; /* this step and all later ones fail, as if the process had died; 0: none */
    bool is_full;     /* no file can grow */
    uint64_t read_bytes;
};

extern struct memory_disk memory_disk;

void memory_disk_reset(void);
/* Counts a step, and returns whether it succeeds. */
bool memory_disk_step(void);
bool memory_disk_is_dead(void);
void memory_disk_cut_power(enum memory_loss loss);
/* Returns the content of an existing file, which the caller may change. */
uint8_t *memory_disk_bytes(const char *name, size_t *len);
/* Creates or replaces a file. */
void memory_disk_put(const char *name, const void *data, size_t len);
/* Returns numbers that repeat after each reset. */
uint64_t memory_disk_random(void);

#endif
