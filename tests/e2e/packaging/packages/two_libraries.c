/* two_libraries: a program and, with -DMODULE, its module. One links libtx.so, the other libtx-core.so. Each
 * must call its own library, which must refuse the other one's client. */
#include <stdio.h>

#include <libtx.h>

int count_in_module(tx_client *client);

#ifdef MODULE

int count_in_module(tx_client *client)
{
    struct tx_stats stats;

    return tx_client_stats(client, &stats, sizeof stats);
}

#else

int main(void)
{
    struct tx_stats stats;
    struct tx_error e;
    tx_client *client;
    int own, other;

    if (tx_client_new(&client, NULL, &e) != TX_OK) {
        puts(e.msg);
        return 1;
    }
    own = tx_client_stats(client, &stats, sizeof stats);
    other = count_in_module(client);
    printf("own library: %s; other library: %s\n", tx_strerror(own), tx_strerror(other));
    tx_client_close(client);
    return own != TX_OK || other != TX_EINVAL;
}

#endif
