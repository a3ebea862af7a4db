/* tar: writes the headers and padding of a ustar archive. */
#include "coordinator/txadmin/commands/tar.h"

#include <stdint.h>
#include <string.h>
#include <time.h>

enum { TAR_BLOCK = 512 };

struct tar_header {
    char name[TAR_NAME_SIZE], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8];
    char type, link[TAR_NAME_SIZE], magic[6], version[2], unused[247];
};
_Static_assert(sizeof(struct tar_header) == TAR_BLOCK, "a header is one block");

static const char zeros[2 * TAR_BLOCK];

static void put_octal(char *field, size_t size, uint64_t value)
{
    field[--size] = '\0';
    for (; size > 0; value /= 8)
        field[--size] = (char)('0' + value % 8);
}

void tar_add(FILE *f, const char *name, const void *data, size_t size)
{
    struct tar_header h = {.mode = "0000600",
                           .uid = "0000000",
                           .gid = "0000000",
                           .type = '0',
                           .magic = "ustar",
                           .version = {'0', '0'}};
    unsigned sum = 0;

    snprintf(h.name, sizeof h.name, "%s", name);
    put_octal(h.size, sizeof h.size, size);
    put_octal(h.mtime, sizeof h.mtime, (uint64_t)time(NULL));
    memset(h.checksum, ' ', sizeof h.checksum);
    for (size_t i = 0; i < sizeof h; i++)
        sum += ((const unsigned char *)&h)[i];
    put_octal(h.checksum, sizeof h.checksum - 1, sum);
    fwrite(&h, 1, sizeof h, f);
    fwrite(data, 1, size, f);
    fwrite(zeros, 1, (TAR_BLOCK - size % TAR_BLOCK) % TAR_BLOCK, f);
}

void tar_end(FILE *f)
{
    fwrite(zeros, 1, sizeof zeros, f);
}
