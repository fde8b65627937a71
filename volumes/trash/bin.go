package trash

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/mountsafe"
)

// Lifetime is how long data is kept while there is space.
const Lifetime = 7 * 24 * time.Hour

const (
	// saveInterval is how often ages are stored. A restart of the agent extends a lifetime by at most that much.
	saveInterval = 10 * time.Minute

	entryFile   = "entry.json"
	dataFile    = "data"
	removedFile = "removed" // data whose removal has begun
)

// ErrGone means that a bin has no entry with an ID.
var ErrGone = errors.New("the node no longer has the deleted volume's data")

// Entry describes kept data.
type Entry struct {
	ID    string          `json:"-"`
	Info  json.RawMessage // nil if it cannot be read
	Bytes int64
	Age   time.Duration // at the time saved

	saved time.Time
}

// Remaining returns how much longer the data is kept.
func (e Entry) Remaining() time.Duration { return Lifetime - e.Age - time.Since(e.saved) }

// Bin is a directory of kept data. It exists only while it has entries.
type Bin struct {
	dir string

	mu      sync.Mutex              // held while the directory changes
	entries atomic.Pointer[[]Entry] // oldest first; reading it never waits for the disk
	device  atomic.Uint64
}

// Open reads the bin in dir, which must be on the file system of the data that it will keep.
func Open(dir string) (*Bin, error) {
	b := &Bin{dir: dir}
	names, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return b, err
	}

	var entries []Entry
	for _, name := range names {
		// An entry that is incomplete has expired. One that cannot be read is kept for a whole lifetime.
		e := Entry{Age: Lifetime}
		if _, err := os.Lstat(filepath.Join(dir, name.Name(), dataFile)); !errors.Is(err, fs.ErrNotExist) {
			e = Entry{}
			data, err := os.ReadFile(filepath.Join(dir, name.Name(), entryFile))
			if err != nil || json.Unmarshal(data, &e) != nil {
				e = Entry{}
			}
		}
		e.ID, e.saved = name.Name(), time.Now()
		entries = append(entries, e)
	}

	slices.SortStableFunc(entries, func(x, y Entry) int { return cmp.Compare(y.Age, x.Age) })
	b.publish(entries)
	return b, nil
}

func (b *Bin) publish(entries []Entry) {
	if device, err := deviceOf(b.dir); err == nil { // otherwise it is empty, or cannot be emptied
		b.device.Store(device)
	}
	b.entries.Store(&entries)
}

// Entries returns the entries, oldest first. The caller must not change them. b may be nil.
func (b *Bin) Entries() []Entry {
	if b == nil || b.entries.Load() == nil {
		return nil
	}
	return *b.entries.Load()
}

// Has reports whether the bin has an entry with an ID.
func (b *Bin) Has(id string) bool {
	return slices.ContainsFunc(b.Entries(), func(e Entry) bool { return e.ID == id })
}

func (b *Bin) without(id string) []Entry {
	return slices.DeleteFunc(slices.Clone(b.Entries()), func(e Entry) bool { return e.ID == id })
}

func (b *Bin) save(e Entry) error {
	data, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(b.dir, e.ID, entryFile), data, atomicfile.Options{Sync: true})
}

// Put moves a directory into the bin. It replaces an entry with the same ID.
func (b *Bin) Put(id, dir string, info []byte, bytes int64) error {
	if !filepath.IsLocal(id) || filepath.Base(id) != id || id == "." {
		return fmt.Errorf("invalid ID %.100q", id)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.removeLocked(id); err != nil {
		return err
	}

	e, home := Entry{ID: id, Info: info, Bytes: bytes, saved: time.Now()}, filepath.Join(b.dir, id)
	err := os.MkdirAll(home, 0o700)
	if err == nil {
		err = errors.Join(b.save(e), atomicfile.SyncDir(b.dir), atomicfile.SyncDir(filepath.Dir(b.dir)))
	}
	if err == nil {
		err = os.Rename(dir, filepath.Join(home, dataFile))
	}
	if err != nil {
		return errors.Join(err, b.removeLocked(id))
	}

	b.publish(append(b.without(id), e))
	return errors.Join(atomicfile.SyncDir(home), atomicfile.SyncDir(filepath.Dir(dir)))
}

// Take moves the data of an entry to dir, which must not exist.
func (b *Bin) Take(id, dir string) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	data := filepath.Join(b.dir, id, dataFile)
	if _, err := os.Lstat(data); !b.Has(id) || errors.Is(err, fs.ErrNotExist) {
		return ErrGone
	}
	if _, err := os.Lstat(dir); err == nil {
		return fmt.Errorf("%s: %w", dir, fs.ErrExist)
	}
	if err := os.Rename(data, dir); err != nil {
		return err
	}

	// The data is in use from here on, so the caller must not take an error for a failure. Open finds what is left.
	b.publish(b.without(id))
	if atomicfile.SyncDir(filepath.Dir(dir)) == nil {
		_ = b.removeLocked(id)
	}
	return nil
}

func (b *Bin) remove(id string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.removeLocked(id)
}

func (b *Bin) removeLocked(id string) error {
	// Partly removed data must never return as a volume.
	home := filepath.Join(b.dir, id)
	err := os.Rename(filepath.Join(home, dataFile), filepath.Join(home, removedFile))
	if err == nil {
		err = atomicfile.SyncDir(home)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := mountsafe.RemoveAll(home); err != nil {
		return err
	}
	b.publish(b.without(id))
	_ = os.Remove(b.dir) // fails unless it is empty
	return nil
}

// Expire removes the entries whose lifetime is over, and stores the ages of the others. Call it regularly.
func (b *Bin) Expire() (err error) {
	if len(b.Entries()) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, e := range b.Entries() {
		switch {
		case e.Remaining() <= 0:
			err = errors.Join(err, b.removeLocked(e.ID))
		case time.Since(e.saved) >= saveInterval:
			e.Age, e.saved = Lifetime-e.Remaining(), time.Now()
			err = errors.Join(err, b.save(e))

			entries := slices.Clone(b.Entries())
			entries[slices.IndexFunc(entries, func(o Entry) bool { return o.ID == e.ID })] = e
			b.entries.Store(&entries)
		}
	}
	return err
}
