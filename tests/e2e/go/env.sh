# shellcheck shell=bash
# . env.sh BUILD [drivers|libraries] makes the go command use the library in BUILD. Run go in $GO_MODULE, a module that requires
# libtx/go and pins the drivers, as an application does. libtx/go itself requires nothing, so it never upgrades a user's driver.
#
# `libraries` also has the ORMs, asynq, gRPC and OpenTelemetry. The tests use pgx 5, or with the tag pgx4, pgx 4.

export ASSENT_ROOT=$PWD GO_MODULE=$PWD/tests/e2e/go/${2:-drivers} GOFLAGS=-buildvcs=false GOWORK=off CGO_ENABLED=1
export PKG_CONFIG_PATH=$PWD/$1/pkgconfig-go LD_LIBRARY_PATH=$PWD/$1

mkdir -p "$PKG_CONFIG_PATH"
sed "s|^includedir=.*|includedir=$PWD/libtx|; s|^libdir=.*|libdir=$PWD/$1|" libtx/packaging/libtx-core.pc.in \
    >"$PKG_CONFIG_PATH/libtx-core.pc"
