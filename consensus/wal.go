package consensus

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
)

const (
	// walFile is the name of the write-ahead log in Config.Dir.
	walFile = "raft.wal"
	// walBytes is the fixed size of that file.
	walBytes = 8 << 20
	// walMaxBatch is the largest batch that goes through the write-ahead log. Writing a larger one twice is slower than
	// a bbolt transaction.
	walMaxBatch = 256 << 10
	// Pending entries are flushed to bbolt when they reach flushBytes, and otherwise after flushDelay.
	flushBytes = 1 << 20
	flushDelay = 200 * time.Millisecond
)

// keyTerm is the key under which Raft stores its term.
var keyTerm = []byte("CurrentTerm")

// wal is a write-ahead log in front of the bbolt log store. An entry is durable after one write and one fdatasync
// instead of a transaction, and is flushed to bbolt later in a batch. Entries that were not flushed when the process
// exited are replayed by openWAL.
//
// The mutexes are acquired in the order of their declaration.
type wal struct {
	logStore
	file *os.File
	size int64

	appendMu    sync.Mutex
	epoch       uint64 // random ID of the current pass over the file; distinguishes stale records
	offset      int64  // offset of the next record
	buf         []byte
	writeFailed bool // the last write failed but may have reached the disk

	flushMu sync.Mutex // held during a flush

	mu      sync.Mutex
	last    uint64      // index of the last entry; 0 if the log is empty
	pending []*raft.Log // contiguous entries up to last that are not in bbolt yet
	bytes   int         // size of pending
	err     error       // error of the last flush

	hasPending, full chan struct{} // signaled when entries are pending, and when they reach flushBytes
	closing          chan struct{}
	flusher          sync.WaitGroup
}

// openWAL opens a write-ahead log of the given size and replays it into store.
func openWAL(dir string, size int64, store logStore) (*wal, error) {
	w := &wal{
		logStore: store, size: size, epoch: rand.Uint64(),
		hasPending: make(chan struct{}, 1), full: make(chan struct{}, 1), closing: make(chan struct{}),
	}
	var err error
	if w.file, err = openWALFile(filepath.Join(dir, walFile), size); err != nil {
		return nil, err
	}
	if err := w.replay(); err != nil {
		return nil, errors.Join(fmt.Errorf("replay %s: %w", w.file.Name(), err), w.file.Close())
	}
	w.flusher.Go(w.runFlusher)
	return w, nil
}

// openWALFile opens or creates the file. It is filled with zeros on creation, so that later syncs need not update
// metadata.
func openWALFile(path string, size int64) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && info.Size() < size {
		err = errors.Join(writeZeros(file, info.Size(), size), file.Sync(), atomicfile.SyncDir(filepath.Dir(path)))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create %s of %d MiB: %w", path, size>>20, err), file.Close())
	}
	return file, nil
}

// writeZeros fills a range of a file with zeros. It uses a small buffer to keep the heap of an idle agent small.
func writeZeros(w io.WriterAt, from, to int64) error {
	zeros := make([]byte, 64<<10)
	for at := from; at < to; at += int64(len(zeros)) {
		if _, err := w.WriteAt(zeros[:min(to-at, int64(len(zeros)))], at); err != nil {
			return err
		}
	}
	return nil
}

// replay stores the entries that were not flushed. Entries up to the store's last index were flushed or truncated. Raft
// persists a term before its first entry, so a store without a term is new and the records belong to its predecessor.
func (w *wal) replay() error {
	if _, err := w.GetUint64(keyTerm); errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return w.reset()
	} else if err != nil {
		return err
	}
	data := make([]byte, w.size)
	if _, err := w.file.ReadAt(data, 0); err != nil {
		return err
	}
	last, err := w.logStore.LastIndex()
	if err != nil {
		return err
	}
	var unflushed []*raft.Log
	for _, l := range readRecords(data) {
		if n := len(unflushed); n > 0 && l.Index != unflushed[n-1].Index+1 {
			unflushed = nil // the entries in the gap bypassed the write-ahead log and were truncated since
		}
		if l.Index > last {
			unflushed = append(unflushed, l)
		}
	}
	if len(unflushed) == 0 {
		w.last = last
		return nil
	}
	w.last = unflushed[len(unflushed)-1].Index
	return w.logStore.StoreLogs(unflushed)
}

