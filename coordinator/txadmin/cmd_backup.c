/* cmd_backup: saves a coordinator's ledger to a file, or writes it to standard output. */
#include <inttypes.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/save.h"
#include "libtx/client/servers.h"
#include "libtx/shared/util/json.h"

static bool is_to_output(const struct arguments *a)
{
    return strcmp(a->operands[0], "-") == 0;
}

static void print_made(const struct arguments *a, uint64_t index, const char *warning)
{
    cJSON *o;

    if (is_to_output(a)) {
        complain("the backup is the ledger as of log index %" PRIu64, index);
        if (*warning != '\0')
            complain("warning: %s", warning);
        return;
    }
    if (!a->json) {
        printf("%s is the ledger as of log index %" PRIu64 ".\n", a->operands[0], index);
        if (*warning != '\0')
            printf("Warning: %s.\n", warning);
        return;
    }
    o = cJSON_CreateObject();
    cJSON_AddTrueToObject(o, "ok");
    cJSON_AddStringToObject(o, "file", a->operands[0]);
    json_add_number(o, "index", index);
    cJSON_AddItemToObject(o, "warning", *warning != '\0' ? cJSON_CreateString(warning) : cJSON_CreateNull());
    (void)request_print_answer(o);
}

enum exit_status cmd_backup(const struct arguments *a)
{
    struct ledger_fetch fetch = {
        .arguments = a, .command = "backup", .deadline_ms = clock_now_ms() + a->timeout_ms};
    enum exit_status status = EXIT_REFUSED;

    if (is_to_output(a) && a->json) {
        complain("--json and the backup cannot share standard output; leave it out, or name a file");
        return EXIT_USAGE;
    }
    if (is_to_output(a) && !output_is_redirected("a backup", "> FILE"))
        return EXIT_USAGE;
    do {
        fetch.is_dropped = false;
        status = is_to_output(a) ? save_to_output(save_ledger, &fetch)
                                 : save_file(a->operands[0], save_ledger, &fetch);
    } while (fetch.is_dropped);
    if (status == EXIT_DONE)
        print_made(a, number_of(fetch.answer, "index"), json_text(fetch.answer, "warning"));
    cJSON_Delete(fetch.answer);
    return status;
}
