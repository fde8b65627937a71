package poolnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime"
)

// use is a volume that an allocation may have mounted.
type use struct {
	runtime.VolumeUse
	ID       string // of the volume
	Snapshot bool   `json:",omitempty"` // the allocation has a read-only snapshot of its own
	Path     string `json:",omitempty"` // set once it has been mounted
}

func (u use) is(o runtime.VolumeUse) bool { return u.AllocID == o.AllocID && u.Key == o.Key }

// useStore persists the uses.
type useStore struct {
	path string
	sync bool

	// writing is held while the file is written. Changes that arrive meanwhile share the next write.
	writing sync.Mutex

	mu     sync.Mutex
	all    []use // replaced, never modified
	queued *useBatch
}

// useBatch holds changes that are written together.
type useBatch struct {
	changes []func([]use) []use
	err     error // set under useStore.writing
}

func openUses(path string, sync bool) (*useStore, error) {
	s := &useStore{path: path, sync: sync}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &s.all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the list of mounted pool volumes %s: %w; reboot the machine and delete the file",
			path, err)
	}
	return s, nil
}

func (s *useStore) list() []use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all
}

func (s *useStore) find(request runtime.VolumeUse) (use, bool) {
	for _, u := range s.list() {
		if u.is(request) {
			return u, true
		}
	}
	return use{}, false
}

func (s *useStore) put(u use) error { return s.replace(u.VolumeUse, u) }

func (s *useStore) remove(request runtime.VolumeUse) error { return s.replace(request) }

func (s *useStore) replace(old runtime.VolumeUse, with ...use) error {
	s.mu.Lock()
	if s.queued == nil {
		s.queued = &useBatch{}
	}
	batch := s.queued
	batch.changes = append(batch.changes, func(all []use) []use {
		return append(slices.DeleteFunc(all, func(u use) bool { return u.is(old) }), with...)
	})
	s.mu.Unlock()

	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	first := s.queued == batch
	if first {
		s.queued = nil
	}
	s.mu.Unlock()

	if first {
		batch.err = s.write(batch.changes)
	}
	return batch.err
}

// write stores the result of some changes. The caller holds s.writing.
func (s *useStore) write(changes []func([]use) []use) error {
	next := slices.Clone(s.list())
	for _, change := range changes {
		next = change(next)
	}

	data, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(s.path, data, atomicfile.Options{Sync: s.sync})
	}
	if err != nil {
		return fmt.Errorf("store the list of mounted pool volumes: %w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = next
	return nil
}
