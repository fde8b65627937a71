package dirvolume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

// Names of files in an allocation's directory.
const (
	diskReadyMarker = ".disk" // marks that data from the previous allocation is in place
	heirMarker      = ".heir" // contains the ID of the local allocation that took over the data
	copyDir         = ".copy" // staging directory for data copied from another node
)

// StickyDiskSteps returns the setup step that gives an allocation with a sticky disk the data of its predecessor.
func (m *Manager) StickyDiskSteps(in runtime.StepInput) []runtime.Step {
	if !in.Group.EphemeralDisk.Sticky {
		return nil
	}
	return []runtime.Step{{Name: "previous allocation's data", Ensure: func(ctx context.Context) error {
		marker := filepath.Join(in.Dir, diskReadyMarker)
		if _, err := os.Lstat(marker); err == nil {
			return nil
		}
		message, err := m.inherit(ctx, in)
		if err != nil {
			return err
		}
		if message != "" {
			in.Event("", runtime.EventDisk, message)
		}
		return os.WriteFile(marker, nil, 0o600)
	}}}
}

// inherit moves or copies the previous allocation's data. It returns a task event message that describes the outcome,
// or "" if there is no previous allocation.
func (m *Manager) inherit(ctx context.Context, in runtime.StepInput) (string, error) {
	if in.Alloc.Canary {
		return "starting with an empty disk: a canary runs alongside the allocation that has the data", nil
	}
	prev, from, err := m.previousAlloc(ctx, in)
	if err != nil {
		return "", fmt.Errorf("find the previous allocation: %w: %w", runtime.ErrUnavailable, err)
	}
	if prev == nil {
		return "", nil
	}
	data := "the data of allocation " + prev.ID[:8]
	const empty = "starting with an empty disk: "
	switch {
	case prev.NodeID == in.Alloc.NodeID:
		dir, err := m.claimData(prev.ID, in.Alloc.ID)
		if errors.Is(err, runtime.ErrNotFound) {
			return empty + data + " is no longer on this node", nil
		}
		if err == nil {
			err = moveStickyData(dir, in.Dir)
		}
		return "reused " + data, err
	case !in.Group.EphemeralDisk.Migrate:
		return fmt.Sprintf("%s%s is on node %s; set migrate = true in ephemeral_disk to copy it", empty, data,
			prev.NodeName), nil
	case from == nil || from.Status == state.NodeStatusDown:
		return fmt.Sprintf("%snode %s, which has %s, is down", empty, prev.NodeName, data), nil
	}
	err = m.fetch(ctx, from.PeerAddr, prev.ID, in)
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Sprintf("%s%s is no longer on node %s", empty, data, prev.NodeName), nil
	}
	if err != nil {
		return "", fmt.Errorf("copy %s from node %s: %w: %w", data, prev.NodeName, runtime.ErrUnavailable, err)
	}
	return fmt.Sprintf("copied %s from node %s", data, prev.NodeName), nil
}

// previousAlloc queries the servers for the most recent earlier allocation with the same index that has run, except
// for canaries that were not promoted. It also returns that allocation's node, if it is another node and still exists.
func (m *Manager) previousAlloc(ctx context.Context,
	in runtime.StepInput) (last *api.AllocListItem, node *api.NodeView,
	err error) {
	q := api.QueryOptions{Namespace: in.Alloc.Namespace}
	err = m.peers.Each(ctx, func(ctx context.Context, c *api.Client) error {
		all, _, err := api.All(ctx, func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta,
			error) {
			return c.JobAllocations(ctx, in.Alloc.JobID, q)
		}, q)
		if err != nil {
			return err
		}
		last, node = nil, nil
		for i, a := range all {
			sameSlot := a.TaskGroup == in.Alloc.TaskGroup && a.Index == in.Alloc.Index
			earlier := a.CreateIndex >= in.Job.CreateIndex && a.CreateIndex < in.Alloc.CreateIndex
			if sameSlot && earlier && hasRun(&a) && !a.Canary && (last == nil || a.CreateIndex > last.CreateIndex) {
				last = &all[i]
			}
		}
		if last == nil || last.NodeID == in.Alloc.NodeID {
			return nil
		}
		if node, _, err = c.Node(ctx, last.NodeID, q); errors.Is(err, api.ErrNotFound) {
			node, err = nil, nil
		}
		return err
	})
	return last, node, err
}

