package diskspace

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// Size is an amount of disk space.
type Size struct{ Bytes, Inodes int64 }

func (s *Size) add(more Size) {
	s.Bytes += more.Bytes
	s.Inodes += more.Inodes
}

// Space describes a file system. As in df, the blocks that only root may use are neither free nor part of the total.
type Space struct {
	Device      uint64
	Total, Free Size // Total.Inodes is 0 if the file system has no limit
}

// Stat returns the space of the file system that contains path.
func Stat(path string) (Space, error) {
	var file unix.Stat_t
	var st unix.Statfs_t
	err := unix.Stat(path, &file)
	if err == nil {
		err = unix.Statfs(path, &st)
	}
	if err != nil {
		return Space{}, &fs.PathError{Op: "check the free space of", Path: path, Err: err}
	}

	return Space{
		Device: file.Dev,
		Total:  Size{int64(st.Blocks-st.Bfree+st.Bavail) * st.Bsize, int64(st.Files)},
		Free:   Size{int64(st.Bavail) * st.Bsize, int64(st.Ffree)},
	}, nil
}

// UsedPercent returns the usage of the bytes or of the inodes, whichever is higher.
func (s Space) UsedPercent() int { return max(s.percent(bytesOf), s.percent(inodesOf)) }

func (s Space) percent(of func(Size) int64) int {
	if of(s.Total) <= 0 {
		return 0
	}
	return int(100 * float64(of(s.Total)-of(s.Free)) / float64(of(s.Total)))
}

// Low reports whether an operator should be warned.
func (s Space) Low() bool { return s.lowOnBytes() || s.lowOnInodes() }

// lowOnBytes has a limit of 15%, which is below what garbage collection keeps free. It falls to 5% on large disks.
func (s Space) lowOnBytes() bool {
	percent := s.Total.Bytes / 100
	return s.Free.Bytes < min(15*percent, max(20<<30, 5*percent))
}

func (s Space) lowOnInodes() bool { return s.Total.Inodes > 0 && s.Free.Inodes < s.Total.Inodes/100*15 }

// Exhausted reports whether no task can be expected to start.
func (s Space) Exhausted() bool {
	noInodes := s.Total.Inodes > 0 && s.Free.Inodes < min(1000, s.Total.Inodes/10)
	return noInodes || s.Free.Bytes < min(16<<20, s.Total.Bytes/10)
}

// Config describes the disks of an agent.
type Config struct {
	DataDir   string
	ImageDir  func() string               // where containerd keeps images and writable layers; "" if unknown
	Stat      func(string) (Space, error) // Stat, except in tests
	GCPercent int                         // usage above which finished allocations are deleted; 0 disables this limit
	Reserved  int64                       // bytes that are not offered to allocations
	Changed   func()                      // called when the servers should learn the free space without delay
}

// DefaultConfig returns the configuration of an agent that runs no allocations.
func DefaultConfig(dataDir string) *Config {
	return &Config{
		DataDir: dataDir, ImageDir: func() string { return "" }, Stat: Stat, Changed: func() {},
	}
}
