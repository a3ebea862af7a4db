/* history_walk: reads --since and --until, asks for the pages, and adds up what they cover. */
#include "coordinator/txadmin/commands/history_walk.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"

/* Times */

/* Reads a fraction of a second, if there is one. Returns the rest of the text. */
static const char *read_fraction(const char *text, unsigned *ms)
{
    if (*text != '.' || !isdigit((unsigned char)text[1]))
        return text;
    for (unsigned unit = 100; isdigit((unsigned char)*++text); unit /= 10)
        *ms += unit * (unsigned)(*text - '0');
    return text;
}

/* Reads a date, which may have a time and a zone, as in "2026-01-31 14:00:05.250+01". */
static bool read_date(const char *text, uint64_t *out_ms)
{
    struct tm tm = {0}, zone = {0};
    const char *rest = strptime(text, "%Y-%m-%d", &tm);
    int day = tm.tm_mday;
    unsigned ms = 0;
    time_t seconds;

    if (rest != NULL && (*rest == 'T' || *rest == ' '))
        rest = strptime(rest + 1, "%H:%M", &tm);
    if (rest != NULL && *rest == ':' && (rest = strptime(rest, ":%S", &tm)) != NULL)
        rest = read_fraction(rest, &ms);
    if (rest != NULL && *rest != '\0')
        rest = strcmp(rest, " UTC") == 0 ? "" : strptime(rest, " %z", &zone);
    if (rest == NULL || *rest != '\0')
        return false;
    seconds = timegm(&tm) - zone.tm_gmtoff;
    *out_ms = (uint64_t)seconds * 1000 + ms;
    return seconds > 0 && tm.tm_mday == day; /* timegm() turns February 30 into a day of March */
}

static bool add_time(cJSON *question, const char *member, const char *option, const char *text)
{
    unsigned ago_ms = 0;
    const struct conf_key duration = {.name = option, .type = CONF_DURATION, .target = &ago_ms};
    uint64_t at_ms;

    if (text == NULL)
        return true;
    if (conf_value_set(&duration, NULL, text, NULL) == TX_OK) {
        at_ms = clock_wall_ms() - ago_ms;
    } else if (!read_date(text, &at_ms)) {
        complain("--%s: \"%s\" is not a time; write 30min, 2h or 3d for so long ago, or a date in UTC such as "
                 "\"2026-01-31 14:00\"",
                 option, text);
        return false;
    }
    json_add_number(question, member, at_ms);
    return true;
}

enum exit_status history_walk_add_period(const struct arguments *a, struct history_walk *w)
{
    if (!add_time(w->question, "since_ms", "since", a->since) ||
        !add_time(w->question, "until_ms", "until", a->until))
        return EXIT_USAGE;
    if (a->until == NULL || number_of(w->question, "since_ms") <= number_of(w->question, "until_ms"))
        return EXIT_DONE;
    complain("--since must be earlier than --until");
    return EXIT_USAGE;
}

/* Pages */

static void replace_member(cJSON *to, cJSON *from, const char *name, const char *new_name)
{
    cJSON_DeleteItemFromObjectCaseSensitive(to, new_name);
    cJSON_AddItemToObject(to, new_name, cJSON_DetachItemFromObjectCaseSensitive(from, name));
}

static void add_covered(struct history_walk *w, cJSON *page)
{
    cJSON *covered = json_member(page, "covered");

    if (w->covered == NULL) {
        w->covered = cJSON_DetachItemViaPointer(page, covered);
        return;
    }
    replace_member(w->covered, covered, "from_ms", "from_ms");
    replace_member(w->covered, covered, "whole", "whole");
    list_move_items(json_member(covered, "gaps"), json_member(w->covered, "gaps"));
}

void history_walk_print_failure(const struct arguments *a, int code)
{
    cJSON *line;

    if (!a->json)
        return;
    line = cJSON_CreateObject();
    cJSON_AddFalseToObject(line, "ok");
    cJSON_AddNumberToObject(line, "code", code);
    cJSON_AddStringToObject(line, "error", complaint());
    history_print_line(line);
    cJSON_Delete(line);
}

static enum exit_status fetch_page(const struct arguments *a, const cJSON *question, cJSON **page)
{
    struct tx_error e;
    enum exit_status status = request_try(a, cJSON_Duplicate(question, true), page, &e);

