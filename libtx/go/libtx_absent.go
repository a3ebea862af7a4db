//go:build !cgo || !linux

package assent

import (
	"runtime"

	"assent/internal/seam"
)

// Without Linux or cgo the package still compiles, so that unit tests need neither a C compiler nor libtx.
func newLibtxClient(Options) (seam.Backend, error) {
	if runtime.GOOS != "linux" {
		return nil, &Error{Code: ErrRefused, Message: "the real client needs libtx, which runs only on Linux, not " +
			runtime.GOOS + "; run the program in a Linux container or in WSL, or use assenttest.New in unit tests"}
	}
	return nil, &Error{Code: ErrRefused,
		Message: "the program was built without cgo; install a C compiler and libtx, and build with CGO_ENABLED=1"}
}
