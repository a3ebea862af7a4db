/* json: 64-bit integers in JSON. cJSON stores a number as a double, which is exact only up to 2^53, and prints
 * numbers from 10^15 on as 7.36e+15. So these functions store a longer number as raw text, which other programs
 * read as a normal number. Use them to add and read numbers, instead of cJSON_IsNumber() and valuedouble. */
#ifndef ASSENT_JSON_H
#define ASSENT_JSON_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

/* Like cJSON_Parse(), but integers keep all their digits. */
cJSON *json_parse(const char *text);

/* Adds an integer member. Does nothing if `object` is NULL. */
void json_add_number(cJSON *object, const char *name, uint64_t v);

bool json_is_number(const cJSON *item);
/* Returns the integer part of a number, capped at UINT64_MAX. Returns `missing` if `item` is NULL, negative or
 * not a number. */
uint64_t json_number(const cJSON *item, uint64_t missing);

/* These read a member of `object`, which may be NULL. The result is borrowed from the object. If the member is
 * missing or has another type, they return NULL or false, except that json_text() returns "". */
cJSON *json_member(const cJSON *object, const char *name);
const char *json_string(const cJSON *object, const char *name);
const char *json_text(const cJSON *object, const char *name);
bool json_is_true(const cJSON *object, const char *name);

#endif
