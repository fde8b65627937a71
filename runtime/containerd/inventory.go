package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// runcRoot is where shims keep runc's state, in one directory per namespace.
const runcRoot = "/run/containerd/runc"

// Leftover is a resource that the driver has created on a machine.
type Leftover struct {
	Kind, Name string
	Runs       bool // it has a running container
	Shared     bool // all agents on the machine use it
	Remove     func(context.Context) error
	Kept       string // why it cannot be removed; Remove then does nothing
}

// Inventory lists the resources that the driver of one data directory has on a machine, outside that directory.
type Inventory struct {
	NodeID string     // the configured ID, or else the one on the containers; "" if unknown
	Driver *Driver    // lists and removes the containers; nil if no daemon has any. The caller closes it.
	Others bool       // other agents have containers
	Items  []Leftover // to be removed in this order, after the containers
	Paths  []string   // in /run, to be removed after Items; they may contain mounts
}

// Inspect returns the inventory without changing anything or starting a daemon. It also finds the resources of a
// deleted data directory or a killed built-in daemon.
func Inspect(ctx context.Context, cfg Config) (*Inventory, error) {
	cfg.Namespace = cmp.Or(cfg.Namespace, "drover")
	inv := &Inventory{NodeID: cfg.NodeID}
	builtIn := NewDaemon(DaemonConfig{Dir: cfg.dir()})
	address := cmp.Or(cfg.Address, (&connection{cfg: cfg}).savedChoice())
	var err error
	switch {
	case address == embeddedName || address == "" && isListening(builtIn.Address()):
		address = builtIn.Address()
		err = inv.inspectBuiltIn(ctx, cfg, builtIn)
	case address != "" || isListening(HostAddress):
		address = cmp.Or(address, HostAddress)
		err = inv.inspectHost(ctx, cfg, address)
	}

	cfg.NodeID = inv.NodeID
	host := cmp.Or(cfg.Address, AdoptedAddress(cfg), HostAddress)
	if err == nil {
		err = inv.inspectShims(cfg, builtIn.Address(), address, host)
	}
	if err != nil {
		if inv.Driver != nil {
			err = errors.Join(err, inv.Driver.Close())
		}
		return nil, err
	}

	inv.inspectFiles(cfg.Namespace, builtIn.state)
	if !isListening(host) {
		inv.inspectStoppedHost(cfg, host)
	}

	profiles := hostAppArmor()
	if loaded, _ := profiles.loaded(defaultProfile); loaded { // false without AppArmor
		inv.Items = append(inv.Items, Leftover{Kind: "AppArmor profile", Name: defaultProfile, Shared: true,
			Remove: func(context.Context) error { return profiles.unloadDefault() }})
	}
	return inv, nil
}

// connect opens the driver for a daemon. If the node ID is unknown, it is read from the containers' labels.
func (inv *Inventory) connect(ctx context.Context, cfg Config, address string) (err error) {
	if inv.NodeID == "" {
		ids, err := nodeIDsAt(ctx, cfg, address)
		if err != nil {
			return err
		}
		inv.NodeID = cmp.Or(ids...)
	}
	cfg.Address = address
	cfg.NodeID = cmp.Or(inv.NodeID, "none")
	inv.Driver, err = Look(cfg)
	return err
}

func (inv *Inventory) inspectBuiltIn(ctx context.Context, cfg Config, builtIn *Daemon) error {
	if !isListening(builtIn.Address()) {
		return nil
	}
	pid, err := peerPID(builtIn.Address())
	if err != nil {
		return err
	}
	start, _, err := processStart(pid)
	if err != nil {
		return err
	}
	if pid > 1 { // otherwise it is in another PID namespace
		inv.Items = append(inv.Items, Leftover{Kind: "daemon", Name: "built-in containerd",
			Remove: processID{pid, start}.kill})
	}
	return inv.connect(ctx, cfg, builtIn.Address())
}

