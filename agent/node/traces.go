package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/volumes"
)

// Trace is something that a node has on its machine, outside its data directory or for the sake of what runs.
type Trace struct {
	Kind, Name string
	Runs       bool                        // a task that runs
	Remove     func(context.Context) error // takes it off the node; no agent may be at work
}

// Traces lists what the node of this data directory has on its machine, in the order in which it is to be removed. It
// changes nothing, and the agent may be at work.
func (c Config) Traces(ctx context.Context) (all []Trace, release func() error, err error) {
	release = func() error { return nil }
	plain, err := exec.Look(exec.Config{Dir: filepath.Join(c.DataDir, "exec")})
	if err != nil {
		return nil, release, err
	}
	if all, err = taskTraces(ctx, plain, "program"); err != nil {
		return nil, release, err
	}
	if c.NodeID != "" && os.Geteuid() == 0 {
		box, err := containerd.Look(containerd.Config{Address: c.Drivers.ContainerdAddress, NodeID: c.NodeID,
			DataDir: c.DataDir, Volume: volumes.Open(filepath.Join(c.DataDir, "volumes")).Path, Logger: c.Logger})
		if err != nil {
			return nil, release, err
		}
		if box != nil {
			release = box.Close
			containers, err := taskTraces(ctx, box, "container")
			if err != nil {
				return nil, release, err
			}
			all = append(all, containers...)
			name := "images of the host's containerd"
			if box.Daemon() != nil {
				name = "built-in containerd"
			}
			all = append(all, Trace{Kind: "daemon", Name: name, Remove: box.Withdraw})
		}
	}
	web := edge.New(edge.Config{Dir: filepath.Join(c.DataDir, "edge")})
	if web.Placed() {
		all = append(all, Trace{Kind: "daemon", Name: "drover-edge",
			Remove: func(context.Context) error { return web.Stop() }})
	}
	wires, err := c.networkTraces()
	return slices.Concat(all, wires, c.mountTraces(), c.cgroupTraces()), release, err
}

// taskTraces are the tasks of a driver.
func taskTraces(ctx context.Context, d runtime.Driver, kind string) ([]Trace, error) {
	found, err := d.List(ctx)
	var out []Trace
	for _, f := range found {
		name := cmp.Or(f.Labels[runtime.LabelJob], f.ID.Task) + " (" + f.ID.AllocID[:min(8, len(f.ID.AllocID))] + ")"
		out = append(out, Trace{kind, name, f.Running,
			func(ctx context.Context) error { return d.Remove(ctx, f.ID) }})
	}
	return out, err
}

// networkTraces are the pod network, and the address that nodes share.
func (c Config) networkTraces() ([]Trace, error) {
	var part api.PodNetwork
	text, err := os.ReadFile(filepath.Join(c.DataDir, "client", "network.json"))
	if err == nil {
		err = json.Unmarshal(text, &part)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read which addresses are this node's: %w", err)
	}
	parts, err := network.Traces(part.Range)
	var out []Trace
	for _, p := range parts {
		out = append(out, Trace{Kind: p.Kind, Name: p.Name, Remove: func(context.Context) error { return p.Remove() }})
	}
	if shared, err := netip.ParseAddr(c.Ingress.Address); err == nil && network.Holds(shared) {
		out = append(out, Trace{Kind: "address", Name: shared.String(),
			Remove: func(context.Context) error { return network.GiveUp(shared) }})
	}
	return out, err
}

// mountTraces are the mounts in the data directory and of the node's namespaces, the deepest first.
func (c Config) mountTraces() []Trace {
	places := []string{c.DataDir + "/"}
	if c.NodeID != "" {
		places = append(places, filepath.Join(podsDir, c.NodeID)+"/")
	}
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !slices.ContainsFunc(places, func(p string) bool { return strings.HasPrefix(m.Mountpoint, p) }), false
	})
	if err != nil {
		return nil // RemoveData looks again
	}
	var out []Trace
	for _, m := range slices.Backward(mounts) { // later ones may lie on earlier ones
		out = append(out, Trace{Kind: "mount", Name: m.Mountpoint, Remove: func(context.Context) error {
			err := unix.Unmount(m.Mountpoint, unix.MNT_DETACH)
			if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) { // it went with its task
				return nil
			}
			return err
		}})
	}
	return out
}

// cgroupTraces are the node's control groups, which are empty once its tasks have ended, and what is above them unless
// another node has some there.
func (c Config) cgroupTraces() []Trace {
	var out []Trace
	for _, pattern := range []string{"/sys/fs/cgroup/drover", "/sys/fs/cgroup/*/drover"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			continue // never: the pattern is valid
		}
		for _, dir := range found {
			if groups, err := filepath.Glob(dir + "/*/cgroup.procs"); err != nil || slices.ContainsFunc(groups,
				func(g string) bool { return !slices.Contains([]string{c.NodeID, "exec-init"}, groupOf(g)) }) {
				dir = filepath.Join(dir, cmp.Or(c.NodeID, "none"))
			}
			if _, err := os.Stat(dir); err != nil {
				continue
			}
			out = append(out, Trace{Kind: "control group", Name: dir,
				Remove: func(context.Context) error { return removeGroups(dir) }})
		}
	}
	return out
}

// groupOf is the name of the control group that has a file.
func groupOf(file string) string { return filepath.Base(filepath.Dir(file)) }

// removeGroups removes a control group and those in it: their files cannot be.
func removeGroups(dir string) error {
	var all []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			all = append(all, path)
		}
		return err
	})
	for _, path := range slices.Backward(all) {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}
