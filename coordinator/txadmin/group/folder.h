/* folder: what the operator carries to another machine. It holds one file, so no copy is half complete:
 *
 *   {"version": 3, "host": "m2",
 *    "machines": […],                                   machines.h
 *    "keys": "…", "revoked": ["…"],                     the keys file's text, and public keys to delete from it
 *    "secrets": {"node": "…", "agent", "ops", "app"},   the key files' texts; a member gets none
 *    "directory", "txcoordd.conf", "txagentd.conf", "files"}    carry.h
 *
 * A folder from --save also has "own" (own.h) and "shared" (carry.h), and may lack the secrets "ops" and "app".
 *
 * Versions 1 and 2 have the same members. A stored folder may have `tls = off`, which folder_read() drops.
 *
 * The user of sudo owns the folder. Root therefore follows no link in it. */
#ifndef ASSENT_TXADMIN_GROUP_FOLDER_H
#define ASSENT_TXADMIN_GROUP_FOLDER_H

#include "coordinator/txadmin/setup/setup.h"

/* The parent of the folders, in the node's directory. Purging the Debian packages removes it. */
#define FOLDER_PARENT "join"
#define FOLDER_FILE "join.json"

/* The keys of a machine. The name of each key but the last ends with the machine's number. */
enum folder_key { FOLDER_NODE, FOLDER_AGENT, FOLDER_OPS, FOLDER_APP, FOLDER_KEYS };
extern const char *const folder_key_names[FOLDER_KEYS];

const char *folder_path(const struct setup *s, const char *host, char out[PATH_MAX]);
bool folder_is_saved(const cJSON *content);
/* Adds the version and the host to the content. Replaces that host's folder atomically. */
int folder_write(const struct setup *s, const char *host, cJSON *content, struct tx_error *e);
/* The caller frees *content, also after an error. */
int folder_read(const char *path, cJSON **content, struct tx_error *e);

/* Reads a regular file and closes it. Returns its bytes and a NUL, which the caller frees. Returns NULL with
 * errno set if that fails, or if `fd` is negative. */
char *folder_read_file(int fd, size_t limit_bytes, size_t *size_bytes);

#endif
