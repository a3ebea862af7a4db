/* role: the roles of a key, as a bit mask. docs/reference/security.md lists what each role may do. */
#ifndef ASSENT_PROTOCOL_ROLE_H
#define ASSENT_PROTOCOL_ROLE_H

enum role {
    ROLE_CLIENT = 1,
    ROLE_AGENT = 2,
    ROLE_OPERATOR = 4,
    ROLE_OBSERVER = 8,
    ROLE_COORDINATOR = 16,
    ROLES_ALL = 31,
};

#endif
