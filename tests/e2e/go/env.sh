# shellcheck shell=bash
# . env.sh BUILD makes the go command use the library in BUILD and Debian's sources of the drivers. It needs no module proxy,
# because it works in GOPATH mode. There, libtx/go is $GO_SOURCES/assent.

GO_SOURCES=$PWD/build/go/src
export GO111MODULE=off GOFLAGS='' CGO_ENABLED=1 GOPATH=$PWD/build/go:/usr/share/gocode
export PKG_CONFIG_PATH=$PWD/$1/pkgconfig LD_LIBRARY_PATH=$PWD/$1

mkdir -p "$GO_SOURCES" "$PKG_CONFIG_PATH"
ln -sfn "$PWD/libtx/go" "$GO_SOURCES/assent"
ln -sfn "$PWD/examples/go" "$GO_SOURCES/example"
ln -sfn "$PWD/tests/bench/go" "$GO_SOURCES/bench"
ln -sfn "$PWD/tests/e2e/go" "$GO_SOURCES/e2e"
sed "s|^includedir=.*|includedir=$PWD/libtx|; s|^libdir=.*|libdir=$PWD/$1|" libtx/packaging/libtx-core.pc.in \
    >"$PKG_CONFIG_PATH/libtx-core.pc"
