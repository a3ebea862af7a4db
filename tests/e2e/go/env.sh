# shellcheck shell=bash
# . env.sh BUILD makes the go command use the library in BUILD and Debian's sources of the drivers. It needs no module proxy,
# because it works in GOPATH mode. There, libtx/go is $GO_SOURCES/assent.

GO_SOURCES=$PWD/build/go/src
export GO111MODULE=off GOFLAGS='' CGO_ENABLED=1 GOPATH=$PWD/build/go:/usr/share/gocode
export PKG_CONFIG_PATH=$PWD/$1/pkgconfig LD_LIBRARY_PATH=$PWD/$1
ABSENT_PACKAGE=assent/assentpgx
# GO_NEWEST is the directory of `install-deps go-newest`, which has pgx 5 in place of pgx 4.
if [ -n "${GO_NEWEST:-}" ]; then
    GO_SOURCES=$GO_NEWEST/src ABSENT_PACKAGE=assent/assentpgx4
    export PATH=$GO_NEWEST/conda/bin:$PATH CC=cc GOTOOLCHAIN=local GOFLAGS=-tags=pgx5
    export GOPATH=$GO_NEWEST:$GO_NEWEST/debian/usr/share/gocode PKG_CONFIG_PATH=$GO_NEWEST/pkgconfig
    unset GOROOT
fi

# list_packages FOLDER prints the packages below a folder of $GO_SOURCES, except the one for the absent version of pgx.
list_packages() {
    (cd "$GO_SOURCES/$1" && go list -e ./...) | grep -vx "$ABSENT_PACKAGE"
}

mkdir -p "$GO_SOURCES" "$PKG_CONFIG_PATH"
ln -sfn "$PWD/libtx/go" "$GO_SOURCES/assent"
ln -sfn "$PWD/examples/go" "$GO_SOURCES/example"
ln -sfn "$PWD/tests/bench/go" "$GO_SOURCES/bench"
ln -sfn "$PWD/tests/e2e/go" "$GO_SOURCES/e2e"
sed "s|^includedir=.*|includedir=$PWD/libtx|; s|^libdir=.*|libdir=$PWD/$1|" libtx/packaging/libtx-core.pc.in \
    >"$PKG_CONFIG_PATH/libtx-core.pc"
