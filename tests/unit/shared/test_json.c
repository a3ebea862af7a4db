/* test_json: integers keep all their digits, however often JSON is printed and parsed (json.h). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/test.h"

/* Values around the points where a double, or cJSON's printing of it, loses digits. */
static const uint64_t numbers[] = {0,
                                   1,
                                   999999999999999,
                                   1000000000000000,
                                   7360000000000000,
                                   (1ULL << 53) - 1,
                                   (1ULL << 53) + 1,
                                   INT64_MAX,
                                   UINT64_MAX - 1,
                                   UINT64_MAX};

static uint64_t member(const cJSON *o, const char *name)
{
    return json_number(cJSON_GetObjectItemCaseSensitive(o, name), 42);
}

/* Checks that `v` survives being printed, parsed and printed again. */
static void assert_travels(uint64_t v)
{
    cJSON *o = cJSON_CreateObject(), *read;
    char *text, *again, expected[64];

    json_add_number(o, "session", v);
    assert_true(json_is_number(cJSON_GetObjectItemCaseSensitive(o, "session")));
    assert_true(member(o, "session") == v);
    snprintf(expected, sizeof expected, "{\"session\":%" PRIu64 "}", v);
    text = cJSON_PrintUnformatted(o);
    assert_string_equal(text, expected);
    read = json_parse(text);
    assert_true(member(read, "session") == v);
    again = cJSON_PrintUnformatted(read);
    assert_string_equal(again, expected);
    cJSON_free(text);
    cJSON_free(again);
    cJSON_Delete(read);
    cJSON_Delete(o);
}

TEST(test_numbers_travel)
{
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        assert_travels(numbers[i]);
    for (int i = 0; i < 10000; i++)
        assert_travels(((uint64_t)random() << 33 ^ (uint64_t)random()) >> random() % 64);
}

/* Each number gets its own digits, whatever strings, escapes and other numbers precede it. */
TEST(test_digits_find_their_items)
{
    static const char text[] =
        "{\"12\\\"345\":[-9007199254740993,{\"a\\\\\":\"17 \\\\\\\" 18\",\"b\":0.12345678901234567},[],{}],"
        "\"c\":null,\"d\":9007199254740993,\"e\":[true,18446744073709551615,1e300,-1]}";
    cJSON *o = json_parse(text), *e = cJSON_GetObjectItemCaseSensitive(o, "e");
    char *again = cJSON_PrintUnformatted(o);

    assert_non_null(strstr(again, "[-9007199254740993,{"));
    assert_non_null(strstr(again, "\"b\":0.1234567890123456"));
    assert_true(member(o, "d") == 9007199254740993);
    assert_true(json_number(cJSON_GetArrayItem(e, 1), 0) == UINT64_MAX);
    assert_true(json_number(cJSON_GetArrayItem(e, 2), 0) == UINT64_MAX);
    assert_true(json_number(cJSON_GetArrayItem(e, 3), 7) == 7);
    cJSON_free(again);
    cJSON_Delete(o);
}

TEST(test_what_is_no_number)
{
    cJSON *o = json_parse("{\"text\":\"5\",\"minus\":-18446744073709551615,\"half\":2.5}");

    cJSON_AddRawToObject(o, "list", "[5]");
    assert_true(member(o, "text") == 42);
    assert_true(member(o, "minus") == 42);
    assert_true(member(o, "list") == 42);
    assert_true(member(o, "missing") == 42);
    assert_true(member(o, "half") == 2);
    assert_false(json_is_number(cJSON_GetObjectItemCaseSensitive(o, "list")));
    cJSON_Delete(o);
    assert_null(json_parse("{\"a\":"));
    assert_null(json_parse("{\"a\":12345678901234567890"));
    json_add_number(NULL, "nowhere", UINT64_MAX);
}
