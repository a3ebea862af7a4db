//go:build cgo && linux

package native

import (
	"os"
	"sync"
	"syscall"
)

// A poller watches the descriptors of a client's transactions, without a thread: Go's own poller watches its epoll
// descriptor. An os.File for each transaction would need a goroutine and a second descriptor.
type poller struct {
	fd   int
	file *os.File

	mu      sync.Mutex
	wakeups map[int32]chan<- struct{}
}

func newPoller() (*poller, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	if err := syscall.SetNonblock(fd, true); err != nil { // os.NewFile registers only such a descriptor.
		_ = syscall.Close(fd)
		return nil, err
	}
	p := &poller{fd: fd, file: os.NewFile(uintptr(fd), "assent"), wakeups: map[int32]chan<- struct{}{}}
	raw, err := p.file.SyscallConn()
	if err != nil {
		p.close()
		return nil, err
	}
	// Read calls dispatch whenever the epoll instance is readable. It returns only when close has closed the file.
	go func() { _ = raw.Read(p.dispatch) }()
	return p, nil
}

func (p *poller) dispatch(uintptr) (isDone bool) {
	var events [64]syscall.EpollEvent
	for {
		n, err := syscall.EpollWait(p.fd, events[:], 0)
		p.mu.Lock()
		for i := 0; i < n; i++ {
			wake(p.wakeups[events[i].Fd])
		}
		p.mu.Unlock()
		if n < len(events) && err != syscall.EINTR {
			return false
		}
	}
}

func wake(wakeup chan<- struct{}) {
	select {
	case wakeup <- struct{}{}:
	default:
	}
}

// watch sends to wakeup, which needs a buffer, whenever fd becomes readable.
func (p *poller) watch(fd int, wakeup chan<- struct{}) error {
	p.mu.Lock()
	p.wakeups[int32(fd)] = wakeup
	p.mu.Unlock()
	const edgeTriggered = 1 << 31 // Spell out syscall.EPOLLET, whose type differs between processors.
	return syscall.EpollCtl(p.fd, syscall.EPOLL_CTL_ADD, fd,
		&syscall.EpollEvent{Events: syscall.EPOLLIN | edgeTriggered, Fd: int32(fd)})
}

func (p *poller) forget(fd int) {
	_ = syscall.EpollCtl(p.fd, syscall.EPOLL_CTL_DEL, fd, nil)
	p.mu.Lock()
	delete(p.wakeups, int32(fd))
	p.mu.Unlock()
}

func (p *poller) close() { _ = p.file.Close() }
