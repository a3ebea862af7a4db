/* record: reads and writes the record of a restore. */
#include "coordinator/txadmin/restore/record.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>

#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/output.h"

enum { RECORD_VERSION = 1 };

static const char *const step_names[RESTORE_STEPS] = {"none",    "retiring", "starting",
                                                      "leading", "joining",  "finished"};

static void decode(struct restore_record *r, cJSON *o)
{
    for (enum restore_step i = 0; i < RESTORE_STEPS; i++) {
        if (number_of(o, "version") == RECORD_VERSION && strcmp(json_text(o, "step"), step_names[i]) == 0)
            r->step = i;
    }
    snprintf(r->name, sizeof r->name, "%s", json_text(o, "name"));
    r->generation = number_of(o, "generation");
    r->is_settled = json_is_true(o, "settled");
    snprintf(r->salvage, sizeof r->salvage, "%s", json_text(o, "salvage"));
    snprintf(r->ledger, sizeof r->ledger, "%s", json_text(o, "ledger"));
    r->unconfirmed = cJSON_DetachItemFromObjectCaseSensitive(o, "unconfirmed");
}

int restore_record_load(struct restore_record *r, const struct setup *s, struct tx_error *e)
{
    char path[PATH_MAX], *text;
    size_t size_bytes;
    cJSON *o;

    *r = (struct restore_record){0};
    text = folder_read_file(open(setup_path(s, RESTORE_RECORD_FILE, path), O_RDONLY | O_CLOEXEC),
                            TEXTFILE_LIMIT, &size_bytes);
    if (text == NULL)
        return errno == ENOENT ? TX_OK : err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    o = json_parse(text);
    decode(r, o);
    cJSON_Delete(o);
    free(text);
    if (r->step == RESTORE_NONE)
        return err_set(e, TX_ECORRUPT,
                       "%s is damaged, or from a newer release. Delete it only if no restored group exists",
                       path);
    return TX_OK;
}

void restore_record_begin(struct restore_record *r)
{
    const time_t now = time(NULL);
    struct tm tm;

    if (r->step == RESTORE_RETIRING || r->step == RESTORE_STARTING)
        return;
    restore_record_release(r);
    strftime(r->name, sizeof r->name, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
}

int restore_record_store(struct restore_record *r, const struct setup *s, enum restore_step step,
                         struct tx_error *e)
{
    cJSON *o = cJSON_CreateObject();
    char *text;
    int rc;

    r->step = step;
    json_add_number(o, "version", RECORD_VERSION);
    cJSON_AddStringToObject(o, "step", step_names[step]);
    cJSON_AddStringToObject(o, "name", r->name);
    json_add_number(o, "generation", r->generation);
    cJSON_AddBoolToObject(o, "settled", r->is_settled);
    cJSON_AddStringToObject(o, "salvage", r->salvage);
    cJSON_AddStringToObject(o, "ledger", r->ledger);
    cJSON_AddItemToObject(o, "unconfirmed", cJSON_Duplicate(r->unconfirmed, true));
    text = cJSON_Print(o);
    rc = setup_write_file(s, RESTORE_RECORD_FILE, text, 0600, SETUP_SAME_OWNER, e);
    cJSON_free(text);
    cJSON_Delete(o);
    return rc;
}

void restore_record_release(struct restore_record *r)
{
    cJSON_Delete(r->unconfirmed);
    *r = (struct restore_record){0};
}