func (inv *Inventory) inspectHost(ctx context.Context, cfg Config, address string) error {
	item := Leftover{Kind: "daemon", Name: "images of the host's containerd", Shared: true}
	if !isListening(address) {
		item.Kind, item.Remove = "", func(context.Context) error { return nil }
		item.Kept = "nothing is listening at " + address + "; they are removed with that containerd's data"
		inv.Items = append(inv.Items, item)
		return nil
	}
	if err := inv.connect(ctx, cfg, address); err != nil {
		return err
	}
	s, ctx, err := inv.Driver.session(ctx)
	if err != nil {
		return err
	}
	all, err := s.NamespaceService().List(ctx)
	if err != nil || !slices.Contains(all, cfg.Namespace) {
		return images.WrapDaemonError(err, "list namespaces")
	}
	containers, err := containerIDs(ctx, s)
	if err != nil {
		return err
	}
	ownTasks, err := inv.Driver.List(ctx)
	inv.Others = len(containers) > len(ownTasks)
	item.Remove = inv.Driver.Withdraw
	inv.Items = append(inv.Items, item)
	return err
}

// inspectShims finds the node's shims whose daemon is not running, and other agents' shims.
func (inv *Inventory) inspectShims(cfg Config, builtIn, used, host string) error {
	allocs, hostStopped := ownAllocs(cfg), !isListening(host)
	shims, err := listShims()
	for _, s := range shims {
		ofStoppedBuiltIn := s.address == builtIn && inv.Driver == nil
		ofStoppedHost := s.address == host && hostStopped
		switch {
		case s.namespace != cfg.Namespace || !sameFile(fmt.Sprintf("/proc/%d/root/run", s.pid), "/run"):
		case ofStoppedBuiltIn, ofStoppedHost && (allocs[allocOf(s.container)] || !s.hasChildren):
			inv.Items = append(inv.Items, Leftover{Kind: "shim", Name: s.container, Runs: s.hasChildren,
				Remove: s.kill})
		case ofStoppedHost, s.address != builtIn && s.address != used:
			inv.Others = true
		}
	}
	return err
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// inspectFiles finds the node's cgroups and its files in /run.
func (inv *Inventory) inspectFiles(namespace, state string) {
	inv.Paths, _ = filepath.Glob(state + "*") // includes the containers' secrets directories; the pattern is valid
	root := filepath.Join(runcRoot, namespace)
	if inv.NodeID != "" {
		group := "/drover/" + inv.NodeID
		inv.inspectCgroup(group)
		if pin := filepath.Join(netNSDir, slug(inv.NodeID, 64)); sameFile(pin, pin) {
			inv.Paths = append(inv.Paths, pin)
		}
		inv.Paths = append(inv.Paths, runcStates(namespace, inv.NodeID)...)
	}
	if isDir(root) {
		inv.Items = append(inv.Items, Leftover{Kind: "directory", Name: root, Shared: true,
			Remove: func(context.Context) error { return removeRuncRoot(root) }})
	}
}

// inspectCgroup adds the node's cgroup. Removing it kills the tasks that no driver has a record of.
func (inv *Inventory) inspectCgroup(group string) {
	if slices.ContainsFunc(cgroupMounts(cgroupRoot), func(m string) bool { return isDir(filepath.Join(m, group)) }) {
		inv.Items = append(inv.Items, Leftover{Kind: "control group", Name: group,
			Remove: func(ctx context.Context) (err error) {
				for _, mount := range cgroupMounts(cgroupRoot) {
					err = errors.Join(err, destroyCgroup(ctx, filepath.Join(mount, group)))
				}
				return err
			}})
	}
}

// removeRuncRoot removes the empty directory of Drover's namespace. It also removes the directories above, which shims
// create, unless the host has a containerd.
func removeRuncRoot(root string) error {
	if err := unix.Rmdir(root); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	if _, err := os.Lstat(HostAddress); err != nil {
		for _, dir := range []string{runcRoot, hostSocketDir, filepath.Dir(runcRoot)} {
			_ = unix.Rmdir(dir) // it stays if another program has files in it
		}
	}
	return nil
}
