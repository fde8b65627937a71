package livedir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/diskspace"
)

// maxEntries limits the memory of a Mirror. Listing many more would not fit into a short pause either.
const maxEntries = 500_000

// Errors of a Mirror.
var (
	ErrNoSpace = errors.New("the node has too little free space for a temporary copy")
	ErrTooMany = fmt.Errorf("it has more than %d files", maxEntries)
	ErrChanged = errors.New("something other than its paused tasks is writing to it")
)

// index has the stamps of a tree by path.
type index map[string]stamp

// hasDirectoryOf reports whether the path of an entry leads through directories, and not through a symbolic link.
func (x index) hasDirectoryOf(name string) bool {
	return name == top || x[path.Dir(name)].kind() == unix.S_IFDIR
}

// Mirror is a copy of a directory that can be brought up to date quickly. Call Update while tasks run, Complete and
// Verify while they are paused, and then Finish. After an error, only delete the copy.
type Mirror struct {
	from, to string

	copied      index               // an entry's directory is always among them
	directories map[string]metadata // not applied before Finish, because creating entries would change or inherit it
	stat        func(string) (diskspace.Space, error)
}

// NewMirror returns a mirror of from. to must not exist, and only the caller may have access to its parent.
func NewMirror(from, to string) *Mirror {
	return &Mirror{from: from, to: to, copied: index{}, directories: map[string]metadata{}, stat: diskspace.Stat}
}

// Plan is the state of the original at the start of an update.
type Plan struct {
	entries   index
	allocated map[uint64]int64 // bytes by inode
}

func newPlan() Plan { return Plan{index{}, map[uint64]int64{}} }

func (p Plan) add(name string, st *unix.Stat_t) error {
	if len(p.entries) >= maxEntries {
		return ErrTooMany
	}

	// A name that a task replaces during the scan can be listed twice, such as for a link and then for a directory.
	if _, listed := p.entries[name]; listed || !p.entries.hasDirectoryOf(name) {
		return nil
	}
	p.entries[name], p.allocated[st.Ino] = stampOf(st), st.Blocks*512
	return nil
}

// Plan prepares a call of Update. Like Watch, it can take as long as a flush of the file system.
func (m *Mirror) Plan(ctx context.Context) (Plan, error) {
	p := newPlan()
	return p, baseline(ctx, m.from, p.add)
}

// Update copies the files that have changed since the last call. progress receives the bytes of each part.
func (m *Mirror) Update(ctx context.Context, p Plan, progress func(bytes int64)) error {
	if err := m.removeOutdated(ctx, p.entries); err != nil {
		return err
	}

	root, err := os.Open(m.from)
	if err != nil {
		return err
	}
	defer root.Close() // read-only

	c := &copier{Mirror: m, root: root, links: map[stamp]string{}, progress: progress}
	var outdated []string
	for name, s := range p.entries {
		if old, found := m.copied[name]; found && old == s {
			c.links[s] = name
		} else {
			outdated = append(outdated, name)
		}
	}

	if err := m.checkSpace(p, outdated); err != nil {
		return err
	}

	slices.SortFunc(outdated, func(a, b string) int { return pathLength(a) - pathLength(b) }) // directories go first
	for _, name := range outdated {
		if err := c.copyEntry(ctx, name, p.entries[name]); err != nil {
			return withoutPath(err)
		}
	}
	return nil
}

func pathLength(name string) int {
	if name == top {
		return 0
	}
	return len(name)
}

// Complete is the last update. Nothing may write to the original from its start until Verify.
func (m *Mirror) Complete(ctx context.Context) error {
	if HidesWrites(m.from) {
		for name, s := range m.copied {
			m.copied[name] = stamp{mode: s.mode}
		}
	}

	p := newPlan()
	if err := scan(ctx, m.from, p.add); err != nil {
		return err
	}
	return m.Update(ctx, p, func(int64) {})
}

// Verify returns ErrChanged unless the copy has the current version of every entry, and no others.
func (m *Mirror) Verify(ctx context.Context) error {
	now := newPlan()
	if err := scan(ctx, m.from, now.add); err != nil {
		return err
	}
	if !maps.Equal(now.entries, m.copied) {
		return ErrChanged
	}
	return nil
}

// Finish gives the directories of the copy their owners, modes, attributes and times.
func (m *Mirror) Finish() error {
	for name, meta := range m.directories {
		if err := meta.apply(filepath.Join(m.to, name)); err != nil {
			return err
		}
	}
	return nil
}

// removeOutdated deletes what differs from the original, except for directories that are still directories.
func (m *Mirror) removeOutdated(ctx context.Context, original index) error {
	for name, old := range m.copied {
		now, exists := original[name]
		staysDirectory := old.kind() == unix.S_IFDIR && now.kind() == unix.S_IFDIR
		if exists && (now == old || staysDirectory) {
			continue
		}

		delete(m.copied, name)
		delete(m.directories, name)
		if err := errors.Join(context.Cause(ctx), withoutPath(os.RemoveAll(filepath.Join(m.to, name)))); err != nil {
			return err
		}
	}
	return nil
}

// checkSpace returns ErrNoSpace if copying some entries would take most of the free space, or leave the node with so
// little that it starts to reclaim some.
func (m *Mirror) checkSpace(p Plan, names []string) error {
	before, err := m.stat(filepath.Dir(m.to))
	if err != nil {
		return err
	}

	after, counted := before, map[stamp]bool{}
	for _, name := range names {
		if s := p.entries[name]; !counted[s] {
			counted[s] = true
			after.Free.Bytes -= p.allocated[s.inode]
			after.Free.Inodes--
		}
	}

	becomesLow := after.Low() && !before.Low()
	if becomesLow || after.Free.Bytes < before.Free.Bytes/2 {
		return ErrNoSpace
	}
	return nil
}

// withoutPath removes the name of a file from an error. Its readers may not be allowed to see that.
func withoutPath(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s: %w", e.Op, e.Err)
	}
	return err
}
