package store

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Staged is a Store that keeps its changes in memory, and leaves the underlying one as it is. Dirs ignores the changes.
type Staged struct {
	Store

	mu      sync.Mutex
	added   map[string][]byte
	removed map[string]bool
}

// Stage returns a Staged without changes.
func Stage(s Store) *Staged {
	return &Staged{Store: s, added: map[string][]byte{}, removed: map[string]bool{}}
}

// Changes returns the contents of the new objects by name, and the names of the deleted ones.
func (s *Staged) Changes() (added map[string][]byte, removed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.added), slices.Sorted(maps.Keys(s.removed))
}

func (s *Staged) lookup(name string) (data []byte, changed bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.removed[name] {
		return nil, true, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	data, changed = s.added[name]
	return data, changed, nil
}

// Size implements Store.
func (s *Staged) Size(ctx context.Context, name string) (int64, error) {
	if data, changed, err := s.lookup(name); changed {
		return int64(len(data)), err
	}
	return s.Store.Size(ctx, name)
}

// Get implements Store.
func (s *Staged) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	data, changed, err := s.lookup(name)
	if !changed {
		return s.Store.Get(ctx, name, offset, length)
	}

	data = data[min(offset, int64(len(data))):]
	if length == 0 || length > int64(len(data)) {
		length = int64(len(data))
	}
	return io.NopCloser(bytes.NewReader(data[:length])), length, err
}

// Put implements Store.
func (s *Staged) Put(_ context.Context, name string, r io.Reader, _ int64, _ string) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.added[name] = data
	delete(s.removed, name)
	return nil
}

// Remove implements Store.
func (s *Staged) Remove(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removed[name] = true
	delete(s.added, name)
	return nil
}

// List implements Store.
func (s *Staged) List(ctx context.Context, dir string) ([]Object, error) {
	objects, err := s.Store.List(ctx, dir)
	s.mu.Lock()
	defer s.mu.Unlock()

	objects = slices.DeleteFunc(objects, func(o Object) bool { return s.removed[o.Name] || s.added[o.Name] != nil })
	for name, data := range s.added {
		if strings.HasPrefix(name, dir+"/") {
			objects = append(objects, Object{name, int64(len(data))})
		}
	}
	return objects, err
}
