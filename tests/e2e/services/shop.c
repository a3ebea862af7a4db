/* shop: starts the servers and programs of examples/services. */
#include "tests/e2e/services/shop.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/keys.h"

enum { CALLER_ARGS = 8 };

static const char *require_variable(struct shop *s, const char *name)
{
    const char *value = getenv(name);

    if (value == NULL)
        world_fail(s->world, "%s is not set; run make test-services or make demo-services", name);
    return value;
}

static const char *find_source(struct shop *s, const char *path, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/%s", require_variable(s, "ASSENT_ROOT"), path);
    return out;
}

static void add_key(struct shop *s, struct shop_part *part)
{
    char key[KEY_TEXT_SIZE], path[WORLD_PATH_SIZE];
    struct world_output o;

    world_identity_make(s->world, part->name, key);
    o = world_admin(s->world, WORLD_ARGS("key", "add", part->name, "client", key));
    if (o.code != 0)
        world_fail(s->world, "txadmin key add: %s", o.error);
    world_output_release(&o);
    snprintf(part->identity, sizeof part->identity, "ASSENT_IDENTITY=%s",
             world_identity(s->world, part->name, path));
}

static void open_database(struct shop *s, enum shop_part_id id)
{
    struct shop_part *part = &s->part[id];
    char name[32];

    snprintf(name, sizeof name, "%s_db", part->name);
    part->server = world_server_new(s->world, name, &(struct world_server_options){.mariadb = id == STOCK});
    snprintf(part->source, sizeof part->source,
             id == STOCK ? "app@tcp(127.0.0.1:%u)/bank" : "postgresql://app@127.0.0.1:%u/bank",
             world_server_port(part->server));
    snprintf(name, sizeof name, "%s_agent", part->name);
    part->agent = world_agent_new(s->world, name, &part->server, 1, WORLD_ARGS("--scan_interval=500ms"));
    world_process_start_ready(part->agent, NULL);
}

/* No table has a unique key on the order, which would hide a duplicate. */
static void create_tables(struct shop *s)
{
    struct world_server *stock = s->part[STOCK].server;

    world_sql(s->part[ORDERS].server, "SET ROLE app; CREATE TABLE orders (order_id bigint NOT NULL)");
    world_sql(s->part[CHECKOUT].server, "SET ROLE app; CREATE TABLE shipments (order_id bigint NOT NULL)");
    world_sql(s->part[BILLING].server,
              "SET ROLE app; CREATE TABLE charges (order_id bigint NOT NULL,"
              " price int NOT NULL CONSTRAINT credit_limit CHECK (price <= %d))",
              SHOP_PRICE_LIMIT);
    world_sql(stock, "CREATE TABLE reservations (order_id bigint NOT NULL, item int NOT NULL)");
    world_sql(stock, "CREATE TABLE items (id int PRIMARY KEY, available int NOT NULL,"
                     " CONSTRAINT in_stock CHECK (available >= 0))");
    world_sql(stock,
              "INSERT INTO items WITH RECURSIVE n (id) AS (SELECT 0 UNION SELECT id + 1 FROM n WHERE id < %d)"
              " SELECT id, IF(id = 0, 0, %d) FROM n",
              SHOP_ITEMS, SHOP_PIECES);
    world_sql(stock, "SET GLOBAL group_concat_max_len = 10000000");
}

/* Takes a port, and puts its address into the variable that haproxy.cfg reads for `name`. */
static unsigned export_address(struct shop *s, const char *name)
{
    unsigned port = world_port(s->world);
    char variable[32] = "", address[32];

    for (size_t i = 0; name[i] != 0; i++)
        variable[i] = (char)toupper((unsigned char)name[i]);
    snprintf(address, sizeof address, "127.0.0.1:%u", port);
    setenv(variable, address, 1);
    return port;
}

static void open_replica(struct shop *s, enum shop_part_id id, int replica)
{
    struct shop_part *part = &s->part[id];
    char name[32], port[16], program[WORLD_PATH_SIZE];

    snprintf(name, sizeof name, "%s_%d", part->name, replica + 1);
    snprintf(port, sizeof port, "%u", export_address(s, name));
    if (id == CHECKOUT) {
        find_source(s, "examples/services/checkout.mjs", program);
        part->replica[replica] =
            world_process_new(s->world, name,
                              WORLD_ARGS(require_variable(s, "SHOP_NODE"), program, port, part->source,
                                         s->part[STOCK].url, s->part[BILLING].url));
    } else {
        world_program(s->world, id == STOCK ? "examples/services/stock" : "examples/services/billing", program);
        part->replica[replica] = world_process_new(s->world, name, WORLD_ARGS(program, port, part->source));
    }
    shop_start_replica(part, replica);
}

void shop_start_replica(struct shop_part *part, int replica)
{
    world_process_start_ready(part->replica[replica], part->identity);
}

static bool is_listening(unsigned port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_connected = connect(fd, (struct sockaddr *)&address, sizeof address) == 0;

    close(fd);
    return is_connected;
}

