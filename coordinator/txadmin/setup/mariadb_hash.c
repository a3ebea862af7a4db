/* mariadb_hash: computes a password's hash as MariaDB and MySQL store it. */
#include "coordinator/txadmin/setup/mariadb_hash.h"

#include <gnutls/crypto.h>
#include <sodium.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { SHA1_SIZE = 20, SHA2_SIZE = crypto_hash_sha256_BYTES, SHA2_SALT_SIZE = 20, SHA2_ROUNDS = 5000 };

const char *mariadb_hash_native(const char *password, char out[MARIADB_HASH_SIZE])
{
    uint8_t once[SHA1_SIZE], twice[SHA1_SIZE];

    if (gnutls_hash_fast(GNUTLS_DIG_SHA1, password, strlen(password), once) != 0 ||
        gnutls_hash_fast(GNUTLS_DIG_SHA1, once, sizeof once, twice) != 0)
        return strcpy(out, "GnuTLS has no SHA-1");
    out[0] = '*';
    for (size_t i = 0; i < sizeof twice; i++)
        sprintf(out + 1 + 2 * i, "%02X", twice[i]);
    return out;
}

/* caching_sha2_password follows Ulrich Drepper's "Unix crypt using SHA-256 and SHA-512". crypt(3) cannot
 * compute it, because it takes only 16 bytes of the salt. */

/* Hashes the first `total` bytes of the endless repetition of `bytes`. */
static void add_repeated(crypto_hash_sha256_state *h, const void *bytes, size_t n, size_t total)
{
    for (; total > n; total -= n)
        crypto_hash_sha256_update(h, bytes, n);
    crypto_hash_sha256_update(h, bytes, total);
}

static void digest_repeated(const char *text, size_t times, uint8_t out[SHA2_SIZE])
{
    crypto_hash_sha256_state h;

    crypto_hash_sha256_init(&h);
    add_repeated(&h, text, strlen(text), times * strlen(text));
    crypto_hash_sha256_final(&h, out);
}

static void digest_first(const char *password, const char *salt, uint8_t out[SHA2_SIZE])
{
    const uint8_t *bytes = (const uint8_t *)password;
    size_t n = strlen(password);
    crypto_hash_sha256_state h, other;
    uint8_t alternate[SHA2_SIZE];

    crypto_hash_sha256_init(&h);
    crypto_hash_sha256_update(&h, bytes, n);
    crypto_hash_sha256_update(&h, (const uint8_t *)salt, SHA2_SALT_SIZE);
    other = h;
    crypto_hash_sha256_update(&other, bytes, n);
    crypto_hash_sha256_final(&other, alternate);
    add_repeated(&h, alternate, SHA2_SIZE, n);
    for (size_t bits = n; bits > 0; bits /= 2)
        crypto_hash_sha256_update(&h, bits % 2 != 0 ? alternate : bytes, bits % 2 != 0 ? SHA2_SIZE : n);
    crypto_hash_sha256_final(&h, out);
}

static void digest_rounds(const char *password, const char *salt, uint8_t digest[SHA2_SIZE])
{
    uint8_t of_password[SHA2_SIZE], of_salt[SHA2_SIZE];
    size_t n = strlen(password);
    crypto_hash_sha256_state h;

    digest_repeated(password, n, of_password);
    digest_repeated(salt, 16u + digest[0], of_salt);
    for (unsigned round = 0; round < SHA2_ROUNDS; round++) {
        bool is_odd = round % 2 != 0;

        crypto_hash_sha256_init(&h);
        add_repeated(&h, is_odd ? of_password : digest, SHA2_SIZE, is_odd ? n : SHA2_SIZE);
        if (round % 3 != 0)
            crypto_hash_sha256_update(&h, of_salt, SHA2_SALT_SIZE);
        if (round % 7 != 0)
            add_repeated(&h, of_password, SHA2_SIZE, n);
        add_repeated(&h, is_odd ? digest : of_password, SHA2_SIZE, is_odd ? SHA2_SIZE : n);
        crypto_hash_sha256_final(&h, digest);
    }
}

const char *mariadb_hash_sha2(const char *password, char out[MARIADB_HASH_SIZE])
{
    static const char digits[] = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    /* The digits encode the digest's bytes in this order, with the lowest bits first. */
    static const uint8_t order[SHA2_SIZE] = {20, 10, 0,  11, 1, 21, 2, 22, 12, 23, 13, 3,  14, 4, 24, 5,
                                             25, 15, 26, 16, 6, 17, 7, 27, 8,  28, 18, 29, 19, 9, 30, 31};
    char salt[SHA2_SALT_SIZE + 1] = "", *end = out;
    uint8_t digest[SHA2_SIZE];
    unsigned bits = 0, n_bits = 0;

    for (size_t i = 0; i < SHA2_SALT_SIZE; i++)
        salt[i] = digits[randombytes_uniform(64)];
    digest_first(password, salt, digest);
    digest_rounds(password, salt, digest);
    end += sprintf(out, "$A$%03X$%s", SHA2_ROUNDS / 1000u, salt);
    for (size_t i = 0; i < SHA2_SIZE; i++) {
        bits |= (unsigned)digest[order[i]] << n_bits;
        for (n_bits += 8; n_bits >= 6; n_bits -= 6, bits >>= 6)
            *end++ = digits[bits % 64];
    }
    *end++ = digits[bits];
    *end = '\0';
    return out;
}
