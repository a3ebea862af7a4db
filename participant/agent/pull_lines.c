/* pull_lines: see pull_lines.h. */
#include "participant/agent/pull_lines.h"

#include <stdlib.h>
#include <string.h>

uint64_t pull_now(const struct pull *p)
{
    return uv_now(p->options.loop);
}

static void line_poll_freed(uv_handle_t *handle)
{
    free(handle);
}

static void line_hang_up(struct pull_line *l)
{
    if (l->poll != NULL)
        uv_close((uv_handle_t *)l->poll, line_poll_freed);
    l->poll = NULL;
    channel_close(&l->channel);
}

static int line_dial(struct pull_line *l, struct tx_error *e)
{
    int rc =
        channel_dial(&l->channel, l->contact.address, MESSAGE_LIMIT, trusted_channel(&l->pull->trusted), e);

    if (rc != TX_OK)
        return rc;
    contact_dialled(&l->contact, channel_get_state(&l->channel), pull_now(l->pull));
    l->poll = malloc(sizeof *l->poll);
    if (l->poll == NULL || uv_poll_init(l->pull->options.loop, l->poll, channel_fd(&l->channel)) != 0) {
        free(l->poll);
        l->poll = NULL;
        channel_close(&l->channel);
        return err_set(e, TX_ENOMEM, "no memory for a connection to %s", l->contact.address);
    }
    l->poll->data = l;
    uv_poll_start(l->poll, UV_READABLE, l->pull->on_readable);
    return TX_OK;
}

void line_redial(struct pull_line *l)
{
    line_hang_up(l);
    (void)line_dial(l, NULL);
}

static int pull_add(struct pull *p, const char *address, bool is_configured, struct tx_error *e)
{
    struct pull_line *l = calloc(1, sizeof *l);
    int rc;

    if (l == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    l->pull = p;
    rc = contact_init(&l->contact, address, p->options.security, e);
    l->contact.is_configured = is_configured;
    if (rc == TX_OK)
        rc = line_dial(l, e);
    if (rc == TX_OK)
        p->lines[p->n_lines++] = l;
    else
        free(l);
    return rc;
}

int pull_dial(struct pull *p, struct tx_error *e)
{
    struct address_list list;
    int rc = address_list_parse(&list, p->options.coordinators, e) == TX_OK ? TX_OK : TX_EINVAL;

    for (size_t i = 0; rc == TX_OK && i < list.n; i++)
        rc = pull_add(p, list.items[i], true, e);
    return rc;
}

void pull_learn_address(struct pull *p, const char *address)
{
    for (size_t i = 0; i < p->n_lines; i++) {
        if (strcmp(p->lines[i]->contact.address, address) == 0)
            return;
    }
    if (p->n_lines < COORDINATOR_LIMIT)
        (void)pull_add(p, address, false, NULL);
}

void pull_learn(struct pull *p, const struct wire_nodes *nodes)
{
    bool key_dropped = trusted_learn(&p->trusted, nodes);

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];

        l->has_left = contact_has_left(&l->contact, nodes);
        if (key_dropped && l != p->leader)
            line_redial(l); /* the dropped key may be this coordinator's */
    }
    for (size_t i = 0; i < nodes->n; i++)
        pull_learn_address(p, nodes->addresses[i]);
}

void pull_sweep(struct pull *p)
{
    size_t n = 0;

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];

        if (l->has_left && l != p->leader) {
            line_hang_up(l);
            free(l);
            continue;
        }
        if (l->poll == NULL)
            line_redial(l);
        p->lines[n++] = l;
    }
    p->n_lines = n;
}

void pull_hang_up(struct pull *p)
{
    for (size_t i = 0; i < p->n_lines; i++)
        line_hang_up(p->lines[i]);
    p->leader = NULL;
}

void pull_free_lines(struct pull *p)
{
    for (size_t i = 0; i < p->n_lines; i++)
        free(p->lines[i]);
    p->n_lines = 0;
}

void pull_redial_silent(struct pull *p)
{
    uint64_t now = pull_now(p);

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];
        /* If a follower keeps naming a leader that the agent cannot reach, its answers don't count. The address
         * may be a load balancer's, which may choose the leader for a new connection. */
        uint64_t heard_ms = l->contact.is_configured && l->names_leader ? p->heard_ms : l->heard_ms;

        if (contact_redial_due(&l->contact, channel_get_state(&l->channel), heard_ms, COORDINATOR_REDIAL_MS,
                               now))
            line_redial(l);
    }
}
