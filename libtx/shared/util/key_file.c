/* key_file: checks the kind and the mode of a file. */
#include "libtx/shared/util/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/util/file_error.h"
#include "libtx/shared/util/secret_file.h"

/* A secret key must be private. Everybody may read a keys file, but only its owner may write it. */
static int check_mode(int fd, const char *path, bool is_secret, struct tx_error *e)
{
    struct stat st;
    int rc;

    if (fstat(fd, &st) < 0)
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    if (!S_ISREG(st.st_mode))
        return err_set(e, TX_EINVAL, "%s: is not a file", path);
    if (is_secret) {
        rc = secret_file_check(fd, e);
        return rc == TX_OK ? rc : err_wrap(e, rc, "%s", path);
    }
    if ((st.st_mode & 022) != 0)
        return err_set(e, TX_EREFUSED,
                       "%s: users other than its owner may write this file, and so choose who is trusted (mode "
                       "%03o): chmod %03o %s",
                       path, st.st_mode & 0777U, st.st_mode & 0755U, path);
    return TX_OK;
}

int key_file_check(FILE **f, int fd, const char *path, bool is_secret, struct tx_error *e)
{
    int rc = check_mode(fd, path, is_secret, e);

    *f = rc == TX_OK ? fdopen(fd, "r") : NULL;
    if (*f != NULL)
        return TX_OK;
    rc = rc == TX_OK ? err_set(e, TX_EIO, "%s: %s", path, strerror(errno)) : rc;
    close(fd);
    return rc;
}

/* Uses O_NONBLOCK, because opening a FIFO or a device could block forever. */
int key_file_open_unchecked(const char *path)
{
    return open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
}

int key_file_open(FILE **out, const char *path, bool is_secret, struct tx_error *e)
{
    int fd = key_file_open_unchecked(path);

    if (fd < 0)
        return err_set(e, TX_EIO, "%s: %s", path, file_error_text(path, errno));
    return key_file_check(out, fd, path, is_secret, e);
}
