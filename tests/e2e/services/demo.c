/* demo: places four orders in examples/services, and prints what each database has. `make demo-services`. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/e2e/services/shop.h"

static struct shop shop;

static void place_order(int order, int item, int price, const char *title, bool should_commit)
{
    struct world_process *caller = shop_start_order(&shop, order, item, price);
    bool is_committed = world_process_wait(caller, SHOP_WAIT_MS) == 0;
    char *output = world_process_output(caller);

    printf("\nOrder %d, %s:\n  %s", order, title, output);
    free(output);
    if (is_committed != should_commit)
        world_fail(shop.world, "order %d has the wrong outcome", order);
}

static void print_orders(const struct shop_part *part)
{
    struct keys orders = shop_read_orders(part);

    printf("  %-12s %-13s", world_server_name(part->server), part->table);
    for (size_t i = 0; i < orders.n; i++)
        printf(" %lld", orders.items[i]);
    printf("\n");
    keys_release(&orders);
}

int main(void)
{
    setlinebuf(stdout);
    printf("Starting four databases, their agents, a coordinator, three services and HAProxy …\n");
    shop_open(&shop, 0, false);
    place_order(1, 1, 20, "an ordinary one", true);
    place_order(2, 0, 20, "of an item that is sold out", false);
    place_order(3, 2, SHOP_PRICE_LIMIT + 1, "above the credit limit", false);
    for (enum shop_part_id id = CHECKOUT; id < SHOP_PARTS; id++)
        world_process_kill(shop.part[id].replica[0]);
    place_order(4, 3, 20, "after kill -9 of one replica of each service", true);
    printf("\nThe orders in each database:\n");
    for (enum shop_part_id id = ORDERS; id < SHOP_PARTS; id++)
        print_orders(&shop.part[id]);
    return world_free(shop.world, false) ? 0 : 1;
}
