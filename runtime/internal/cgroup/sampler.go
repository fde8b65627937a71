package cgroup

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// Sampler reads the usage of the same cgroups repeatedly. It keeps their files open, because opening and closing one
// costs more than reading it. The zero value is ready for use by several goroutines.
type Sampler struct {
	mu      sync.Mutex
	cgroups map[string]*openCgroup // by path
}

// openCgroup holds the open files of one cgroup.
type openCgroup struct {
	root, path string
	v2         bool
	files      map[string]int // descriptors by file name
	used       bool           // read since the last CloseUnused
}

// Sample returns the usage of the cgroup at path in the hierarchy that is mounted at root, and the ID of one of its
// processes. The ID is "" if the cgroup is missing or empty.
func (s *Sampler) Sample(root, path string) (u Usage, pid string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.cgroups[path]
	if c == nil {
		_, err := os.Stat(filepath.Join(root, "cgroup.controllers"))
		c = &openCgroup{root: root, path: path, v2: err == nil, files: map[string]int{}}
		if s.cgroups == nil {
			s.cgroups = map[string]*openCgroup{}
		}
		s.cgroups[path] = c
	}
	c.used = true
	controller := "memory"
	if c.v2 {
		controller = ""
	}
	if pid, _, _ = strings.Cut(c.read(controller, "cgroup.procs"), "\n"); pid == "" {
		return Usage{}, ""
	}
	return readUsage(c.v2, c.read), pid
}

// CloseUnused closes the files of the cgroups that have not been sampled since its last call.
func (s *Sampler) CloseUnused() {
	s.closeIf(func(c *openCgroup) bool { return !c.used })
}

// Close closes all files.
func (s *Sampler) Close() {
	s.closeIf(func(*openCgroup) bool { return true })
}

func (s *Sampler) closeIf(selected func(*openCgroup) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for path, c := range s.cgroups {
		if selected(c) {
			for _, fd := range c.files {
				closeFile(fd)
			}
			delete(s.cgroups, path)
		}
		c.used = false
	}
}

// read implements readFunc.
func (c *openCgroup) read(controller, file string) string {
	if fd, isOpen := c.files[file]; isOpen {
		if text, err := readAll(fd); err == nil {
			return text
		}
		// The cgroup was removed. A restarted task has a new one at the same path.
		closeFile(fd)
		delete(c.files, file)
	}
	fd, err := open(filepath.Join(c.root, controller, c.path, file))
	if err != nil {
		return ""
	}
	c.files[file] = fd
	text, _ := readAll(fd) // "" on error
	return text
}
