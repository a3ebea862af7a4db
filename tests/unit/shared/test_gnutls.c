/* test_gnutls: our declarations of GnuTLS agree with its own headers. */
#include <gnutls/gnutls.h>

#include "libtx/shared/net/tls/gnutls.h"
#include "tests/lib/test.h"

#define COMPARE(name, value) assert_int_equal(GTLS_##name, GNUTLS_##name);

TEST(test_the_constants_and_the_structs_match)
{
    GTLS_CONSTANTS(COMPARE)
    assert_int_equal(sizeof(struct gtls_datum), sizeof(gnutls_datum_t));
    assert_int_equal(offsetof(struct gtls_datum, size), offsetof(gnutls_datum_t, size));
    assert_int_equal(sizeof(struct gtls_demand), sizeof(gnutls_typed_vdata_st));
    assert_int_equal(offsetof(struct gtls_demand, size), offsetof(gnutls_typed_vdata_st, size));
}

TEST(test_the_library_has_every_function)
{
    assert_int_equal(gtls_load(NULL), TX_OK);
    assert_non_null(*gtls.free);
}
