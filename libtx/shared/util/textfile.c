/* textfile: reads a text file, and splits it into lines. */
#include "libtx/shared/util/textfile.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Holds the longest password, because realloc() would leave a copy that nobody wipes. */
enum { FIRST_SIZE = 16384 };

static const char byte_order_mark[] = "\xEF\xBB\xBF", blanks[] = " \t\r\n\v\f";

struct content {
    char *text; /* owned; a NUL follows the last byte */
    size_t len;
};

static int read_more(struct content *c, size_t size, FILE *f, const char *path, struct tx_error *e)
{
    char *text = realloc(c->text, size + 1);

    if (text == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    c->text = text;
    c->len += fread(text + c->len, 1, size - c->len, f);
    text[c->len] = '\0';
    return ferror(f) ? err_set(e, TX_EIO, "%s: %s", path, strerror(errno)) : TX_OK;
}

static int textfile_read(struct content *c, FILE *f, const char *path, struct tx_error *e)
{
    int rc = TX_OK;

    setvbuf(f, NULL, _IONBF, 0); /* stdio would not wipe secrets from its buffer */
    for (size_t size = FIRST_SIZE; rc == TX_OK && !feof(f) && c->len <= TEXTFILE_LIMIT; size *= 2)
        rc = read_more(c, size, f, path, e);
    if (rc == TX_OK && c->len > TEXTFILE_LIMIT)
        rc = err_set(e, TX_EINVAL, "%s: is larger than %d MiB; is it the right file?", path,
                     TEXTFILE_LIMIT >> 20);
    return rc;
}

static int each_line(const struct content *c, const char *path, textfile_line_cb take, void *arg,
                     struct tx_error *e)
{
    char *line = c->text, *end = c->text + c->len, *next;
    int rc = TX_OK;

    if (strncmp(line, byte_order_mark, strlen(byte_order_mark)) == 0)
        line += strlen(byte_order_mark);
    for (unsigned number = 1; rc == TX_OK && line < end; number++, line = next) {
        char following;

        next = memchr(line, '\n', (size_t)(end - line));
        next = next != NULL ? next + 1 : end;
        following = *next;
        *next = '\0';
        if (strlen(line) != (size_t)(next - line))
            rc = err_set(e, TX_EINVAL, "a NUL byte, as in UTF-16; save the file as text in UTF-8");
        else
            rc = take(arg, line, number, e);
        *next = following;
        if (rc != TX_OK)
            err_wrap(e, rc, "%s:%u", path, number);
    }
    return rc;
}

int textfile_each_raw_line(FILE *f, const char *path, textfile_line_cb take, void *arg, struct tx_error *e)
{
    struct content c = {0};
    int rc = textfile_read(&c, f, path, e);

    if (rc == TX_OK && c.text != NULL)
        rc = each_line(&c, path, take, arg, e);
    if (c.text != NULL)
        explicit_bzero(c.text, c.len); /* the file may contain passwords */
    free(c.text);
    return rc;
}

struct line_taker {
    textfile_line_cb take;
    void *arg;
};

static int take_without_end(void *arg, char *line, unsigned number, struct tx_error *e)
{
    const struct line_taker *taker = arg;
    size_t len = strcspn(line, "\n");

    line[len] = '\0';
    if (len > 0 && line[len - 1] == '\r')
        line[len - 1] = '\0';
    if (strchr(line, '\r') != NULL && line[strspn(line, blanks)] != '\0')
        return err_set(e, TX_EINVAL, TEXTFILE_STRAY_CR);
    return taker->take(taker->arg, line, number, e);
}

int textfile_each_line(FILE *f, const char *path, textfile_line_cb take, void *arg, struct tx_error *e)
{
    return textfile_each_raw_line(f, path, take_without_end, &(struct line_taker){take, arg}, e);
}

int textfile_check_rereadable(const char *path, struct tx_error *e)
{
    struct stat st, null;

    if (path == NULL || stat(path, &st) != 0 || !(S_ISFIFO(st.st_mode) || S_ISCHR(st.st_mode)))
        return TX_OK;
    if (stat("/dev/null", &null) == 0 && st.st_rdev == null.st_rdev)
        return TX_OK;
    return err_set(e, TX_EINVAL, "%.100s is a %s, but it must be read again and again; use a regular file",
                   path, S_ISFIFO(st.st_mode) ? "pipe" : "device");
}

int textfile_check_plain(const char *path, struct tx_error *e)
{
    FILE *f;
    int first;

    if (textfile_check_rereadable(path, e) != TX_OK)
        return TX_EINVAL;
    f = fopen(path, "re");
    if (f == NULL)
        return TX_OK;
    first = getc(f);
    fclose(f);
    if (first == 0xEF || first >= 0xFE) /* the first byte of the mark in UTF-8 and in UTF-16 */
        return err_set(e, TX_EINVAL,
                       "%s: save it in UTF-8 without a byte-order mark, or its first line is ignored", path);
    return TX_OK;
}

char *textfile_trim(char *s)
{
    size_t n;

    s += strspn(s, blanks);
    n = strlen(s);
    while (n > 0 && strchr(blanks, s[n - 1]) != NULL)
        n--;
    s[n] = '\0';
    return s;
}
