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
)

const (
	// walFile is the name of the write-ahead log in Config.Dir.
	walFile = "raft.wal"
	// walBytes is its size.
	walBytes = 8 << 20
	// walMost is up to how many bytes are written here first. To write more of them twice takes longer than a
	// transaction.
	walMost = 256 << 10
	// moveBytes of entries go on to the log at once, fewer after moveAfter.
	moveBytes = 1 << 20
	moveAfter = 200 * time.Millisecond
)

// keyTerm is where raft saves its term.
var keyTerm = []byte("CurrentTerm")

// wal is a write-ahead log before the log in bbolt. An entry is safe after one write and one sync instead of a
// transaction, and goes on to bbolt a moment later, many at a time. What is still here when a process ends goes on when
// the next one opens it.
//
// Locks are taken in the order in which they stand here.
type wal struct {
	logStore
	file *os.File
	size int64

	appending sync.Mutex
	epoch     uint64 // of the records since the file was last begun anew: what is behind the newest is older
	at        int64  // where the next record goes
	buf       []byte
	doubtful  bool // the last record was refused, and may be there all the same

	moving sync.Mutex // held while entries go on to the log

	mu      sync.Mutex
	last    uint64      // index of the newest entry, 0 for none
	pending []*raft.Log // those that are not in the log yet, without a gap, up to the newest
	bytes   int         // of pending
	err     error       // why they could not go there

	more, full chan struct{} // something is pending, and moveBytes are
	closing    chan struct{}
	ended      sync.WaitGroup
}

// openWAL opens the write-ahead log of a store, a file of so many bytes, and brings what it holds to the store.
func openWAL(dir string, size int64, store logStore) (*wal, error) {
	w := &wal{
		logStore: store, size: size, epoch: rand.Uint64(),
		more: make(chan struct{}, 1), full: make(chan struct{}, 1), closing: make(chan struct{}),
	}
	var err error
	if w.file, err = openWALFile(filepath.Join(dir, walFile), size); err != nil {
		return nil, err
	}
	if err := w.replay(); err != nil {
		return nil, errors.Join(fmt.Errorf("replay %s: %w", w.file.Name(), err), w.file.Close())
	}
	w.ended.Go(w.keepMoving)
	return w, nil
}

// openWALFile opens the file. All of it is written when it is made, so that later no sync has to wait for more than
// data.
func openWALFile(path string, size int64) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && info.Size() < size {
		err = errors.Join(writeZeros(file, info.Size(), size), file.Sync(), syncDir(filepath.Dir(path)))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make %s of %d MiB: %w", path, size>>20, err), file.Close())
	}
	return file, nil
}

// writeZeros fills a part of a file. One large buffer would let the heap of an idle agent grow by as much.
func writeZeros(w io.WriterAt, from, to int64) error {
	zeros := make([]byte, 64<<10)
	for at := from; at < to; at += int64(len(zeros)) {
		if _, err := w.WriteAt(zeros[:min(to-at, int64(len(zeros)))], at); err != nil {
			return err
		}
	}
	return nil
}

// replay brings to the log what had not got there. Everything up to the log's last index had, or was trimmed. Raft
// saves a term before its first entry: a log without one is new, in the place of the one that the file belonged to.
func (w *wal) replay() error {
	if _, err := w.GetUint64(keyTerm); errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return w.forget()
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
	var lost []*raft.Log
	for _, l := range readRecords(data) {
		if n := len(lost); n > 0 && l.Index != lost[n-1].Index+1 {
			lost = nil // what was between them was too large for here, and has been trimmed since
		}
		if l.Index > last {
			lost = append(lost, l)
		}
	}
	if len(lost) == 0 {
		w.last = last
		return nil
	}
	w.last = lost[len(lost)-1].Index
	return w.logStore.StoreLogs(lost)
}

// StoreLog writes one entry.
func (w *wal) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries. When it returns they survive a power cut.
func (w *wal) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	w.appending.Lock()
	defer w.appending.Unlock()
	size := 0
	for _, l := range logs {
		size += len(l.Data) + len(l.Extensions)
	}
	w.mu.Lock()
	follows, err := logs[0].Index == w.last+1, w.err
	w.mu.Unlock()
	if err != nil || w.doubtful { // the disk could not be written: that must be over before more is promised
		if err := w.move(); err != nil {
			return err
		}
	}
	if w.doubtful { // raft puts others in the place of entries that were refused: those must not come back behind them
		if err := w.forget(); err != nil {
			return err
		}
	}
	if !follows || size > walMost {
		return w.storeDirectly(logs)
	}
	w.buf = appendRecord(w.buf[:0], logs)
	if w.at+int64(len(w.buf)) > w.size {
		if err := w.move(); err != nil {
			return err
		}
		w.epoch, w.at = rand.Uint64(), 0
	}
	sealRecord(w.buf, w.epoch)
	if err := w.write(w.buf, w.at); err != nil {
		w.doubtful = true
		return err
	}
	w.at += int64(len(w.buf))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = logs[len(logs)-1].Index
	w.pending = append(w.pending, logs...)
	w.bytes = w.bytes + len(w.buf)
	wake(w.more)
	if w.bytes > moveBytes {
		wake(w.full)
	}
	return nil
}

// storeDirectly writes entries to the log, behind all that were before.
func (w *wal) storeDirectly(logs []*raft.Log) error {
	if err := w.move(); err != nil {
		return err
	}
	if err := w.logStore.StoreLogs(logs); err != nil {
		return err
	}
	return w.look()
}

// look notes where the log ends when nothing is pending.
func (w *wal) look() error {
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

// keepMoving brings entries to the log until Close.
func (w *wal) keepMoving() {
	for {
		select {
		case <-w.closing:
			return
		case <-w.more:
		}
		soon := time.NewTimer(moveAfter)
		select {
		case <-w.closing:
		case <-w.full:
		case <-soon.C:
		}
		soon.Stop()
		_ = w.move() // whoever writes next tries again, and hears of it
	}
}

// move brings what is pending to the log.
func (w *wal) move() error {
	w.moving.Lock()
	defer w.moving.Unlock()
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

// DeleteRange removes entries at the beginning of the log, or at its end.
func (w *wal) DeleteRange(from, to uint64) error {
	if err := w.move(); err != nil {
		return err
	}
	if last, _ := w.LastIndex(); to < last {
		return w.logStore.DeleteRange(from, to)
	}
	// They must not come back from here.
	w.appending.Lock()
	defer w.appending.Unlock()
	if err := w.move(); err != nil { // what has come since
		return err
	}
	if err := w.forget(); err != nil {
		return err
	}
	return errors.Join(w.logStore.DeleteRange(from, to), w.look())
}

// forget makes sure that no record is read again.
func (w *wal) forget() error {
	if err := w.write(make([]byte, recordHead), 0); err != nil {
		return err
	}
	w.epoch = rand.Uint64()
	w.at = 0
	w.doubtful = false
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

// FirstIndex is the index of the oldest entry, 0 for none.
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

// LastIndex is the index of the newest entry, 0 for none.
func (w *wal) LastIndex() (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, nil
}

// Close brings everything to the log and closes both.
func (w *wal) Close() error {
	close(w.closing)
	w.ended.Wait()
	return errors.Join(w.move(), w.file.Close(), w.logStore.Close())
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
