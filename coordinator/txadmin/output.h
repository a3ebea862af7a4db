/* output: prints errors, formats values, and asks the operator for confirmations. */
#ifndef ASSENT_TXADMIN_OUTPUT_H
#define ASSENT_TXADMIN_OUTPUT_H

#include <stdio.h>

#include "coordinator/txadmin/txadmin.h"

/* Prints "txadmin: …" as one line on standard error. */
void complain(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the last text of complain(). */
const char *complaint(void);
/* Sets the text of complaint() without printing it. */
void complain_quietly(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints the text of complaint() as complain() does. */
void complaint_print(void);

/* Prints "what: 12 of 50" on standard error: on a terminal at each call, otherwise every ten seconds. */
void progress_show(const char *what, size_t n, size_t total);
/* Likewise for work whose total is unknown. */
void progress_show_text(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Erases the progress from the terminal, before other output. An error message does so too. */
void progress_erase(void);
/* Erases it when the work has ended. */
void progress_end(void);

/* For data that must not appear on a screen. If standard output is a terminal or closed, prints an error that
 * names `what` and suggests `redirection`, and returns false. */
bool output_is_redirected(const char *what, const char *redirection);
/* Flushes standard output, to disk if it is a file. Prints an error if any write has failed. */
enum exit_status output_finish(void);
/* Writes a line of a shell script, with `word` quoted for the shell. */
void output_put_shell_line(FILE *f, const char *before, const char *word, const char *after);

/* Replaces characters that could control the terminal, or break a table, in all texts of an answer. */
void clean_texts(cJSON *answer);
/* Reads a number from an answer. Returns 0 if the member is missing or is not a number. */
uint64_t number_of(const cJSON *o, const char *name);

/* Formats a duration, such as "250ms", "3m12s" or "2d4h". The result stays valid for the next seven calls of
 * this function and count_text(). */
const char *age_text(uint64_t ms);
/* Returns "-" for an empty text. */
const char *or_dash(const char *text);
/* Formats a count, such as "1 session" or "2 sessions". The result stays valid as long as that of
 * age_text(). */
const char *count_text(uint64_t n, const char *what);

/* Returns EXIT_DONE if there is a terminal to ask on. Otherwise tells the user to pass --yes. */
enum exit_status confirm_possible(void);
/* Asks the question on the terminal. Returns EXIT_DONE if the operator types "yes". */
enum exit_status confirm(const char *question);
/* Like confirm(), but the operator must type `word` instead of "yes". */
enum exit_status confirm_word(const char *question, const char *word);

#endif