    progress_erase();
    if (status == EXIT_DONE && json_is_true(*page, "ok"))
        return EXIT_DONE;
    if (status == EXIT_DONE) {
        const cJSON *code = json_member(*page, "code");

        complain_quietly("%s", json_text(*page, "error"));
        e.code = cJSON_IsNumber(code) ? code->valueint : TX_EPROTO;
        cJSON_Delete(*page);
        status = EXIT_REFUSED;
    }
    complaint_print();
    history_walk_print_failure(a, e.code);
    return status;
}

enum exit_status history_walk_run(const struct arguments *a, struct history_walk *w)
{
    struct arguments connected = *a;
    struct rpcs *connection = NULL;
    enum exit_status status;
    char at[CLOCK_TEXT_SIZE];
    cJSON *page;

    connected.connection = &connection;
    while ((status = fetch_page(&connected, w->question, &page)) == EXIT_DONE) {
        bool goes_on;

        add_covered(w, page);
        goes_on = w->take(w, page) && json_member(page, "next") != NULL && fflush(stdout) == 0;
        replace_member(w->question, page, "next", "after");
        replace_member(w->question, page, "passed", "passed");
        cJSON_Delete(page);
        if (!goes_on)
            break;
        progress_show_text("Reading the history: %s", clock_format_wall(number_of(w->covered, "from_ms"), at));
    }
    progress_end();
    request_disconnect(&connected);
    return status;
}

void history_walk_release(struct history_walk *w)
{
    cJSON_Delete(w->question);
    cJSON_Delete(w->covered);
}

/* The period */

static bool begins_too_late(const struct history_walk *w)
{
    uint64_t since_ms = number_of(w->question, "since_ms");

    return since_ms != 0 && since_ms < number_of(w->covered, "from_ms") && !json_is_true(w->covered, "whole");
}

static bool covers_nothing(const struct history_walk *w)
{
    return number_of(w->covered, "from_ms") >= number_of(w->covered, "until_ms") &&
           !json_is_true(w->covered, "whole");
}

bool history_walk_is_incomplete(const struct history_walk *w)
{
    return begins_too_late(w) || covers_nothing(w) || cJSON_GetArraySize(json_member(w->covered, "gaps")) > 0 ||
           number_of(w->covered, "restored_ms") > number_of(w->covered, "from_ms");
}

void history_walk_print_period(const struct history_walk *w, FILE *to)
{
    char from[CLOCK_TEXT_SIZE], until[CLOCK_TEXT_SIZE];
    const cJSON *gap;

    clock_format_wall(number_of(w->covered, "from_ms"), from);
    clock_format_wall(number_of(w->covered, "until_ms"), until);
    if (json_is_true(w->covered, "whole"))
        fprintf(to, "This covers the history from the group's start to %s.\n", until);
    else if (covers_nothing(w))
        fprintf(to, "The history covers nothing of this period.\n");
    else
        fprintf(to, "This covers the history from %s to %s%s.\n", from, until,
                begins_too_late(w) ? ", which does not reach back to --since" : "");
    cJSON_ArrayForEach(gap, json_member(w->covered, "gaps"))
    {
        fprintf(to, "It has a gap from %s to %s.\n", clock_format_wall(number_of(gap, "from_ms"), from),
                clock_format_wall(number_of(gap, "until_ms"), until));
    }
    if (json_member(w->covered, "restored_ms") != NULL)
        fprintf(to, "The group was restored at %s, and the decisions of its lost log are not in the history.\n",
                clock_format_wall(number_of(w->covered, "restored_ms"), from));
}

/* Transactions */

const char *history_add_time(cJSON *transaction)
{
    char text[CLOCK_TEXT_SIZE];

    cJSON_AddStringToObject(transaction, "time", clock_format_wall(number_of(transaction, "time_ms"), text));
    return json_text(transaction, "time");
}

const char *history_list_resources(const cJSON *transaction, const char *except, char *out, size_t size)
{
    const cJSON *branches = json_member(transaction, "branches"), *b;
    size_t n = 0;

    *out = '\0';
    cJSON_ArrayForEach(b, branches)
    {
        const char *resource = json_text(b, "resource");
        const cJSON *first = branches->child;

        while (strcmp(json_text(first, "resource"), resource) != 0)
            first = first->next;
        if (first == b && strcmp(resource, except) != 0 && n < size)
            n += (size_t)snprintf(out + n, size - n, "%s%s", n > 0 ? ", " : "", resource);
    }
    return or_dash(out);
}

void history_print_line(const cJSON *o)
{
    char *text = cJSON_PrintUnformatted(o);

    if (text == NULL)
        memory_exhausted("a line of JSON");
    utf8_repair(text);
    puts(text);
    cJSON_free(text);
}
