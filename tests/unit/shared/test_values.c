/* test_values: the text of typed parameters. */
#include "libtx/shared/db/values.h"
#include "tests/lib/test.h"

#define ZEROS_10 "0000000000"
#define ZEROS_30 ZEROS_10 ZEROS_10 ZEROS_10

TEST(numbers_keep_their_value)
{
    static const char *const cases[][2] = {
        {"0", "0"},
        {"-0.00", "0.00"},
        {"+007", "7"},
        {".5", "0.5"},
        {"5.", "5"},
        {"-1.50", "-1.50"},
        {"1.5E+3", "1500"},
        {"15e-3", "0.015"},
        {"0.001e2", "0.1"},
        {"0e99999999999999999999", "0"},
        {"0e-99999999999999999999", "0." ZEROS_30 ZEROS_30 "00000"},
        {"-1e64", "-1" ZEROS_30 ZEROS_30 "0000"},
        {"-1e-65", "-0." ZEROS_30 ZEROS_30 "00001"},
        {"1." ZEROS_30 ZEROS_30 ZEROS_10, "1." ZEROS_30 ZEROS_30 "0000"},
        {"-1" ZEROS_30 ZEROS_30 ".1" ZEROS_10, "-1" ZEROS_30 ZEROS_30 ".1000"},
    };
    char out[VALUE_NUMBER_SIZE];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_true(value_expand_number(cases[i][0], out));
        assert_string_equal(out, cases[i][1]);
    }
}

TEST(other_texts_are_refused)
{
    static const char *const cases[] = {"",
                                        "-",
                                        ".",
                                        "1e",
                                        "1e+",
                                        "e1",
                                        " 1",
                                        "1 ",
                                        "1,5",
                                        "--1",
                                        "0x10",
                                        "NaN",
                                        "inf",
                                        "1.2.3",
                                        "1e65",
                                        "1e-66",
                                        "1e 1",
                                        "1e99999999999999999999",
                                        "1e-99999999999999999999",
                                        ("1" ZEROS_30 ZEROS_30 ".00001")};
    char out[VALUE_NUMBER_SIZE];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (value_expand_number(cases[i], out))
            fail_msg("\"%s\" became %s", cases[i], out);
    }
}
