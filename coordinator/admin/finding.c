/* finding: formats one result of the command doctor. */
#include "coordinator/admin/finding.h"

#include <stdarg.h>

#include "coordinator/admin/request.h"
#include "libtx/shared/util/utf8.h"

void finding_add(cJSON *findings, const char *level, const char *check, const char *remedy, const char *format,
                 ...)
{
    cJSON *o = cJSON_CreateObject();
    char text[512];
    va_list args;

    va_start(args, format);
    utf8_vformat(text, sizeof text, format, args);
    va_end(args);
    cJSON_AddStringToObject(o, "level", level);
    cJSON_AddStringToObject(o, "check", check);
    cJSON_AddStringToObject(o, "text", text);
    admin_add_text(o, "remedy", remedy);
    cJSON_AddItemToArray(findings, o);
}

void finding_make_note(cJSON *findings)
{
    cJSON_AddTrueToObject(cJSON_GetArrayItem(findings, cJSON_GetArraySize(findings) - 1), "note");
}
