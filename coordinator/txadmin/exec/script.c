/* script: checks a script's encoding and size, and unifies its line ends. It does not look at the SQL. */
#include "coordinator/txadmin/exec/script.h"

#include <errno.h>

#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/textfile.h"
#include "libtx/shared/util/utf8.h"

#define TOO_LARGE "the script is larger than %d MiB; split it, and give each part its own -f"

const char *script_name(const char *path)
{
    return strcmp(path, "-") == 0 ? "standard input" : path;
}

static int append_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct buf *text = arg;
    size_t length = 0;

    (void)number;
    for (size_t n; line[length] != '\0'; length += n) {
        n = utf8_length(line + length);
        if (n == 0)
            return err_set(e, TX_EINVAL, "the text is not UTF-8; save it in UTF-8, or convert it with iconv");
    }
    if (text->len + length > SCRIPT_LIMIT)
        return err_set(e, TX_EINVAL, TOO_LARGE, SCRIPT_LIMIT >> 20);
    buf_put_bytes(text, line, length);
    buf_put_u8(text, '\n');
    return TX_OK;
}

static int read_stream(FILE *f, const char *name, char **text, struct tx_error *e)
{
    struct buf b;
    int rc;

    buf_init(&b);
    rc = textfile_each_line(f, name, append_line, &b, e);
    /* Replace the message for textfile's own, higher limit, at which it stops reading. */
    if (rc == TX_EINVAL && (!feof(f) || ftello(f) > TEXTFILE_LIMIT))
        rc = err_set(e, TX_EINVAL, "%.160s: " TOO_LARGE, name, SCRIPT_LIMIT >> 20);
    buf_put_u8(&b, 0);
    *text = (char *)b.data;
    if (b.failed)
        return err_set(e, TX_ENOMEM, "out of memory");
    /* Refuse an empty script, because the program that should have written it may have failed. */
    if (rc == TX_OK && (*text)[strspn(*text, " \t\n")] == '\0')
        return err_set(e, TX_EINVAL, "%.180s: the script is empty", name);
    return rc;
}

int script_read(const char *path, char **text, struct tx_error *e)
{
    FILE *f;
    int rc;

    if (strcmp(path, "-") == 0)
        return read_stream(stdin, script_name(path), text, e);
    f = fopen(path, "re");
    if (f == NULL)
        return err_set(e, TX_EIO, "cannot read %.180s: %s", path, strerror(errno));
    rc = read_stream(f, path, text, e);
    fclose(f);
    return rc;
}
