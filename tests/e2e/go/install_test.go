package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func run(t *testing.T, folder string, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = folder
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", command, err, output)
	}
	return string(output)
}

func TestModuleOutsideTheCheckoutUsesTheInstalledLibrary(t *testing.T) {
	root, temporary := os.Getenv("ASSENT_ROOT"), t.TempDir()
	prefix, app, module := filepath.Join(temporary, "prefix"), filepath.Join(temporary, "app"), filepath.Join(temporary, "module")

	// With DESTDIR, make leaves the machine's cache of libraries alone.
	t.Setenv("MAKEFLAGS", "")
	run(t, root, "make", "V=test", "install", "DESTDIR=/", "PREFIX="+prefix, "PYTHON_DIR=")
	// The copy has no neighbours, so it can include only installed headers.
	run(t, root, "cp", "-r", "libtx/go", module)
	run(t, root, "cp", "-r", "tests/e2e/go/testdata/app", app)

	t.Setenv("GO111MODULE", "on")
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOPATH", filepath.Join(temporary, "gopath"))
	t.Setenv("PKG_CONFIG_PATH", filepath.Join(prefix, "lib/pkgconfig"))
	t.Setenv("LD_LIBRARY_PATH", filepath.Join(prefix, "lib"))
	run(t, app, "go", "mod", "init", "app")
	run(t, app, "go", "mod", "edit", "-require=assent@v0.0.0", "-replace=assent="+module)
	for _, driver := range []string{"github.com/lib/pq", "github.com/go-sql-driver/mysql"} {
		run(t, app, "go", "mod", "edit", "-require="+driver+"@v0.0.0", "-replace="+driver+"=/usr/share/gocode/src/"+driver)
	}
	run(t, app, "go", "build")

	if output := run(t, app, "./app"); output != "-10 10 <nil>\n" {
		t.Errorf("the transfer printed %q", output)
	}
	if libraries := run(t, app, "ldd", "app"); !strings.Contains(libraries, prefix+"/lib/libtx-core.so.0") {
		t.Errorf("the program does not use the installed library:\n%s", libraries)
	}
}
