# One group. Edit this file, and run: ansible-playbook assent.yml
# Keep the secrets in Ansible Vault, as in: ansible-vault create group_vars/assent.yml
# Mark each password there as plain text, or Ansible takes braces in it for a template:
#   vault_postgres_password: !unsafe 'PASSWORD'
assent:
  # Three or five machines with Debian, systemd and sudo. They and the applications must reach each other by these names.
  hosts:
    m1:
    m2:
    m3:
      # The system user of an application on this machine, who must own /etc/assent/app.key. Optional.
      # assent_app_key_owner: shop
      # This machine's daemons listen on all addresses, unless you name one. The machine's name must lead to it.
      # Removing a line changes nothing.
      # assent_listen: tcp://10.0.0.3:7401
      # assent_peer_listen: tcp://10.0.0.3:7402
      # assent_agent_listen: tcp://10.0.0.3:7501

  vars:
    # A directory on your machine with the packages: assent-coordinator, assent-agent, assent-tools, and any others.
    # For Debian 12, add the file from: apt-get download libraft0/bookworm-backports
    assent_packages: ~/assent-packages

    # The directory on your machine for this group's saved folders, and for the backup that each run fetches. The
    # folders control the group and its databases, so keep them secret, and back them up.
    assent_folders: ~/assent-folders

    # The database users of your applications. The playbook grants them rights, and never revokes any.
    assent_applications: [app]

    assent_databases:
      bank_a:
        kind: postgresql # or mariadb, mysql, redis
        settings: host=db1 dbname=bank # as for "txadmin setup --database", without a password
        admin_password: "{{ vault_postgres_password }}" # for the login that prepares the database; optional
      bank_b:
        kind: mariadb
        settings: host=db2 dbname=stock
        # applications: [stock] # replaces assent_applications for this database
        admin: dba # optional; the default is postgres, root, or the default user of Redis
        admin_password: "{{ vault_dba_password }}"
        # The agent's password. Without it, setup creates one. Databases on one server need the same one.
        # To change it, first change it on the server.
        # password: "{{ vault_agent_password }}"
      # Only this removes a database. The playbook leaves alone a database that is not listed here.
      # old_bank:
      #   state: absent
      #   drain: false # only if it is gone for good

    # Files on your machine that the settings name, such as sslrootcert=/etc/assent/ca.crt. Optional.
    # A changed file goes to one machine at a time, whose agent must then be able to log in.
    # assent_files: [~/certificates/ca.crt]

    # An upgrade runs the new release's SQL scripts. Set this if somebody else must run them.
    # assent_run_scripts: false

    # TLS is always on. With prefer, daemons that have your own authority also accept certificates made from keys. If
    # this is unset, each machine keeps its mode, and a new group gets require.
    # assent_tls: require

    # With a token, both daemons serve their metrics, on the ports 7480 and 7580. Make it with: openssl rand -hex 32
    # They listen on all addresses, unless you have set http_listen on the machine. Other machines get the status
    # page only if you set http_tls_cert and http_tls_key there. Removing this line turns nothing off.
    # assent_metrics_token: "{{ vault_metrics_token }}"