func hasRun(a *api.AllocListItem) bool {
	for _, t := range a.TaskStates {
		if t.StartedAt != 0 {
			return true
		}
	}
	return false
}

// fetch copies the data from another node.
func (m *Manager) fetch(ctx context.Context, addr, prev string, in runtime.StepInput) error {
	staging := filepath.Join(in.Dir, copyDir)
	if err := mountsafe.RemoveAll(staging); err != nil {
		return err
	}
	if err := os.Mkdir(staging, 0o700); err != nil {
		return err
	}
	from, err := m.peers.To(addr).ReadDisk(ctx, prev)
	if err != nil {
		return err
	}
	defer from.Close() // read-only
	if err := volumes.Unpack(staging, from, func(int64, int64) {}); err != nil {
		return err
	}
	return errors.Join(moveStickyData(staging, in.Dir), mountsafe.RemoveAll(staging))
}

// claimData returns the directory that holds the data of a stopped allocation. That is the allocation's own directory,
// or that of a successor that took the data but never ran. If heir is not empty, it is recorded as the new owner.
func (m *Manager) claimData(id, heir string) (string, error) {
	for {
		dir, err := m.AllocDir(id)
		if err != nil {
			return "", err
		}
		marker := filepath.Join(dir, heirMarker)
		next, err := os.ReadFile(marker)
		switch {
		case errors.Is(err, fs.ErrNotExist) && heir != "":
			return dir, os.WriteFile(marker, []byte(heir), 0o600)
		case errors.Is(err, fs.ErrNotExist) || (err == nil && string(next) == heir):
			return dir, nil
		case err != nil:
			return "", err
		}
		id = string(next)
		to, err := m.AllocDir(id)
		if err != nil {
			return "", err
		}
		if err := moveStickyData(dir, to); err != nil { // finish a move that a crash interrupted
			return "", err
		}
	}
}

// isStickyPath reports whether a path relative to an allocation's directory is passed on to the next allocation, or is
// the parent of such a path. The sticky paths are alloc/data and each task's local directory.
func isStickyPath(rel string, d fs.DirEntry) bool {
	parts := strings.SplitN(rel, "/", 3)
	if (len(parts) < 3 && !d.IsDir()) || strings.HasPrefix(parts[0], ".") {
		return false
	}
	switch {
	case len(parts) == 1:
		return true
	case parts[0] == "alloc":
		return parts[1] == "data"
	default:
		return parts[1] == "local"
	}
}

// moveStickyData moves the sticky paths from one allocation directory to another. It can resume an interrupted move.
func moveStickyData(from, to string) error {
	tops, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, top := range tops {
		if _, err := os.Lstat(filepath.Join(to, top.Name())); !isStickyPath(top.Name(), top) || err != nil {
			continue // not sticky, or the task was removed from the job
		}
		children, err := os.ReadDir(filepath.Join(from, top.Name()))
		if err != nil {
			return err
		}
		for _, d := range children {
			rel := filepath.Join(top.Name(), d.Name())
			if !isStickyPath(rel, d) {
				continue
			}
			into := filepath.Join(to, rel)
			if err := mountsafe.RemoveAll(into); err != nil { // newly created, or left by a partial copy
				return err
			}
			if err := os.Rename(filepath.Join(from, rel), into); err != nil {
				return err
			}
		}
	}
	return nil
}

// SendDisk writes the sticky data of a stopped allocation to w as an archive.
func (m *Manager) SendDisk(ctx context.Context, alloc string, w io.Writer) error {
	dir, err := m.claimData(alloc, "")
	if err != nil {
		return api.NewError(api.CodeNotFound, "", "the allocation's data is not on this node: %s", err)
	}
	return volumes.Pack(ctx, dir, isStickyPath, w)
}