// StoreLog writes one entry.
func (w *wal) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries. They are durable when it returns.
func (w *wal) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	w.appendMu.Lock()
	defer w.appendMu.Unlock()
	size := 0
	for _, l := range logs {
		size += len(l.Data) + len(l.Extensions)
	}
	w.mu.Lock()
	contiguous, err := logs[0].Index == w.last+1, w.err
	w.mu.Unlock()
	if err != nil || w.writeFailed { // an earlier write failed: the disk must work again before more is acknowledged
		if err := w.flush(); err != nil {
			return err
		}
	}
	if w.writeFailed { // Raft overwrites entries whose write failed, so they must not be replayed
		if err := w.reset(); err != nil {
			return err
		}
	}
	if !contiguous || size > walMaxBatch {
		return w.storeDirectly(logs)
	}
	w.buf = appendRecord(w.buf[:0], logs)
	if w.offset+int64(len(w.buf)) > w.size {
		if err := w.flush(); err != nil {
			return err
		}
		w.epoch, w.offset = rand.Uint64(), 0
	}
	finishRecord(w.buf, w.epoch)
	if err := w.write(w.buf, w.offset); err != nil {
		w.writeFailed = true
		return err
	}
	w.offset += int64(len(w.buf))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = logs[len(logs)-1].Index
	w.pending = append(w.pending, logs...)
	w.bytes = w.bytes + len(w.buf)
	wake(w.hasPending)
	if w.bytes > flushBytes {
		wake(w.full)
	}
	return nil
}

// storeDirectly flushes the pending entries and then writes logs straight to bbolt.
func (w *wal) storeDirectly(logs []*raft.Log) error {
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.logStore.StoreLogs(logs); err != nil {
		return err
	}
	return w.reloadLastIndex()
}

// reloadLastIndex reads the last index from bbolt. No entries may be pending.
func (w *wal) reloadLastIndex() error {
	last, err := w.logStore.LastIndex()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = last
	return err
}

func (w *wal) write(data []byte, at int64) error {
	if _, err := w.file.WriteAt(data, at); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(w.file.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", w.file.Name(), err)
	}
	return nil
}

// runFlusher flushes pending entries until Close is called.
func (w *wal) runFlusher() {
	for {
		select {
		case <-w.closing:
			return
		case <-w.hasPending:
		}
		timer := time.NewTimer(flushDelay)
		select {
		case <-w.closing:
		case <-w.full:
		case <-timer.C:
		}
		timer.Stop()
		_ = w.flush() // the next write retries and returns the error
	}
}

// flush moves the pending entries to bbolt.
func (w *wal) flush() error {
	w.flushMu.Lock()
	defer w.flushMu.Unlock()
	w.mu.Lock()
	logs, bytes := w.pending, w.bytes
	w.mu.Unlock()
	if len(logs) == 0 {
		return nil
	}
	err := w.logStore.StoreLogs(logs)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	if err == nil {
		w.pending = append([]*raft.Log(nil), w.pending[len(logs):]...)
		w.bytes = w.bytes - bytes
	}
	return err
}

// DeleteRange removes a prefix or a suffix of the log.
func (w *wal) DeleteRange(from, to uint64) error {
	if err := w.flush(); err != nil {
		return err
	}
	if last, _ := w.LastIndex(); to < last {
		return w.logStore.DeleteRange(from, to)
	}
	// A deleted suffix must not be replayed from the write-ahead log.
	w.appendMu.Lock()
	defer w.appendMu.Unlock()
	if err := w.flush(); err != nil { // entries appended since the first flush
		return err
	}
	if err := w.reset(); err != nil {
		return err
	}
	return errors.Join(w.logStore.DeleteRange(from, to), w.reloadLastIndex())
}

// reset invalidates all records in the file.
func (w *wal) reset() error {
	if err := w.write(make([]byte, recordHeaderSize), 0); err != nil {
		return err
	}
	w.epoch = rand.Uint64()
	w.offset = 0
	w.writeFailed = false
	return nil
}

// GetLog reads one entry.
func (w *wal) GetLog(index uint64, l *raft.Log) error {
	w.mu.Lock()
	if n := uint64(len(w.pending)); n > 0 && index <= w.last && index > w.last-n {
		*l = *w.pending[n-1-(w.last-index)]
		w.mu.Unlock()
		return nil
	}
	w.mu.Unlock()
	return w.logStore.GetLog(index, l)
}

// FirstIndex returns the index of the first entry, or 0 if the log is empty.
func (w *wal) FirstIndex() (uint64, error) {
	w.mu.Lock()
	pending := uint64(0)
	if len(w.pending) > 0 {
		pending = w.pending[0].Index
	}
	w.mu.Unlock()
	first, err := w.logStore.FirstIndex()
	if err == nil && first == 0 {
		first = pending
	}
	return first, err
}

// LastIndex returns the index of the last entry, or 0 if the log is empty.
func (w *wal) LastIndex() (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, nil
}

// Close flushes the pending entries and closes the file and the store.
func (w *wal) Close() error {
	close(w.closing)
	w.flusher.Wait()
	return errors.Join(w.flush(), w.file.Close(), w.logStore.Close())
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
