package patches

import (
	"runtime"
	"strings"
	"sync"
)

// ent's OnCommit wraps the commit in the program's functions, and tells the driver nothing. So the stack is all that
// shows such a hook. It lies between the frames of these generated methods.
const entCommitFunc, entCommit = ".CommitFunc.Commit", ".(*Tx).Commit"

const maxDriverFrames = 20 // those of this module, database/sql and ent's drivers, with room for wrappers

// FindEntHook returns the frame of an OnCommit hook that has led to this call, and has more code after it.
func FindEntHook() (hook runtime.Frame, ok bool) {
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	generated := "" // ent's package
	for hasMore, depth := true, 0; hasMore && (generated != "" || depth < maxDriverFrames); depth++ {
		var frame runtime.Frame
		switch frame, hasMore = frames.Next(); {
		case strings.HasSuffix(frame.Function, entCommitFunc):
			generated = strings.TrimSuffix(frame.Function, entCommitFunc)
		case generated == "":
		case frame.Function == generated+entCommit:
			return hook, ok
		case !ok:
			hook, ok = frame, hasLaterLines(frame)
		}
	}
	return hook, false
}

var laterLines sync.Map // the result of hasLaterLines for each frame's address

// hasLaterLines reports whether the frame's function has code on two lines below its call. A single one is its return,
// or its closing brace.
func hasLaterLines(frame runtime.Frame) (has bool) {
	if known, ok := laterLines.Load(frame.PC); ok {
		return known.(bool)
	}
	for address, seen := frame.Entry, 0; !has; address++ {
		function := runtime.FuncForPC(address)
		if function == nil || function.Entry() != frame.Entry {
			break
		}
		if _, line := function.FileLine(address); line > frame.Line && function.Name() == frame.Function {
			has, seen = seen != 0 && line != seen, line
		}
	}
	laterLines.Store(frame.PC, has)
	return has
}
