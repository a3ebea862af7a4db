// Package running finds the transaction whose function is running a call, for calls that have lost their context.
//
// Go has no goroutine-local storage, but a new goroutine inherits the profiler's labels. Run therefore sets a label. A
// tracer may replace the labels, so Find also looks for Run on the goroutine's own stack.
package running

import (
	"context"
	"reflect"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"
)

// All transactions have the same label, so a profile gets no series for each. The address of its text tells them apart.
const (
	labelKey, labelText = "assent", "transaction"
	retryKey, retryText = "assent.retry", "run"
)

var (
	open, openRetries atomic.Int64
	byText            sync.Map // the values of the open calls of Run and RunRetry
)

// The runtime keeps these two for packages outside the standard library; see go.dev/issue/67401.

//go:linkname getLabels runtime/pprof.runtime_getProfLabel
func getLabels() unsafe.Pointer

//go:linkname setLabels runtime/pprof.runtime_setProfLabel
func setLabels(unsafe.Pointer)

// labelContext gives pprof a goroutine's labels, whose layout is private and differs between versions of Go.
type labelContext struct {
	context.Context
	labels any
}

func (c *labelContext) Value(any) any { return c.labels }

// keySpy learns the key under which pprof keeps the labels in a context.
type keySpy struct {
	context.Context
	key any
}

func (s *keySpy) Value(key any) any {
	s.key = key
	return nil
}

var labelsType = func() reflect.Type {
	spy := &keySpy{Context: context.Background()}
	pprof.Label(spy, labelKey)
	return reflect.TypeOf(pprof.WithLabels(context.Background(), pprof.Labels()).Value(spy.key)).Elem()
}()

func readLabels() context.Context {
	labels := getLabels()
	if labels == nil {
		return context.Background()
	}
	return &labelContext{context.Background(), reflect.NewAt(labelsType, labels).Interface()}
}

func addressOf(text string) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&text)) }

// Run calls work. Until that returns, Find gives the value to this goroutine and to all that descend from it. work
// gets a context with the label, so that labels which are derived from it keep this one.
func Run(ctx context.Context, value any, work func(context.Context) error) error {
	return withLabel(labelKey, labelText, value, &open, func(label pprof.LabelSet) error {
		return call(pprof.WithLabels(ctx, label), work)
	})
}

// RunRetry calls work. Until that returns, FindRetry gives the value to this goroutine and to all that descend from it.
func RunRetry(value any, work func() error) error {
	return withLabel(retryKey, retryText, value, &openRetries, func(pprof.LabelSet) error { return work() })
}

func withLabel(key, text string, value any, count *atomic.Int64, work func(pprof.LabelSet) error) error {
	text = strings.Clone(text)
	byText.Store(addressOf(text), value)
	defer byText.Delete(addressOf(text))
	count.Add(1)
	defer count.Add(-1)
	defer setLabels(getLabels())
	label := pprof.Labels(key, text)
	pprof.SetGoroutineLabels(pprof.WithLabels(readLabels(), label))
	return work(label)
}

// FindRetry returns the value of the innermost open RunRetry that has led to this call, or nil.
func FindRetry() (value any) {
	if openRetries.Load() == 0 {
		return nil
	}
	if text, ok := pprof.Label(readLabels(), retryKey); ok {
		value, _ = byText.Load(addressOf(text))
	}
	return value
}

//go:noinline
func call(ctx context.Context, work func(context.Context) error) error { return work(ctx) }

// returnAddress is on the stack of each goroutine that is inside call.
var returnAddress = func() uintptr {
	var found [1]uintptr
	_ = call(context.Background(), func(context.Context) error {
		runtime.Callers(2, found[:])
		return nil
	})
	return found[0]
}()

func isInsideCall() bool {
	var frames [128]uintptr
	for skip := 0; ; skip += len(frames) {
		n := runtime.Callers(skip, frames[:])
		if slices.Contains(frames[:n], returnAddress) {
			return true
		}
		if n < len(frames) {
			return false
		}
	}
}

// Find returns the value of the innermost Run that has led to this call, or nil if there is none or it has returned.
// isOwn says that this goroutine is itself inside Run. The value is nil even then, if the program has replaced the labels.
func Find() (value any, isOwn bool) { return FindByLabel(), open.Load() > 0 && isInsideCall() }

// FindByLabel returns the value of Find, without the cost of walking the stack.
func FindByLabel() (value any) {
	if text, ok := pprof.Label(readLabels(), labelKey); ok && text == labelText {
		value, _ = byText.Load(addressOf(text))
	}
	return value
}

var lastUnknown atomic.Int64

// Goroutine returns the number in this goroutine's stack trace. If it cannot read that, it returns a new negative number
// each time, so that no two calls seem to come from the same goroutine.
func Goroutine() (number int64) {
	var trace [32]byte
	words := strings.Fields(string(trace[:runtime.Stack(trace[:], false)]))
	if len(words) > 2 && words[0] == "goroutine" {
		number, _ = strconv.ParseInt(words[1], 10, 64)
	}
	if number == 0 {
		return lastUnknown.Add(-1)
	}
	return number
}
