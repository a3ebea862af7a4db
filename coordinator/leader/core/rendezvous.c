/* rendezvous: scores an agent for a transaction, with a fixed-point logarithm of their hash. */
#include "coordinator/leader/core/rendezvous.h"

#include <string.h>

enum { FRACTION_BITS = 24 };

/* Adds a value to the hash, with the finalizer of SplitMix64. */
static uint64_t hash_add(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) + 0x9e3779b97f4a7c15U;
    hash = (hash ^ (hash >> 30)) * 0xbf58476d1ce4e5b9U;
    hash = (hash ^ (hash >> 27)) * 0x94d049bb133111ebU;
    return hash ^ (hash >> 31);
}

/* Returns -log2(x / 2^32) in fixed point; x is not 0. Each squaring of the mantissa yields one bit. */
static uint64_t negative_log2(uint32_t x)
{
    uint64_t mantissa = x, whole = 1, fraction = 0;

    for (; mantissa >> 31 == 0; mantissa <<= 1)
        whole++;
    for (int i = 0; i < FRACTION_BITS; i++) {
        uint64_t square = (mantissa * mantissa) >> 31, bit = square >> 32;

        mantissa = square >> bit;
        fraction = fraction << 1 | bit;
    }
    return (whole << FRACTION_BITS) - fraction;
}

static uint64_t draw(uint64_t hash, const char *name)
{
    for (; *name != '\0'; name++)
        hash = hash_add(hash, (unsigned char)*name);
    return negative_log2((uint32_t)(hash >> 32) | 1);
}

bool rendezvous_prefers(const struct txid *id, const struct contender *a, const struct contender *b)
{
    uint64_t hash = hash_add(hash_add(hash_add(0, id->group), id->session), id->sequence);
    uint64_t cost_a = draw(hash, a->name) * (b->weight != 0 ? b->weight : 1);
    uint64_t cost_b = draw(hash, b->name) * (a->weight != 0 ? a->weight : 1);

    return cost_a != cost_b ? cost_a < cost_b : strcmp(a->name, b->name) < 0;
}
