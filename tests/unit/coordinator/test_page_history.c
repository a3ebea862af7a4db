/* test_page_history: the figures behind the status page's plots. */
#include "coordinator/http/history.h"
#include "tests/lib/test.h"

static void assert_printed(const struct history *h, uint64_t now_ms, const char *wanted)
{
    struct buf json;

    buf_init(&json);
    history_print(h, now_ms, &json);
    buf_put_u8(&json, 0);
    if (!json.failed)
        assert_string_equal((const char *)json.data, wanted);
    buf_release(&json);
}

TEST(a_step_has_only_what_happened_in_it)
{
    struct history h = {0};
    struct history_reading r = {.at_ms = 1000, .commits = 50, .is_current = true};

    for (int i = 0; i < 50; i++)
        histogram_add(&r.appends, 900000);
    history_add(&h, &r);
    for (int i = 0; i < 100; i++)
        histogram_add(&r.appends, i == 0 ? 100900 : 900);
    r.at_ms = 3000;
    r.commits = 57;
    r.aborts = 2;
    history_add(&h, &r);
    assert_printed(&h, 3500, "{\"ok\":true,\"steps\":[[500,2000,7,2,1900,1000]]}");
}

TEST(catching_up_is_no_throughput)
{
    struct history h = {0};

    history_add(&h, &(struct history_reading){.at_ms = 2000});
    history_add(&h, &(struct history_reading){.at_ms = 4000, .commits = 99999, .is_current = true});
    assert_printed(&h, 4000, "{\"ok\":true,\"steps\":[]}");
}

TEST(steps_expire_after_ten_minutes)
{
    struct history h = {0};

    for (uint64_t i = 0; i <= 1000; i++)
        history_add(&h, &(struct history_reading){.at_ms = i * 2000, .commits = i * i, .is_current = true});
    assert_printed(&h, 2598000, "{\"ok\":true,\"steps\":[[600000,2000,1997,0,0,0],[598000,2000,1999,0,0,0]]}");
}
