# txadmin dev and two PostgreSQL servers, for development on any laptop. See docs/guide/development.md.
name: assent-dev

x-bank: &bank
  image: docker.io/library/postgres:17
  command: [postgres, -c, max_prepared_transactions=100]
  environment:
    POSTGRES_USER: app
    POSTGRES_PASSWORD: app
    POSTGRES_DB: bank
  volumes:
    - ../../sql/sample-bank.sql:/docker-entrypoint-initdb.d/sample-bank.sql:ro,z
  healthcheck:
    # The server that loads the sample does not listen on TCP yet.
    test: [CMD, pg_isready, --host=127.0.0.1, --username=app, --dbname=bank]
    interval: 1s
    start_period: 1m

services:
  bank-a: *bank
  bank-b: *bank

  assent:
    build:
      context: ../..
      dockerfile: Containerfile
    command:
      - txadmin
      - dev
      - --listen=tcp://assent:7601
      - --agent-listen=tcp://assent:7602
      - --http-listen=*:7603
      - bank_a=postgresql://app:app@bank-a/bank
      - bank_b=postgresql://app:app@bank-b/bank
    environment:
      TMPDIR: /var/lib/assent
      <<: &client
        ASSENT_COORDINATORS: tcp://assent:7601
        ASSENT_IDENTITY: /var/lib/assent/assent-dev-10001/app.key
        ASSENT_KEYS: /var/lib/assent/assent-dev-10001/keys
    volumes:
      - node:/var/lib/assent
    ports:
      - 127.0.0.1:7603:7603
    depends_on:
      bank-a: {condition: service_healthy}
      bank-b: {condition: service_healthy}
    healthcheck:
      test: [CMD, txadmin, dev, --env]
      interval: 1s
      start_period: 1m
    stop_grace_period: 30s

  # Put your application's image here. To read the key, it must run as root or as user 10001.
  app:
    profiles: [app]
    image: docker.io/library/debian:12
    environment:
      <<: *client
      BANK_A_URL: postgresql://app:app@bank-a/bank
      BANK_B_URL: postgresql://app:app@bank-b/bank
      BANK_A_JDBC_URL: jdbc:postgresql://bank-a/bank?user=app&password=app
      BANK_B_JDBC_URL: jdbc:postgresql://bank-b/bank?user=app&password=app
    volumes:
      - node:/var/lib/assent:ro
    depends_on:
      assent: {condition: service_healthy}

volumes:
  node:
