//go:build cgo && linux

package native

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Each option sets its own field of tx_client_options, and no other.
func TestEachOptionReachesLibtx(t *testing.T) {
	on, off := true, false
	samples := []struct {
		value        any
		suffix, want string
	}{{"text", "", "t"}, {1500 * time.Microsecond, "_ms", "2"}, {true, "", "1"}, {&on, "", "1"}, {&off, "", "-1"}}

	for _, option := range reflect.VisibleFields(reflect.TypeOf(Options{})) {
		words := strings.NewReplacer("TLS", "Tls", "CA", "Ca").Replace(option.Name)
		name := strings.ToLower(regexp.MustCompile(`\B[A-Z]`).ReplaceAllString(words, "_$0"))
		isTried := false
		for _, sample := range samples {
			if reflect.TypeOf(sample.value) != option.Type {
				continue
			}
			isTried = true
			var options Options
			reflect.ValueOf(&options).Elem().FieldByIndex(option.Index).Set(reflect.ValueOf(sample.value))
			want := map[string]string{name + sample.suffix: sample.want}
			if got := readConverted(options); !reflect.DeepEqual(got, want) {
				t.Errorf("%s sets %v, not %v", option.Name, got, want)
			}
		}
		if !isTried {
			t.Errorf("%s has a type without a sample", option.Name)
		}
	}
}

// readConverted returns the fields that are not zero. Of a text it returns the first character.
func readConverted(options Options) map[string]string {
	var a arena
	defer a.free()
	converted, values := reflect.ValueOf(a.convertOptions(options)), map[string]string{}
	for _, field := range reflect.VisibleFields(converted.Type()) {
		switch value := converted.FieldByIndex(field.Index); {
		case value.IsZero():
		case value.Kind() == reflect.Pointer:
			values[field.Name] = fmt.Sprintf("%c", value.Elem().Convert(reflect.TypeOf(0)).Int())
		default:
			values[field.Name] = fmt.Sprint(value)
		}
	}
	return values
}
