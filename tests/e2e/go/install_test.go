package e2e

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const staticBuild = `go build -tags netgo,osusergo -ldflags "-extldflags '-static $(pkg-config --static --libs libssl libsodium)'" -o app`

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

// A requirement would stop an application's build until it has upgraded too.
func TestModuleRequiresOnlyGo(t *testing.T) {
	module := filepath.Join(os.Getenv("ASSENT_ROOT"), "libtx/go")
	if output := run(t, module, "go", "list", "-m", "-f", "{{.Path}} {{.GoVersion}}", "all"); output != "assent 1.27\n" {
		t.Errorf("the module and its requirements are:\n%s", output)
	}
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

	t.Setenv("PKG_CONFIG_PATH", filepath.Join(prefix, "lib/pkgconfig"))
	t.Setenv("LD_LIBRARY_PATH", filepath.Join(prefix, "lib"))
	run(t, os.Getenv("GO_MODULE"), "cp", "go.mod", "go.sum", app)
	run(t, app, "go", "mod", "edit", "-require=assent@v0.0.0", "-replace=assent="+module)
	run(t, app, "go", "build", "-o", "app")

	if output := run(t, app, "./app"); output != "-10 10 <nil>\n" {
		t.Errorf("the transfer printed %q", output)
	}
	if libraries := run(t, app, "ldd", "app"); !strings.Contains(libraries, prefix+"/lib/libtx-core.so.0") {
		t.Errorf("the program does not use the installed library:\n%s", libraries)
	}

	t.Run("static", func(t *testing.T) {
		run(t, app, "sh", "-c", staticBuild)
		program, err := elf.Open(filepath.Join(app, "app"))
		if err != nil {
			t.Fatal(err)
		}
		defer program.Close()
		if program.Section(".interp") != nil || program.Section(".dynamic") != nil {
			t.Error("the program needs the dynamic linker")
		}
		// The linker warns about getaddrinfo, so the coordinator gets a host name.
		t.Setenv("ASSENT_COORDINATORS", strings.ReplaceAll(os.Getenv("ASSENT_COORDINATORS"), "127.0.0.1", "localhost"))
		if output := run(t, app, "./app"); output != "-10 10 <nil>\n" {
			t.Errorf("the transfer printed %q", output)
		}
	})
}

// A Mac has cgo on by default. There is no C compiler for it here, so with cgo the test compares the selected files.
func TestTestingClientCompilesOnOtherSystems(t *testing.T) {
	module := filepath.Join(os.Getenv("ASSENT_ROOT"), "libtx/go")
	for _, system := range []string{"darwin", "windows"} {
		t.Setenv("GOOS", system)
		listFiles := func(cgo string) string {
			t.Setenv("CGO_ENABLED", cgo)
			return run(t, module, "go", "list", "-e", "-find", "-f", "{{.GoFiles}} {{.CgoFiles}} {{.CFiles}}", "./...")
		}
		if with, without := listFiles("1"), listFiles("0"); with != without {
			t.Errorf("on %s, cgo selects other files:\n%s", system, with)
		}
		run(t, module, "go", "build", "./assenttest")
	}
}

func TestSecondCopyCommitsNothingAlone(t *testing.T) {
	root, app := os.Getenv("ASSENT_ROOT"), t.TempDir()
	run(t, root, "cp", "tests/e2e/go/testdata/copies/main.go", app)
	run(t, root, "cp", "-r", "libtx/go", filepath.Join(app, "fork"))
	run(t, app, "sh", "-c", `find fork -name '*.go' -exec sed -i -E 's,^(import |\s)"assent([/"]),\1"fork\2,' {} +`)
	run(t, filepath.Join(app, "fork"), "go", "mod", "edit", "-module=fork")
	run(t, app, "go", "mod", "init", "copies")
	run(t, app, "go", "mod", "edit", "-require=assent@v0.0.0", "-replace=assent="+filepath.Join(root, "libtx/go"),
		"-require=fork@v0.0.0", "-replace=fork=./fork")
	t.Setenv("CGO_ENABLED", "0")
	want := strings.Repeat("refused: true, committed: false\n", 3) + "refused: false, committed: true\nruns: 1\n"
	if output := run(t, app, "go", "run", "."); output != want {
		t.Errorf("the program printed:\n%s", output)
	}
}
