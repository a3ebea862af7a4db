/* old_source: uses the client's functions in ways that the headers of 0.3.0 allowed. It is compiled as C and as
 * C++, and never run. */
#include <libtx.h>
#include <string.h>

typedef int create_function(tx_client **, const struct tx_client_options *, struct tx_error *);

static create_function *const functions[] = {tx_client_open, &tx_client_open_2, tx_client_new};

inline int open_with_defaults(tx_client **out)
{
    return tx_client_open(out, NULL, NULL);
}

/* A test double. */
int tx_client_new(tx_client **out, const struct tx_client_options *options, struct tx_error *error)
{
    return tx_client_open_2(out, options, error);
}

int main(int argc, char **argv)
{
    struct tx_client_options options;
    tx_client *client;

    memset(&options, 0, sizeof options);
    options.application_name = argv[0];
    return functions[argc % 3](&client, &options, NULL) || (tx_client_open)(&client, NULL, NULL) ||
           tx_client_new(&client, 0, 0);
}