static bool is_up(void *arg)
{
    struct shop *s = arg;

    return world_resources_up(s->world, NULL) == SHOP_PARTS && is_listening(s->part[CHECKOUT].port) &&
           is_listening(s->part[CHECKOUT].front_port);
}

/* nginx looks for included files beside its configuration, so that gets a link in the world's directory. */
static void start_nginx(struct shop *s)
{
    char source[WORLD_PATH_SIZE], config[WORLD_PATH_SIZE], path[WORLD_PATH_SIZE];
    const char *dir = world_dir(s->world);
    FILE *servers;

    snprintf(config, sizeof config, "%s/nginx.conf", dir);
    snprintf(path, sizeof path, "%s/servers.conf", dir);
    servers = fopen(path, "w");
    if (servers == NULL || symlink(find_source(s, "tests/e2e/services/nginx.conf", source), config) != 0)
        world_fail(s->world, "cannot write nginx's configuration");
    for (const struct shop_part *part = &s->part[CHECKOUT]; part < s->part + SHOP_PARTS; part++)
        fprintf(servers,
                "server { listen 127.0.0.1:%u;\n"
                "  location /new/ { proxy_pass http://127.0.0.1:%u/; }\n"
                "  location / { if (-f %s/moved-%s) { return 307 /new$request_uri; }\n"
                "    proxy_pass http://127.0.0.1:%u; } }\n",
                part->front_port, part->port, dir, part->name, part->port);
    fclose(servers);
    s->nginx = world_process_new(
        s->world, "nginx",
        WORLD_ARGS(require_variable(s, "SHOP_NGINX"), "-e", "stderr", "-p", dir, "-c", config));
    world_process_start(s->nginx, NULL);
}

void shop_open(struct shop *s, unsigned nodes, bool has_nginx)
{
    char config[WORLD_PATH_SIZE];

    *s = (struct shop){.part = {[ORDERS] = {.name = "orders", .table = "orders"},
                                [CHECKOUT] = {.name = "checkout", .table = "shipments"},
                                [STOCK] = {.name = "stock", .table = "reservations"},
                                [BILLING] = {.name = "billing", .table = "charges"}}};
    deployment_open(&s->deployment, &(struct deployment_options){.name = "shop", .nodes = nodes});
    s->world = s->deployment.world;
    for (enum shop_part_id id = ORDERS; id < SHOP_PARTS; id++) {
        add_key(s, &s->part[id]);
        open_database(s, id);
    }
    create_tables(s);
    for (enum shop_part_id id = BILLING; id > ORDERS; id--) {
        struct shop_part *part = &s->part[id];

        part->port = export_address(s, part->name);
        part->front_port = has_nginx ? world_port(s->world) : part->port;
        snprintf(part->url, sizeof part->url, "http://127.0.0.1:%u", part->front_port);
        for (int replica = 0; replica < SHOP_REPLICAS; replica++)
            open_replica(s, id, replica);
    }
    find_source(s, "examples/services/haproxy.cfg", config);
    s->proxy = world_process_new(s->world, "haproxy",
                                 WORLD_ARGS(require_variable(s, "SHOP_HAPROXY"), "-db", "-f", config));
    world_process_start(s->proxy, NULL);
    if (has_nginx)
        start_nginx(s);
    if (!world_wait(SHOP_WAIT_MS, is_up, s))
        world_fail(s->world, "a proxy does not listen, or the agents do not reach the databases");
}

struct world_process *shop_start_caller(struct shop *s, const char *script, const char *const *args)
{
    char path[WORLD_PATH_SIZE];
    const char *argv[CALLER_ARGS] = {require_variable(s, "PYTHON"), find_source(s, script, path),
                                     s->part[ORDERS].source, s->part[CHECKOUT].url};
    struct world_process *caller;

    for (size_t n = 4; *args != NULL; n++) {
        assert(n + 1 < CALLER_ARGS);
        argv[n] = *args++;
    }
    caller = world_process_new(s->world, "orders", argv);
    world_process_start(caller, s->part[ORDERS].identity);
    return caller;
}

struct world_process *shop_start_order(struct shop *s, long long order, int item, int price)
{
    char texts[3][24];

    snprintf(texts[0], sizeof texts[0], "%lld", order);
    snprintf(texts[1], sizeof texts[1], "%d", item);
    snprintf(texts[2], sizeof texts[2], "%d", price);
    return shop_start_caller(s, "examples/services/orders.py", WORLD_ARGS(texts[0], texts[1], texts[2]));
}

struct keys shop_read_orders(const struct shop_part *part)
{
    const char *list =
        world_server_is_mariadb(part->server) ? "GROUP_CONCAT(order_id)" : "string_agg(order_id::text, ',')";
    char *text = world_sql_text(part->server, "SELECT %s FROM %s", list, part->table), *rest = NULL;
    struct keys orders = {0};

    for (char *word = strtok_r(text, ",", &rest); word != NULL; word = strtok_r(NULL, ",", &rest))
        keys_add(&orders, atoll(word));
    free(text);
    keys_sort(&orders);
    return orders;
}
