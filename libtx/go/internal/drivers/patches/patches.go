// Package patches reads every private name of a library that this module needs. If a name is missing, it refuses the
// library, or returns a value with which the caller takes a slower, public way.
package patches

import (
	"cmp"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"assent/internal/fault"
	"assent/internal/rules"
)

// readVersions returns those of the program's modules, by path. A module from a folder has none.
var readVersions = sync.OnceValue(func() map[string]string {
	versions := map[string]string{}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dependency := range info.Deps {
			versions[dependency.Path] = cmp.Or(dependency.Replace, dependency).Version
		}
	}
	return versions
})

// isBelow compares the leading numbers of two versions. It returns false if version has no numbers.
func isBelow(version, limit string) bool {
	var have, want [3]int
	if n, _ := fmt.Sscanf(version, "v%d.%d.%d", &have[0], &have[1], &have[2]); n == 0 {
		return false
	}
	_, _ = fmt.Sscanf(limit, "%d.%d.%d", &want[0], &want[1], &want[2])
	return slices.Compare(have[:], want[:]) < 0
}

// CheckVersion refuses a version of the module that is known to be wrong.
func CheckVersion(module string) error {
	if library := rules.Libraries[module]; library.BrokenBelow != "" && isBelow(readVersions()[module], library.BrokenBelow) {
		return refuse(module, library.Reason)
	}
	return nil
}

func refuse(module, reason string) error {
	remedy := "use a release that Assent has been tested with"
	if library, ok := rules.Libraries[module]; ok {
		remedy += ", such as v" + library.Newest
	}
	return fault.Newf(fault.Refused, "%s cannot take part in a transaction: %s; %s",
		strings.TrimSpace(module+" "+readVersions()[module]), reason, remedy)
}

var verdicts sync.Map // the result of check for each type

// check tries a library's type once. probe returns why it does not work, or "". It also runs for a tested version,
// because it is cheap, and the program may have changed its copy of the module.
func check(pointer any, probe func(reflect.Type) string) error {
	kind := reflect.TypeOf(pointer).Elem()
	verdict, ok := verdicts.Load(kind)
	if !ok {
		err := CheckVersion(kind.PkgPath())
		if reason := probe(kind); err == nil && reason != "" {
			err = refuse(kind.PkgPath(), reason)
		}
		verdict, _ = verdicts.LoadOrStore(kind, err)
	}
	err, _ := verdict.(error)
	return err
}

// field returns the first of these fields that the struct behind a pointer has.
func field(pointer reflect.Value, names ...string) (found reflect.Value) {
	if value := reflect.Indirect(pointer); value.Kind() == reflect.Struct {
		for i := 0; i < len(names) && !found.IsValid(); i++ {
			found = value.FieldByName(names[i])
		}
	}
	return found
}
