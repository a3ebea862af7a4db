package patches

import (
	"cmp"
	"runtime"
	"strings"
)

// This file finds ent's OnCommit hooks on the stack, between the frames of these generated methods. Nothing else shows
// them: ent wraps the commit in the program's functions, and tells the driver nothing.
const entCommitFunc, entCommit = ".CommitFunc.Commit", ".(*Tx).Commit"

// FindEntHook returns the frame of the innermost OnCommit hook that has led to this call.
func FindEntHook() (hook runtime.Frame, ok bool) {
	var stack [48]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	generated := "" // ent's package
	var callee runtime.Frame
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		switch frame, hasMore = frames.Next(); {
		case generated == "" && strings.HasSuffix(frame.Function, entCommitFunc): // This one calls the driver.
			generated = strings.TrimSuffix(frame.Function, entCommitFunc)
		case generated == "":
		case frame.Function == generated+entCommitFunc:
			hook, ok = cmp.Or(hook, callee), true
		case frame.Function == generated+entCommit:
			return hook, ok
		}
		callee = frame
	}
	return runtime.Frame{}, false
}
