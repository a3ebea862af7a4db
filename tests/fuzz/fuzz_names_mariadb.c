/* fuzz_names_mariadb: checks which evidence of a one-phase commit the MariaDB driver accepts. */
#include <string.h>

#include "participant/mariadb/driver.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_names.h"

void fuzz_names_receipt(const char *text)
{
    char key[EVIDENCE_LIMIT];
    uint64_t at;
    size_t n;

    rm_mariadb_receipt_parse(text, key, &at);
    n = strlen(key);
    if (strcmp(key, "NULL") == 0)
        fuzz_check(at == 0);
    else
        fuzz_check(n > 3 && n % 2 == 1 && strspn(key + 2, "0123456789abcdef") == n - 3 && key[n - 1] == '\'');
}
