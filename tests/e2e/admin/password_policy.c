/* password_policy: a MariaDB plugin that validates passwords, which test_setup compiles and installs. It has
 * the default rules of simple_password_check. Debian ships that plugin only in a package that starts a server,
 * and the plugin interface's headers in another, so the structs below repeat that interface. */
#include <ctype.h>
#include <stddef.h>

enum { PLUGIN_INTERFACE = 0x0100, VALIDATION_INTERFACE = 0x0101 };
enum { PASSWORD_VALIDATION = 8, LICENSE_BSD = 2, MATURITY_STABLE = 5 };

struct counted_text {
    const unsigned char *bytes;
    size_t length;
};

struct validation {
    int interface;
    int (*rejects)(const struct counted_text *user, const struct counted_text *password);
};

struct plugin {
    int type;
    const struct validation *validation;
    const char *name, *author, *description;
    int license;
    int (*init)(void *), (*deinit)(void *);
    unsigned version;
    void *status_variables, *system_variables;
    const char *version_text;
    unsigned maturity;
};

static int rejects_password(const struct counted_text *user, const struct counted_text *password)
{
    unsigned kinds = 0;

    (void)user;
    for (size_t i = 0; i < password->length; i++) {
        int c = password->bytes[i];

        kinds |= isupper(c) ? 1 : islower(c) ? 2 : isdigit(c) ? 4 : 8;
    }
    return password->length < 8 || kinds != 15;
}

const int policy_interface __asm__("_maria_plugin_interface_version_") = PLUGIN_INTERFACE;
const int policy_size __asm__("_maria_sizeof_struct_st_plugin_") = sizeof(struct plugin);
struct plugin policy_plugins[2] __asm__("_maria_plugin_declarations_") = {{
    .type = PASSWORD_VALIDATION,
    .validation = &(const struct validation){VALIDATION_INTERFACE, rejects_password},
    .name = "password_policy",
    .license = LICENSE_BSD,
    .version_text = "1",
    .maturity = MATURITY_STABLE,
}};
