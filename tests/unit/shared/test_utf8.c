/*
 * test_utf8: texts come out as valid UTF-8, whatever the input and wherever they are cut (utf8.h). That
 * includes errors and messages (err.h, wire_field.h).
 */
#include <langinfo.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <wchar.h>

#include "libtx/shared/util/utf8.h"
#include "tests/lib/test.h"
#include "tests/unit/shared/wire_help.h"

enum { RUNS = 3000, LONGEST = 1200 };

static struct wire_scratch scratch;

/* Asks the C library, so that the check is independent of the code under test. */
static bool is_valid(const char *text)
{
    return mbstowcs(NULL, text, 0) != (size_t)-1;
}

FIXTURE(set_up)
{
    srandom(17);
    assert_true(setlocale(LC_ALL, "C.UTF-8") != NULL && strcmp(nl_langinfo(CODESET), "UTF-8") == 0);
}

/* Returns a random character of 1 to 4 bytes, sometimes one at the boundary between two lengths. */
static wchar_t any_character(void)
{
    static const wchar_t odd[] = {1, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xffff, 0x10000, 0x10ffff};
    static const long bases[] = {0x20, 0x400, 0x4e00, 0x1f600};

    if (random() % 8 == 0)
        return odd[(size_t)random() % (sizeof odd / sizeof *odd)];
    return (wchar_t)(bases[random() % 4] + random() % 0x40);
}

static void any_text(char out[LONGEST])
{
    size_t wanted = (size_t)random() % (LONGEST - 8), n = 0;

    while (n < wanted)
        n += (size_t)wctomb(out + n, any_character());
    out[n] = '\0';
}

static void any_bytes(char out[LONGEST])
{
    size_t n = (size_t)random() % LONGEST;

    for (size_t i = 0; i < n; i++)
        out[i] = (char)(random() % 255 + 1);
    out[n] = '\0';
}

SUITE(.open = set_up);

/* Truncating a valid text keeps it valid, and wastes at most the room of one split character. */
TEST(test_every_cut_is_valid)
{
    char text[LONGEST], out[LONGEST];

    for (int run = 0; run < RUNS; run++) {
        size_t size = (size_t)random() % LONGEST + 1, room = size - 1, len;

        any_text(text);
        assert_true(is_valid(text));
        utf8_format(out, size, "%s", text);
        len = strlen(out);
        assert_true(is_valid(out));
        assert_memory_equal(out, text, len);
        if (strlen(text) <= room)
            assert_int_equal(len, strlen(text));
        else
            assert_in_range(len, room < 3 ? 0 : room - 3, room);
    }
}

TEST(test_valid_texts_pass_unchanged)
{
    char text[LONGEST], out[LONGEST];

    for (int run = 0; run < RUNS; run++) {
        any_text(text);
        strcpy(out, text);
        utf8_repair(out);
        assert_string_equal(out, text);
    }
}

TEST(test_any_bytes_become_valid)
{
    char bytes[LONGEST], out[LONGEST];

    for (int run = 0; run < RUNS; run++) {
        any_bytes(bytes);
        strcpy(out, bytes);
        utf8_repair(out);
        assert_true(is_valid(out));
        assert_int_equal(strlen(out), strlen(bytes));
        utf8_make_line(bytes);
        assert_true(is_valid(bytes));
        assert_int_equal(strcspn(bytes, "\n\r\t\x1b\x7f"), strlen(bytes));
    }
}

struct repaired {
    const char *text, *valid, *line;
};

TEST(test_what_is_valid_stays)
{
    static const struct repaired rows[] = {
        {"Ung\xfcltiger Wert f\xfcr Spalte", "Ung?ltiger Wert f?r Spalte", "Ung?ltiger Wert f?r Spalte"},
        {"отк\xd0: ещё", "отк?: ещё", "отк?: ещё"}, /* cut, and then appended to */
        {"a\xe2\x82", "a??", "a??"},
        {"\xc0\xaf \xed\xa0\x80 \xf4\x90\x80\x80", "?? ??? ????",
         "?? ??? ????"}, /* overlong, surrogate, too large */
        {"one\ntwo\t\x1b[2J\x7f", "one\ntwo\t\x1b[2J\x7f", "one two  [2J "},
        {"\xc2\x9b"
         "2J «ü» \xe2\x80\xa8",
         "\xc2\x9b"
         "2J «ü» \xe2\x80\xa8",
         "  2J «ü»    "}, /* CSI as one character; a line separator */
    };
    char out[64];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        strcpy(out, rows[i].text);
        utf8_repair(out);
        assert_string_equal(out, rows[i].valid);
        strcpy(out, rows[i].text);
        utf8_make_line(out);
        assert_string_equal(out, rows[i].line);
    }
}

/* The text was already cut by a buffer of the same size. Its partial last character is dropped. */
TEST(test_a_cut_text_ends_whole)
{
    static const char cut[] = "xд\xd0";
    char out[sizeof cut];

    utf8_format(out, sizeof out, "%s", cut);
    assert_string_equal(out, "xд");
}

/* An error message is cut at its limit, and again when another error includes it. */
TEST(test_errors_are_valid)
{
    char text[LONGEST];
    struct tx_error e, outer;

    for (int run = 0; run < RUNS; run++) {
        if (run % 2 == 0)
            any_text(text);
        else
            any_bytes(text);
        assert_int_equal(err_set(&e, TX_ESTATEMENT, "resource %s: %s", "bank", text), TX_ESTATEMENT);
        assert_true(is_valid(e.msg));
        assert_int_equal(err_set(&outer, TX_EROLLBACK, "%.77s; %s", text, e.msg), TX_EROLLBACK);
        assert_true(is_valid(outer.msg));
        assert_int_equal(err_wrap(&e, TX_EIO, "%.*s", (int)(random() % 300), text), TX_EIO);
        assert_true(is_valid(e.msg));
    }
}

/* Encodes and decodes the message, and asserts that its text is valid UTF-8. */
static void assert_arrives_valid(const struct wire_message *m)
{
    struct wire_message back;
    struct buf b = encoded(m);

    assert_int_equal(wire_decode(&back, b.data, b.len, &scratch, NULL), 0);
    assert_true(is_valid(m->type == WIRE_ERROR  ? back.error.text
                         : m->type == WIRE_PULL ? back.pull.reports[0].text
                                                : back.admin.json));
    buf_release(&b);
}

TEST(test_messages_are_valid)
{
    char text[LONGEST];
    struct wire_report answer = {.kind = REPORT_ANSWER, .resource = "bank", .text = text};

    for (int run = 0; run < RUNS; run++) {
        any_bytes(text);
        assert_arrives_valid(&(struct wire_message){WIRE_ERROR, .error = {.code = TX_EIO, .text = text}});
        assert_arrives_valid(&(struct wire_message){WIRE_ADMIN_REPLY, .admin = {.json = text}});
        assert_arrives_valid(
            &(struct wire_message){WIRE_PULL, .pull = {.name = "agent", .n_reports = 1, .reports = &answer}});
    }
}

/* A statement is data, so its invalid bytes are not repaired. */
TEST(test_data_stay)
{
    static const char statement[] = "SELECT '\xfc'";
    struct wire_message m = {WIRE_EXEC,
                             .exec = {.branch = 1, .number = 1, .resource = "bank", .statement = statement}};
    struct wire_message back;
    struct buf b = encoded(&m);

    assert_int_equal(wire_decode(&back, b.data, b.len, &scratch, NULL), 0);
    assert_string_equal(back.exec.statement, statement);
    buf_release(&b);
}
