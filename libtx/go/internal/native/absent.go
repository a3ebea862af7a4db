//go:build !cgo || !linux

package native

import (
	"runtime"

	"assent/internal/fault"
	"assent/internal/seam"
)

// NewClient fails. The package compiles without Linux or cgo, so that unit tests need neither a C compiler nor libtx.
func NewClient(Options) (seam.Backend, error) {
	if runtime.GOOS != "linux" {
		return nil, fault.New(fault.Fields{Code: fault.Refused, Message: "the real client needs libtx, which runs only on Linux, not " +
			runtime.GOOS + "; run the program in a Linux container or in WSL, or use assenttest.New in unit tests"})
	}
	return nil, fault.New(fault.Fields{Code: fault.Refused,
		Message: "the program was built without cgo; install a C compiler and libtx, and build with CGO_ENABLED=1"})
}
