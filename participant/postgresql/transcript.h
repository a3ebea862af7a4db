/* transcript: what the server has said about a statement or a batch besides its rows, as JSON for txadmin exec.
 * No I/O.
 *
 *   tags           the command tag of each statement that has succeeded
 *   notices        the first ones. Each has `statement` (from 0), `severity`, `sqlstate` and `message`, and may
 *                  have `detail`, `hint`, `context` and `position` (from 1)
 *   omitted        the number of further notices
 *   error          like a notice, if a statement has failed
 *   is_new_login   the session has logged in for this branch. MariaDB's driver sends only this
 *   counts_bytes   the database has no encoding, so `position` counts bytes instead of characters */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_TRANSCRIPT_H
#define ASSENT_PARTICIPANT_POSTGRESQL_TRANSCRIPT_H

#include <cjson/cJSON.h>
#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

/* A zeroed struct records nothing. */
struct pg_transcript {
    cJSON *json, *tags, *notices;
    unsigned n_warnings, n_others;
    uint64_t n_omitted;
};

void pg_transcript_begin(struct pg_transcript *t, bool is_new_login);
void pg_transcript_add_notice(struct pg_transcript *t, unsigned statement, const PGresult *r);
void pg_transcript_add_result(struct pg_transcript *t, unsigned statement, const PGresult *r);
/* Ends the recording. Returns the text, which the caller frees, or NULL if none was begun. */
char *pg_transcript_finish(struct pg_transcript *t, const PGconn *pg);
void pg_transcript_release(struct pg_transcript *t);

#endif
