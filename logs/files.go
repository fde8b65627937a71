package logs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// maxGrowth is how much is appended to a file before it is rewritten.
	maxGrowth = 2 * tasklog.CopyWindow
	// minCost is the least that a file counts against the capacity, which limits the number of files.
	minCost = 16 << 10
	// nameFormat has the hashes of the namespace and the task, file.index, and the allocation's ID.
	nameFormat = "%x-%x-%d-%s"
)

// key identifies a task.
type key struct {
	allocID string
	task    uint64
}

func keyOf(allocID, task string) key { return key{allocID, xxhash.Sum64String(task)} }

// file describes the copy of one task.
type file struct {
	key
	namespace uint64
	index     uint64 // of the state in which the file was created
	size      int64
	base      int64 // the size after the last rewrite; 0 if unknown
	outcome   bool  // its job is the last finished run of its parent, or has failed
}

func (f *file) cost() int64 { return max(f.size, minCost) }

// shrinksBefore orders files from large to small, and the smallest from old to new, with outcomes last.
func (f *file) shrinksBefore(g *file) bool {
	if f.cost() == g.cost() && f.outcome != g.outcome {
		return g.outcome
	}
	return cmp.Or(cmp.Compare(g.cost(), f.cost()), cmp.Compare(f.index, g.index),
		cmp.Compare(f.allocID, g.allocID), cmp.Compare(f.task, g.task)) < 0
}

// namespace holds the files of one namespace.
type namespace struct {
	cost  int64
	files *btree.BTreeG[*file]
}

// files tracks the files of a directory and the space that they use.
type files struct {
	dir        string
	byKey      map[key]*file // nil until load has succeeded
	namespaces map[uint64]*namespace
	cost       int64
}

func (d *files) path(f *file) string {
	return filepath.Join(d.dir, fmt.Sprintf(nameFormat, f.namespace, f.task, f.index, f.allocID))
}

// load lists the directory, once.
func (d *files) load() error {
	if d.byKey != nil {
		return nil
	}
	entries, err := os.ReadDir(d.dir)
	if ignoreMissing(err) != nil {
		return err
	}

	d.byKey, d.namespaces = map[key]*file{}, map[uint64]*namespace{}
	for _, e := range entries {
		f := &file{}
		_, nameErr := fmt.Sscanf(e.Name(), nameFormat, &f.namespace, &f.task, &f.index, &f.allocID)
		info, err := e.Info()
		if nameErr != nil || err != nil || d.byKey[f.key] != nil {
			_ = os.Remove(filepath.Join(d.dir, e.Name())) // left by a crash; the next start tries again
			continue
		}
		d.track(f, info.Size())
	}
	return nil
}

// open returns a task's file, which need not exist yet.
func (d *files) open(k key, namespace string, index uint64) *file {
	if f := d.byKey[k]; f != nil {
		return f
	}
	return &file{key: k, namespace: xxhash.Sum64String(namespace), index: index}
}

// track records a file with its new size.
func (d *files) track(f *file, size int64) {
	d.untrack(f)
	n := d.namespaces[f.namespace]
	if n == nil {
		n = &namespace{files: btree.NewBTreeG((*file).shrinksBefore)}
		d.namespaces[f.namespace] = n
	}

	f.size, d.byKey[f.key] = size, f
	n.files.Set(f)
	n.cost += f.cost()
	d.cost += f.cost()
}

func (d *files) untrack(f *file) {
	if d.byKey[f.key] == nil {
		return
	}
	delete(d.byKey, f.key)

	n := d.namespaces[f.namespace]
	n.files.Delete(f)
	n.cost -= f.cost()
	d.cost -= f.cost()
	if n.cost == 0 {
		delete(d.namespaces, f.namespace)
	}
}

// setOutcome changes file.outcome, which is part of the order.
func (d *files) setOutcome(f *file, outcome bool) {
	if f.outcome != outcome {
		ordered := d.namespaces[f.namespace].files
		ordered.Delete(f)
		f.outcome = outcome
		ordered.Set(f)
	}
}

// add writes newly received lines.
func (d *files) add(f *file, c api.LogCopy) error {
	if c.Replace || f.size == 0 {
		return d.rewrite(f, c)
	}

	out, err := os.OpenFile(d.path(f), os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) { // an operator has deleted it
		return d.rewrite(f, c)
	}
	if err != nil {
		return err
	}

	n, err := out.Write(record(c))
	d.track(f, f.size+int64(n))
	if err := errors.Join(err, out.Close()); err != nil || f.size-f.base <= maxGrowth {
		return err
	}
	return d.trim(f, f.size)
}

func (d *files) rewrite(f *file, c api.LogCopy) error {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return err
	}
	data := record(c)
	if err := atomicfile.Write(d.path(f), data, atomicfile.Options{}); err != nil {
		return err
	}

	f.base = int64(len(data))
	d.track(f, f.base)
	return nil
}

// trim rewrites a file with its newest lines, in at most size bytes.
func (d *files) trim(f *file, size int64) error {
	limit := min(size, tasklog.CopyWindow)
	c, err := readFile(d.path(f), limit)
	if err != nil {
		return err
	}

	for int64(len(record(c))) > size {
		limit = limit * 2 / 3
		c.Lines = tasklog.NewestCopy([][]byte{c.Lines}, limit)
	}
	return d.rewrite(f, c)
}

func (d *files) remove(f *file) error {
	if err := os.Remove(d.path(f)); ignoreMissing(err) != nil {
		return err
	}
	d.untrack(f)
	return nil
}

// shrink halves the largest file of the largest namespace until the files fit. So a task or a namespace loses nothing
// to one that uses more.
func (d *files) shrink(capacity int64) (err error) {
	for d.cost > capacity && err == nil {
		largest := slices.MaxFunc(slices.Collect(maps.Values(d.namespaces)), func(a, b *namespace) int {
			return cmp.Compare(a.cost, b.cost)
		})
		if f, _ := largest.files.Min(); f.size > minCost {
			err = d.trim(f, max(f.size/2, minCost))
		} else {
			err = d.remove(f)
		}
	}
	return err
}

// record returns c as it is stored. It starts with a newline, which ends a record that was written only in part.
func record(c api.LogCopy) []byte {
	c.AllocID, c.Task, c.Replace = "", "", false
	data, _ := json.Marshal(c) // has only numbers and bytes
	return append([]byte{'\n'}, data...)
}

// readFile combines the records of a file into one with at most limit bytes of output.
func readFile(path string, limit int64) (last api.LogCopy, err error) {
	data, err := os.ReadFile(path)
	var sent [][]byte
	for line := range bytes.Lines(data) {
		var c api.LogCopy
		if json.Unmarshal(line, &c) == nil { // a damaged record shows as a gap
			last, sent = c, append(sent, c.Lines)
		}
	}

	last.Lines = tasklog.NewestCopy(sent, limit)
	return last, ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
