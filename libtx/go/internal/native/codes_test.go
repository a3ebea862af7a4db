//go:build cgo && linux

package native

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"assent/internal/fault"
)

// These two stand in for the names of C's types, which a test cannot use.
func newArgument[T any](func(*T) fault.Fields) *T { return new(T) }
func setInt[T ~int32](field *T, value int)        { *field = T(value) }

func TestEachCodeWithoutATransaction(t *testing.T) {
	table, err := os.ReadFile("../../../../tests/e2e/rules/codes.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(table)), "\nTX_")[1:] {
		cells, e := strings.Split(line, "\t"), newArgument(explainAlone)
		code, _ := strconv.Atoi(cells[1])
		setInt(&e.code, code)
		found := explainAlone(e)
		hasAdvice := strings.Contains(found.Message, "Client.Outcome") // wrong, because the error has no id
		if found.Code != code || found.Retryable != (cells[3] == "yes") || hasAdvice {
			t.Errorf("TX_%s gives %+v", cells[0], found)
		}
	}
}
