/* json: reads and writes JSON members, and keeps all digits of large integers. */
#include "libtx/shared/util/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { EXACT_DIGITS = 15 /* the most digits that cJSON prints exactly */ };

/* Stores a number as raw text if it is too long for a double. If memory runs out, it stays a double. */
static void keep_digits(cJSON *item, const char *digits, size_t n)
{
    char *text = n > EXACT_DIGITS ? cJSON_malloc(n + 1) : NULL;

    if (text == NULL)
        return;
    memcpy(text, digits, n);
    text[n] = '\0';
    item->type = cJSON_Raw;
    item->valuestring = text;
}

/* Returns the next number after `p`. The text is valid JSON and contains one. */
static const char *find_number(const char *p)
{
    bool quoted = false;

    for (; quoted || strchr("-0123456789", *p) == NULL; p++) {
        if (quoted && *p == '\\')
            p++;
        else if (*p == '"')
            quoted = !quoted;
    }
    return p;
}

/* Restores the digits of all numbers below `item`. They occur in the text in the same order. Returns the text
 * after the last one. */
static const char *restore_digits(cJSON *item, const char *text)
{
    cJSON *child;

    if (cJSON_IsNumber(item)) {
        size_t n, sign;

        text = find_number(text);
        sign = *text == '-';
        n = sign + strspn(text + sign, "0123456789");
        if (text[n] == '\0' || strchr(".eE", text[n]) == NULL)
            keep_digits(item, text, n);
        return text + strspn(text, "+-.0123456789eE");
    }
    cJSON_ArrayForEach(child, item)
    {
        text = restore_digits(child, text);
    }
    return text;
}

cJSON *json_parse(const char *text)
{
    cJSON *o = cJSON_Parse(text);

    if (o != NULL)
        (void)restore_digits(o, text);
    return o;
}

void json_add_number(cJSON *object, const char *name, uint64_t v)
{
    cJSON *item = cJSON_AddNumberToObject(object, name, (double)v);
    char digits[24];
    int n = snprintf(digits, sizeof digits, "%" PRIu64, v);

    if (item != NULL)
        keep_digits(item, digits, (size_t)n);
}

/* Recognizes a number that keep_digits() has stored, but no other raw item, such as a preformatted list. */
static bool is_long_number(const cJSON *item)
{
    const char *text = cJSON_IsRaw(item) && item->valuestring != NULL ? item->valuestring : "";

    return *text == '-' || (*text >= '0' && *text <= '9');
}

bool json_is_number(const cJSON *item)
{
    return cJSON_IsNumber(item) || is_long_number(item);
}

uint64_t json_number(const cJSON *item, uint64_t missing)
{
    if (is_long_number(item))
        return *item->valuestring == '-' ? missing : strtoull(item->valuestring, NULL, 10);
    if (!cJSON_IsNumber(item) || item->valuedouble < 0)
        return missing;
    return item->valuedouble < 0x1p64 ? (uint64_t)item->valuedouble : UINT64_MAX;
}

cJSON *json_member(const cJSON *object, const char *name)
{
    return cJSON_GetObjectItemCaseSensitive(object, name);
}

const char *json_string(const cJSON *object, const char *name)
{
    return cJSON_GetStringValue(json_member(object, name));
}

const char *json_text(const cJSON *object, const char *name)
{
    const char *text = json_string(object, name);

    return text != NULL ? text : "";
}

bool json_is_true(const cJSON *object, const char *name)
{
    return cJSON_IsTrue(json_member(object, name));
}
