/* script: checks a script's encoding and size, and unifies its line ends. */
#include "coordinator/txadmin/exec/script.h"

#include <errno.h>

#include "coordinator/txadmin/exec/lexer.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/textfile.h"
#include "libtx/shared/util/utf8.h"

#define TOO_LARGE "the script is larger than %d MiB; split it, and give each part its own -f"

const char *script_name(const char *path)
{
    return strcmp(path, "-") == 0 ? "standard input" : path;
}

static bool begins_with_crlf_line(const struct buf *text)
{
    const uint8_t *end = text->failed ? NULL : memchr(text->data, '\n', text->len);

    return end != NULL && end > text->data && end[-1] == '\r';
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
    buf_put_bytes(text, line, length);
    /* End an unfinished last line like the first one. */
    if (line[length - 1] != '\n' && line[length - 1] != '\r' && begins_with_crlf_line(text))
        buf_put_u8(text, '\r');
    if (line[length - 1] != '\n')
        buf_put_u8(text, '\n');
    return TX_OK;
}

/* Moves the lexer past the next LF outside of quotes and comments, or to the end. Returns the number of a line
 * with a stray CR, or 0. */
static unsigned skip_own_line(struct lexer *l)
{
    for (bool is_blank = true;; is_blank = false) {
        size_t n_blanks = strspn(l->at, " \t\f\v\r");
        const char *cr = memchr(l->at, '\r', n_blanks);

        l->at += n_blanks;
        if (cr != NULL && cr[1] != '\n' && !(is_blank && *l->at == '\n'))
            return l->line;
        if (*l->at == '\0')
            return 0;
        if (*l->at == '\n') {
            l->at++;
            l->line++;
            return 0;
        }
        (void)lexer_next(l);
    }
}

/* Turns CRLF into LF. Inside quotes it does so only if the file's own line around them ends with CRLF, because
 * otherwise the CR is data, as in the output of pg_dump. */
static int unify_line_ends(char *text, const char *name, struct tx_error *e)
{
    struct lexer l = lexer_new(text, true);

    while (*l.at != '\0') {
        const char *from = l.at;
        unsigned stray_line = skip_own_line(&l);
        bool is_crlf = l.at - from >= 2 && l.at[-2] == '\r';

        if (stray_line != 0)
            return err_set(e, TX_EINVAL, "%.140s:%u: " TEXTFILE_STRAY_CR, name, stray_line);
        for (; from < l.at; from++) {
            if (!is_crlf || from[0] != '\r' || from[1] != '\n')
                *text++ = *from;
        }
    }
    *text = '\0';
    return TX_OK;
}

static int read_stream(FILE *f, const char *name, char **text, struct tx_error *e)
{
    struct buf b;
    int rc;

    buf_init(&b);
    rc = textfile_each_raw_line(f, name, append_line, &b, e);
    /* Replace the message for textfile's own, higher limit, at which it stops reading. */
    if (rc == TX_EINVAL && (!feof(f) || ftello(f) > TEXTFILE_LIMIT))
        rc = err_set(e, TX_EINVAL, "%.160s: " TOO_LARGE, name, SCRIPT_LIMIT >> 20);
    buf_put_u8(&b, 0);
    *text = (char *)b.data;
    if (b.failed)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        rc = unify_line_ends(*text, name, e);
    if (rc == TX_OK && strlen(*text) > SCRIPT_LIMIT + strlen("\n"))
        return err_set(e, TX_EINVAL, "%.160s: " TOO_LARGE, name, SCRIPT_LIMIT >> 20);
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
