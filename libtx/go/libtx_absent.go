//go:build !cgo

package assent

import "assent/internal/seam"

// Without cgo the package still compiles, so that unit tests need neither a C compiler nor libtx.
func newLibtxClient(Options) (seam.Backend, error) {
	return nil, &Error{Code: ErrRefused,
		Message: "the program was built without cgo; install a C compiler and libtx, and build with CGO_ENABLED=1"}
}
