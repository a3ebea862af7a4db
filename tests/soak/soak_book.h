/*
 * soak_book: records what each client attempted, the result that it got, and what later lookups returned.
 *
 * A client appends each line to its file with one write, so that the record survives kill -9. The parent reads
 * the files into the book. A line that does not end with " ." was torn by a kill.
 *
 *   try N ID MODE BANKS PURPOSE .   written before the work. ID is "-" if the client did not ask for it.
 *                                   BANKS is a bit set of the banks written. PURPOSE 1: must not commit
 *   told N RC MS TEXT .             the result of txn_commit() or txn_rollback(), and its time
 *   saw N OUTCOME .                 the result of a later tx_client_outcome()
 *   blind N BANK .                  the client did not find its own receipt after a commit
 *   asked SLOT N NODE ANSWER .      a node's answer to the checker
 */
#ifndef ASSENT_SOAK_BOOK_H
#define ASSENT_SOAK_BOOK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/libtx.h"

enum {
    BOOK_BANKS = 3,
    BOOK_STOCK = 1 << BOOK_BANKS, /* in a bit set of banks, the service with a journal */
    BOOK_SLOTS = 16,              /* concurrent clients; a restarted client keeps its slot */
    BOOK_ID_SIZE = 80,
    BOOK_PATH_SIZE = 512,
};

#define BOOK_KEY(slot, number) ((uint64_t)(slot)*1000000000u + (number))

enum book_mode {
    BOOK_DIRECT,
    BOOK_REMOTE,
    BOOK_MIXED,
    BOOK_LOGGED,   /* TXN_DECISION_LOGGED, with any kind of branch */
    BOOK_ROLLBACK, /* rolls most transactions back on purpose */
    BOOK_SINGLE,   /* writes to one bank */
    BOOK_CROWD,    /* three threads on one tx_client */
    BOOK_MODES
};

const char *book_mode_name(unsigned mode);

/* A transaction's outcome, as a commit or a lookup reported it. */
enum book_word {
    BOOK_NOTHING,
    BOOK_COMMITTED,
    BOOK_ABORTED,
    BOOK_DOUBT,     /* a commit returned TX_EINDOUBT, or a lookup "pending" */
    BOOK_FORGOTTEN, /* the group no longer knows the transaction */
    BOOK_ODD,       /* an unexpected result */
    BOOK_SILENCE,   /* a lookup got no answer */
};

const char *book_word_name(enum book_word w);
/* Converts the result of a lookup. */
enum book_word book_word_of(enum tx_outcome outcome);

struct book_entry {
    char id[BOOK_ID_SIZE]; /* empty if the client did not ask for the id */
    uint8_t mode, banks, purpose;
    uint8_t reported; /* enum book_word */
    uint8_t known;    /* COMMITTED or ABORTED, if any look-up said so */
    uint8_t receipts; /* bit set of the banks that have the receipt; filled in at the end */
    bool late;        /* reported as committed while some branches were unfinished */
    bool was_silent;  /* the client's error names silence_timeout */
    int rc;
    uint32_t reported_ms; /* since the start of the run */
};

/* The transactions of one client, numbered from 1. */
struct book_page {
    char path[BOOK_PATH_SIZE];
    struct book_entry *items; /* owned; items[0] is not used */
    size_t n, cap;            /* the highest number; the capacity of `items` */
    long read;                /* bytes of the file that have been read */
    unsigned committed;       /* transactions reported as committed */
};

struct book {
    struct book_page pages[BOOK_SLOTS];
    unsigned n_pages;
    struct book_page checker;
    uint64_t started_ms;
    unsigned lookups[BOOK_SILENCE + 1]; /* counted by answer */
    unsigned asked_again;               /* commit requests that the checker repeated */
    /* Called for each contradiction in the files. */
    void (*wrong)(void *arg, unsigned slot, size_t number, const char *what);
    void *arg;
};

void book_release(struct book *b);
/* Reads the lines that were added since the last call. */
void book_read(struct book *b);
/* Records an outcome that `who` received. Calls wrong() if it contradicts an earlier one. */
void book_learn(struct book *b, unsigned slot, size_t number, enum book_word word, const char *who);
struct book_entry *book_entry(struct book *b, unsigned slot, size_t number); /* NULL if there is none */

/* Appends one line, adding the end mark and the newline. Exits the process if the write fails. */
void book_write(int fd, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Opens the file for appending and returns its descriptor. Sets *last to the last transaction number in it. */
int book_open(const char *path, size_t *last);

#endif
