package runtime

import (
	"encoding/binary"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// watchedEvents selects the first change of a file, so that further writes cost nothing. Unlinking causes IN_ATTRIB.
const watchedEvents = unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_MOVE_SELF | unix.IN_DONT_FOLLOW | unix.IN_ONESHOT

// fileWatcher tells which of many files may have changed, with one system call for all of them. It uses inotify, but
// never blocks and starts no goroutine, so it also works in virtual time.
//
// It is safe for concurrent use. A nil fileWatcher cannot watch anything.
type fileWatcher struct {
	fd int

	mu       sync.Mutex
	watches  map[int]*fileWatch // by watch descriptor
	polledAt time.Time
}

// fileWatch covers some files until one of them changes. A nil fileWatch has ended.
type fileWatch struct {
	w           *fileWatcher
	descriptors []int     // nil once it has ended
	quietUntil  time.Time // set when it ends
}

// openFileWatcher returns a fileWatcher without watches.
func openFileWatcher() (*fileWatcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("inotify_init1", err)
	}
	return &fileWatcher{fd: fd, watches: map[int]*fileWatch{}}, nil
}

// Close ends all watches. Add and Poll must not be called afterwards.
func (w *fileWatcher) Close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endAll()
	_ = unix.Close(w.fd) // nothing was written
}

// Add watches files. It returns nil if one of them is missing or already watched, or if the kernel's limit is reached.
func (w *fileWatcher) Add(paths ...string) *fileWatch {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	watch := &fileWatch{w: w}
	for _, path := range paths {
		d, err := unix.InotifyAddWatch(w.fd, path, watchedEvents)
		if err != nil || w.watches[d] != nil {
			w.end(watch)
			return nil
		}
		w.watches[d] = watch
		watch.descriptors = append(watch.descriptors, d)
	}
	return watch
}

// Poll ends the watches whose files have changed, and reports whether there were any.
func (w *fileWatcher) Poll() (changed bool) {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	now, before := time.Now(), len(w.watches)
	var buf [1024]byte
	n, err := unix.Read(w.fd, buf[:])
	for ; err == nil; n, err = unix.Read(w.fd, buf[:]) {
		w.handle(buf[:n])
	}
	if !errors.Is(err, unix.EAGAIN) {
		w.endAll()
	}

	w.polledAt = now
	return len(w.watches) < before
}

// handle ends the watches that a sequence of inotify_event structures refers to.
func (w *fileWatcher) handle(b []byte) {
	for len(b) >= unix.SizeofInotifyEvent {
		d, nameSize := int32(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint32(b[12:])
		if watch := w.watches[int(d)]; watch != nil {
			w.end(watch)
		} else if d < 0 { // the queue has overflowed
			w.endAll()
		}
		b = b[unix.SizeofInotifyEvent+nameSize:]
	}
}

func (w *fileWatcher) endAll() {
	for _, watch := range w.watches {
		w.end(watch)
	}
}

func (w *fileWatcher) end(watch *fileWatch) {
	for _, d := range watch.descriptors {
		_, _ = unix.InotifyRmWatch(w.fd, uint32(d)) // fails for the file that has changed
		delete(w.watches, d)
	}
	watch.descriptors, watch.quietUntil = nil, w.polledAt
}

// Quiet returns the time of the last Poll that found no change, and whether the watch is still in effect.
func (w *fileWatch) Quiet() (until time.Time, watching bool) {
	if w == nil {
		return time.Time{}, false
	}
	w.w.mu.Lock()
	defer w.w.mu.Unlock()
	if w.descriptors == nil {
		return w.quietUntil, false
	}
	return w.w.polledAt, true
}

// Stop ends the watch.
func (w *fileWatch) Stop() {
	if w == nil {
		return
	}
	w.w.mu.Lock()
	defer w.w.mu.Unlock()
	if w.descriptors != nil {
		w.w.end(w)
	}
}
