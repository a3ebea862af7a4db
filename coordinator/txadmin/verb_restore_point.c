/* verb_restore_point: creates, lists and shows restore points. See txadmin.h. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "coordinator/txadmin/catalog.h"
#include "coordinator/txadmin/points.h"
#include "coordinator/txadmin/table.h"
#include "libtx/client/peers.h"
#include "libtx/shared/protocol/words.h"
#include "libtx/shared/util/utf8.h"

/* created_text() and without_text() each return a static buffer, which their next call overwrites. */
static const char *created_text(const cJSON *point)
{
    static char text[64];
    time_t seconds = (time_t)(number_of(point, "created_ms") / 1000);
    struct tm t;

    return gmtime_r(&seconds, &t) != NULL && strftime(text, sizeof text, "%F %T UTC", &t) > 0 ? text : "-";
}

static const char *without_text(const cJSON *point)
{
    static char text[4 * TEXT_LIMIT];
    const cJSON *name;

    text[0] = '\0';
    cJSON_ArrayForEach(name, cJSON_GetObjectItem(point, "without"))
    {
        size_t at = strlen(text);

        snprintf(text + at, sizeof text - at, "%s%s", at > 0 ? "," : "",
                 cJSON_IsString(name) ? name->valuestring : "?");
    }
    return or_dash(text);
}

/* Prints the position to which one database must be restored. It uses no table, which could cut off text that
 * the operator must copy. */
static void position_print(const cJSON *point, const cJSON *r)
{
    if (cJSON_HasObjectItem(r, "gtid"))
        printf("\n%s: MariaDB\n  GTID position: %s\n", json_text(r, "resource"),
               *json_text(r, "gtid") != '\0' ? json_text(r, "gtid") : "none, the binary log was empty");
    else
        printf("\n%s: PostgreSQL, at %s in WAL file %s\n  recovery_target_name = '%s'\n  "
               "recovery_target_timeline = '%s'\n",
               json_text(r, "resource"), json_text(r, "lsn"), json_text(r, "wal_file"),
               json_text(point, "target"), json_text(r, "timeline"));
    if (cJSON_HasObjectItem(r, "warning"))
        printf("  Warning: %s\n", json_text(r, "warning"));
}

/* Prints a restore point and frees it. */
static enum exit_status point_print(const struct arguments *a, cJSON *point)
{
    const cJSON *r;

    if (a->json) {
        cJSON_AddTrueToObject(point, "ok");
        return caller_print_answer(point);
    }
    clean_texts(point);
    printf("Target:   %s\nCreated:  %s\nPause:    %s\nLedger:   %s\nLeft out: %s\n", json_text(point, "target"),
           created_text(point), age_text(number_of(point, "pause_ms")), json_text(point, "ledger"),
           without_text(point));
    cJSON_ArrayForEach(r, cJSON_GetObjectItem(point, "resources"))
    {
        position_print(point, r);
    }
    cJSON_Delete(point);
    return EXIT_DONE;
}

/* Makes a new restore point if a change of leader takes the ledger of the last one away. */
static enum exit_status point_create(const struct arguments *a, const char *dir)
{
    uint64_t deadline_ms = call_now_ms() + points_timeout_ms(a);
    struct arguments plain = *a;
    struct ledger_fetch fetch;

    plain.json = false;
    do {
        cJSON *point;
        enum exit_status status = points_ask(a, "point_create", a->operands[0], &point);

        if (status != EXIT_DONE)
            return status;
        cJSON_AddStringToObject(point, "name", a->operands[0]);
        fetch = (struct ledger_fetch){.arguments = &plain, .deadline_ms = deadline_ms};
        if (catalog_add(&fetch, dir, point) == EXIT_DONE)
            return point_print(a, point);
        cJSON_Delete(point);
    } while (fetch.is_dropped);
    return points_fail(a, EXIT_REFUSED);
}

static void points_print(const cJSON *points, char *dir)
{
    const cJSON *point;
    struct table t;

    table_init(&t, "NAME|TARGET|CREATED|>PAUSE|>DATABASES|LEFT OUT");
    cJSON_ArrayForEach(point, points)
    {
        table_add(&t, json_text(point, "name"));
        table_add(&t, json_text(point, "target"));
        table_add(&t, created_text(point));
        table_add(&t, age_text(number_of(point, "pause_ms")));
        table_add_number(&t, (uint64_t)cJSON_GetArraySize(cJSON_GetObjectItem(point, "resources")));
        table_add(&t, without_text(point));
    }
    utf8_make_line(dir);
    if (table_empty(&t))
        printf("No restore points in %s.\n", dir);
    table_print(&t);
}

static enum exit_status points_list(const struct arguments *a, char *dir)
{
    cJSON *answer = cJSON_CreateObject(), *points = cJSON_AddArrayToObject(answer, "restore_points");
    bool is_whole = catalog_read(dir, points);

    cJSON_AddBoolToObject(answer, "ok", is_whole);
    if (!is_whole)
        cJSON_AddStringToObject(answer, "error", complaint());
    if (a->json)
        return caller_print_answer(answer);
    points_print(points, dir);
    cJSON_Delete(answer);
    return is_whole ? EXIT_DONE : EXIT_REFUSED;
}

static enum exit_status point_show(const struct arguments *a, const char *dir)
{
    cJSON *points = cJSON_CreateArray(), *point, *newest = NULL;
    const char *wanted = a->operands[1];

    (void)catalog_read(dir, points);
    cJSON_ArrayForEach(point, points)
    {
        if (strcmp(json_text(point, "name"), wanted) == 0 || strcmp(json_text(point, "target"), wanted) == 0)
            newest = point;
    }
    newest = cJSON_DetachItemViaPointer(points, newest);
    cJSON_Delete(points);
    if (newest != NULL)
        return point_print(a, newest);
    complain("%s has no restore point \"%s\"; see txadmin restore-point list", dir, wanted);
    return points_fail(a, EXIT_REFUSED);
}

enum exit_status verb_restore_point(const struct arguments *a)
{
    const char *word = a->operands[0];
    bool lists = strcmp(word, "list") == 0, shows = strcmp(word, "show") == 0;
    char dir[CATALOG_DIR_SIZE];

    if (a->n_operands != (shows ? 2 : 1))
        complain("usage: txadmin [OPTION...] restore-point NAME | list | show NAME");
    else if (!wire_name_valid(word) || !isalnum((unsigned char)*word) || strlen(word) > POINT_NAME_LIMIT)
        complain("a restore point's name has up to %d letters, digits, \"_\", \".\" and \"-\", and begins with "
                 "a letter or digit",
                 POINT_NAME_LIMIT);
    else if (catalog_open(a, !lists && !shows, dir))
        return lists ? points_list(a, dir) : shows ? point_show(a, dir) : point_create(a, dir);
    return points_fail(a, EXIT_USAGE);
}
