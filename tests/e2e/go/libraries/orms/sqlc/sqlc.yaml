# sqlc takes minutes to compile, so its output is in the repository. To renew it, run in this folder:
#   go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate
version: "2"
sql:
  - {engine: postgresql, schema: schema.sql, queries: postgresql.sql, gen: {go: {out: postgresql, omit_unused_structs: true}}}
  - {engine: mysql, schema: schema.sql, queries: mysql.sql, gen: {go: {out: mysql, omit_unused_structs: true}}}
