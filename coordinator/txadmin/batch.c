/* batch: see batch.h. */
#include "coordinator/txadmin/batch.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "coordinator/txadmin/list.h"
#include "libtx/shared/util/err.h"

enum { PROGRESS_S = 10 };

struct arguments batch_arguments(const struct arguments *a)
{
    struct arguments quiet = *a;

    quiet.json = false;
    quiet.limit = 0;
    return quiet;
}

enum exit_status batch_end(const struct arguments *a, enum exit_status status)
{
    static const int codes[] = {[EXIT_REFUSED] = TX_EREFUSED,
                                [EXIT_USAGE] = TX_EINVAL,
                                [EXIT_SILENCE] = TX_EUNREACHABLE,
                                [EXIT_DENIED] = TX_EDENIED};

    if (a->json && status != EXIT_DONE && status != EXIT_FINDINGS)
        caller_print_failure(codes[status]);
    return status;
}

enum exit_status batch_fetch(const struct arguments *a, bool left_to_operator, cJSON **answer)
{
    struct arguments quiet = batch_arguments(a);
    cJSON *question = caller_question("transactions"), *list;
    enum exit_status status = caller_ask(&quiet, caller_question("look"), answer);

    if (status == EXIT_DONE) {
        cJSON_AddBoolToObject(question, "left_to_operator", left_to_operator);
        status = list_fetch(&quiet, question, "transactions", &list);
        if (status != EXIT_DONE) {
            cJSON_Delete(*answer);
        } else {
            cJSON_AddItemToObject(*answer, "transactions",
                                  cJSON_DetachItemFromObjectCaseSensitive(list, "transactions"));
            cJSON_Delete(list);
        }
    }
    cJSON_Delete(question);
    return status;
}

void batch_progress(const char *what, size_t n, size_t total)
{
    static time_t last;
    bool terminal = isatty(STDERR_FILENO);
    time_t now = time(NULL);

    if (total == 0) {
        fputs(terminal ? "\r\033[K" : "", stderr);
        last = now;
    } else if (terminal) {
        fprintf(stderr, "\r%s: %zu of %zu", what, n, total);
    } else if (last != 0 && now - last >= PROGRESS_S) {
        fprintf(stderr, "%s: %zu of %zu\n", what, n, total);
        last = now;
    }
    if (last == 0)
        last = now;
}
