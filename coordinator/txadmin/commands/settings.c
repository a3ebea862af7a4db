/* settings: prints a daemon's settings file as the daemon reads it, so that no script needs its own parser. */
#include <errno.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/textfile.h"

/* Leaves out a setting with an empty value, which counts as not set. */
static int take_line(void *settings, char *line, unsigned number, struct tx_error *e)
{
    char *key, *value;
    int rc = conf_line_split(line, &key, &value, e);

    (void)number;
    if (rc != TX_OK || key == NULL)
        return rc;
    cJSON_DeleteItemFromObjectCaseSensitive(settings, key);
    if (*value != '\0')
        cJSON_AddStringToObject(settings, key, value);
    return TX_OK;
}

static int read_file(const char *path, cJSON *settings, struct tx_error *e)
{
    FILE *f = fopen(path, "re");
    int rc;

    if (f == NULL)
        return err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    rc = textfile_each_line(f, path, take_line, settings, e);
    fclose(f);
    return rc;
}

enum exit_status cmd_settings(const struct arguments *a)
{
    cJSON *answer = cJSON_CreateObject(), *settings;
    const cJSON *setting;
    struct tx_error e;

    cJSON_AddTrueToObject(answer, "ok");
    settings = cJSON_AddObjectToObject(answer, "settings");
    if (read_file(a->operands[0], settings, &e) != TX_OK) {
        cJSON_Delete(answer);
        return request_report_error(a, EXIT_REFUSED, &e);
    }
    if (a->json)
        return request_print_answer(answer);
    cJSON_ArrayForEach(setting, settings)
    {
        printf("%s = %s\n", setting->string, setting->valuestring);
    }
    cJSON_Delete(answer);
    return EXIT_DONE;
}
