# shellcheck shell=bash
# . env.sh BUILD [oldest|newest|libraries] makes the go command use the library in BUILD. Run go in $GO_MODULE, a module that requires
# libtx/go and pins the drivers, as an application does. libtx/go itself requires nothing, so it never upgrades a user's driver.
#
# `oldest` has Debian 12's Go and its versions of the drivers, and tests pgx 4. `newest` has the Go in PATH, and tests pgx 5.
# `libraries` is like `newest`, with the ORMs, asynq, gRPC and OpenTelemetry.

export ASSENT_ROOT=$PWD GO_MODULE=$PWD/tests/e2e/go/${2:-oldest} GOFLAGS=-buildvcs=false GOWORK=off CGO_ENABLED=1
export PKG_CONFIG_PATH=$PWD/$1/pkgconfig-${2:-oldest} LD_LIBRARY_PATH=$PWD/$1
if [ "${2:-oldest}" != oldest ]; then
    GOFLAGS="$GOFLAGS -tags=pgx5"
else
    PATH=/usr/lib/go/bin:$PATH
    unset GOROOT
fi

mkdir -p "$PKG_CONFIG_PATH"
sed "s|^includedir=.*|includedir=$PWD/libtx|; s|^libdir=.*|libdir=$PWD/$1|" libtx/packaging/libtx-core.pc.in \
    >"$PKG_CONFIG_PATH/libtx-core.pc"
