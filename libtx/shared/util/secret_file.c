/* secret_file: checks who may access a secret's file, reads it, and words the remedy for wrong permissions. */
#include "libtx/shared/util/secret_file.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/util/file_error.h"

/* Chooses a remedy after which the program can still read the file. Suppose that root owns the file, and its
 * group is not root. Then it is probably meant for a program in that group, even if root runs this check. */
static const char *remedy_for(const struct stat *st)
{
    if (st->st_uid == 0 && (geteuid() != 0 || st->st_gid != 0))
        return "give it the program's group and chmod 640 it (Kubernetes: fsGroup, defaultMode 0440)";
    if (st->st_uid == geteuid() || geteuid() == 0)
        return "chmod 600 it";
    return "chown it to the program's user and chmod 600 it";
}

static int check_mode(const struct stat *st, struct tx_error *e)
{
    if ((st->st_mode & (st->st_uid == 0 ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO)) == 0)
        return TX_OK;
    return err_set(e, TX_EREFUSED, "others may read or change this secret (mode %03o); %s",
                   (unsigned)st->st_mode & 0777, remedy_for(st));
}

int secret_file_check(int fd, struct tx_error *e)
{
    struct stat st;

    return fstat(fd, &st) == 0 ? check_mode(&st, e) : err_set(e, TX_EIO, "%s", strerror(errno));
}

int secret_file_check_path(const char *path, struct tx_error *e)
{
    struct stat st;

    return path != NULL && stat(path, &st) == 0 && S_ISREG(st.st_mode) ? check_mode(&st, e) : TX_OK;
}

int secret_file_explain(const char *path, int failure, int code, struct tx_error *e)
{
    struct stat st;

    if (failure != EACCES || file_error_needs_owner(path))
        return err_set(e, code, "%.150s: %s", path, file_error_text(path, failure));
    if (stat(path, &st) != 0)
        return err_set(e, code, "%.150s: %s; let user %u enter the directories of this path", path,
                       strerror(failure), (unsigned)geteuid());
    return err_set(e, code, "%.150s: %s (owner %u:%u, mode %03o; the program runs as %u:%u); %s", path,
                   strerror(failure), (unsigned)st.st_uid, (unsigned)st.st_gid, (unsigned)st.st_mode & 0777,
                   (unsigned)geteuid(), (unsigned)getegid(), remedy_for(&st));
}

int secret_file_each_line(const char *path, textfile_line_cb take, void *arg, struct tx_error *e)
{
    FILE *f = fopen(path, "re");
    int rc;

    if (f == NULL) {
        struct tx_error why;

        rc = secret_file_explain(path, errno, TX_EIO, &why);
        return err_set(e, rc, "cannot read %s", why.msg);
    }
    rc = secret_file_check(fileno(f), e);
    rc = rc == TX_OK ? textfile_each_line(f, path, take, arg, e) : err_wrap(e, rc, "%.100s", path);
    fclose(f);
    return rc;
}

struct password {
    char *text;
    size_t size;
};

static int take_password(void *arg, char *line, unsigned number, struct tx_error *e)
{
    const struct password *p = arg;

    if (number == 1 && strlen(line) >= p->size)
        return err_set(e, TX_EINVAL, "a password has at most %zu bytes", p->size - 1);
    if (number == 1)
        strcpy(p->text, line);
    else if (*p->text == '\0' && *line != '\0')
        return err_set(e, TX_EINVAL, "the password is expected in the first line, which is empty");
    return TX_OK;
}

int secret_file_read_password(const char *path, char *out, size_t size, struct tx_error *e)
{
    int rc;

    *out = '\0';
    if (*path != '/' && access(path, F_OK) != 0 && errno == ENOENT) /* not quoted: `path` may be the password */
        return err_set(e, TX_EINVAL, "the working directory has no such file; write the file's absolute path");
    if (textfile_check_rereadable(path, e) != TX_OK)
        return TX_EINVAL;
    rc = secret_file_each_line(path, take_password, &(struct password){out, size}, e);
    if (rc == TX_EIO && e != NULL)
        e->code = TX_EINVAL;
    return rc == TX_EIO ? TX_EINVAL : rc;
}
