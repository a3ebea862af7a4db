package main

import (
	"fmt"
	"os"
	"sync"
	"syscall"
)

const (
	decisionBytes = 200
	fileBytes     = 1 << 20
)

// journal is the log of hand-written two-phase commit: a preallocated file in TMPDIR, in which decisions share a forced write.
type journal struct {
	file   *os.File
	offset int // only the goroutine that writes uses it

	changed           *sync.Cond // its lock guards the rest
	waiting           []byte
	isWriting         bool
	submitted, forced int
}

func newJournal() *journal {
	file := must(os.CreateTemp("", "journal"))
	check(os.Remove(file.Name()))
	must(file.Write(make([]byte, fileBytes)))
	check(file.Sync())
	return &journal{file: file, changed: sync.NewCond(new(sync.Mutex))}
}

// log returns when the decision is on the disk. A goroutine that finds the file idle writes all waiting decisions.
func (j *journal) log(gid string) {
	j.changed.L.Lock()
	defer j.changed.L.Unlock()
	j.waiting = fmt.Appendf(j.waiting, "%-*s", decisionBytes, gid)
	j.submitted++
	for mine := j.submitted; j.forced < mine; {
		if j.isWriting {
			j.changed.Wait()
		} else {
			j.writeWaiting()
		}
	}
}

func (j *journal) writeWaiting() {
	data, last := j.waiting, j.submitted
	j.waiting, j.isWriting = nil, true
	j.changed.L.Unlock()
	if j.offset+len(data) > fileBytes {
		j.offset = 0
	}
	j.offset += must(j.file.WriteAt(data, int64(j.offset)))
	check(syscall.Fdatasync(int(j.file.Fd())))
	j.changed.L.Lock()
	j.forced, j.isWriting = last, false
	j.changed.Broadcast()
}
