package testbed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/runtime/containerd"
)

// Destroy powers off every machine and removes what the machines leave in the kernel and in a shared containerd. Unlike
// a real machine, a simulated one does not lose its cgroups and mounts when it is powered off. Destroy does not remove
// the disks.
func (tb *Testbed) Destroy() error {
	var errs []error
	for _, n := range tb.Nodes {
		errs = append(errs, n.saveNodeID())
	}
	if tb.HostContainerd != "" {
		errs = append(errs, tb.removeContainers())
	}
	errs = append(errs, tb.Close(), RemoveTraces(tb.Dir))
	return errors.Join(errs...)
}

// removeContainers removes the machines' containers from the host's daemon.
func (tb *Testbed) removeContainers() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, id := range nodeIDs(tb.Dir) {
		d, err := containerd.Open(containerd.Config{Address: tb.HostContainerd, NodeID: id, DataDir: tb.Dir})
		if err != nil {
			return err
		}
		found, err := d.List(ctx)
		if err != nil {
			return err
		}
		for _, f := range found {
			if err := d.Remove(ctx, f.ID); err != nil {
				return err
			}
		}
		if err := errors.Join(d.UnpinNetNS(ctx), d.Close()); err != nil {
			return err
		}
	}
	return tb.removeImages(ctx)
}

const (
	containerdNamespace = "drover"
	// the driver names an image from a file by this prefix and its hash
	fileImages = "drover.local/file:sha256-"
)

// removeImages removes the images of the testbed's archives from the host's daemon, and Drover's namespace if that
// leaves it empty.
func (tb *Testbed) removeImages(ctx context.Context) error {
	c, err := client.New(tb.HostContainerd)
	if err != nil {
		return err
	}
	defer closeAll(c)
	ctx = namespaces.WithNamespace(ctx, containerdNamespace)
	archives, err := filepath.Glob(filepath.Join(tb.Dir, "*.tar"))
	if err != nil {
		return err
	}
	for _, path := range archives {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s%x", fileImages, sha256.Sum256(data))
		if err := c.ImageService().Delete(ctx, name, images.SynchronousDelete()); err != nil &&
			!errdefs.IsNotFound(err) {
			return fmt.Errorf("remove image %s: %w", name, err)
		}
	}
	err = c.NamespaceService().Delete(ctx, containerdNamespace)
	if errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) { // the namespace holds other containers or images
		return nil
	}
	return err
}

// saveNodeID copies the node ID to a file that is readable while the machine is off, because the data directory may be
// a separate mount.
func (n *Node) saveNodeID() error {
	if n.InitPID() == 0 {
		return nil
	}
	id, err := os.ReadFile(n.Path(filepath.Join(n.Dir, "data", "node-id")))
	if err != nil {
		return nil // the agent never created an ID
	}
	seen := filepath.Join(n.Dir, "seen")
	return errors.Join(os.MkdirAll(seen, 0o755), os.WriteFile(filepath.Join(seen, "node-id"), id, 0o644))
}

// nodeIDs returns the IDs of the nodes whose disks are below dir, including those in data directories that were moved
// aside.
func nodeIDs(dir string) []string {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*", "node-id"))
	if err != nil {
		return nil
	}
	var ids []string
	for _, f := range files {
		if b, err := os.ReadFile(f); err == nil {
			ids = append(ids, strings.TrimSpace(string(b)))
		}
	}
	return ids
}

// RemoveTraces removes the processes, cgroups and mounts of the machines whose disks are below dir.
func RemoveTraces(dir string) error {
	for _, p := range findProcesses(dir) {
		if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill process %d: %w", p.PID, err)
		}
	}
	for _, m := range findMounts(dir) {
		if err := syscall.Unmount(m, syscall.MNT_DETACH); err != nil && !errors.Is(err, syscall.EINVAL) &&
			!errors.Is(err, syscall.ENOENT) {
			return fmt.Errorf("unmount %s: %w", m, err)
		}
	}
	if err := removePodNetworks(dir); err != nil {
		return err
	}
	deadline := time.Now().Add(10 * time.Second)
	for {
		left := findCgroups(dir)
		for _, c := range left {
			// Removal fails while a killed process is still exiting.
			if err := os.Remove(c); err != nil && !errors.Is(err, fs.ErrNotExist) && time.Now().After(deadline) {
				return fmt.Errorf("remove cgroup %s: %w", c, err)
			}
		}
		if len(left) == 0 {
			break
		}
	}
	removeEmpty("/sys/fs/cgroup/*/drover/exec-init", "/sys/fs/cgroup/drover/exec-init", "/sys/fs/cgroup/*/drover",
		"/sys/fs/cgroup/drover", "/run/drover/netns", podsDir, "/run/drover")
	return nil
}

// removePodNetworks removes the network namespaces that machines without their own /run have pinned in the host's.
func removePodNetworks(dir string) error {
	for _, id := range nodeIDs(dir) {
		if id == "" {
			continue
		}
		paths, _ := filepath.Glob(filepath.Join(podsDir, id, "*")) // the pattern is valid
		for _, path := range paths {
			_ = syscall.Unmount(path, syscall.MNT_DETACH) // if it stays mounted, removing it fails
			if err := os.Remove(path); err != nil {
				return fmt.Errorf("remove an allocation's network namespace: %w", err)
			}
		}
		removeEmpty(filepath.Join(podsDir, id))
	}
	return nil
}

// removeEmpty removes the empty directories that match the patterns.
func removeEmpty(patterns ...string) {
	for _, p := range patterns {
		dirs, err := filepath.Glob(p)
		if err != nil {
			continue
		}
		for _, d := range dirs {
			_ = os.Remove(d) // fails while another testbed uses the directory
		}
	}
}

// Leftovers returns descriptions of the testbed's remaining processes, mounts and cgroups.
func (tb *Testbed) Leftovers() []string {
	var out []string
	for _, p := range findProcesses(tb.Dir) {
		out = append(out, fmt.Sprintf("process %d: %s", p.PID, strings.Join(p.Args, " ")))
	}
	for _, m := range findMounts(tb.Dir) {
		out = append(out, "mount "+m)
	}
	for _, c := range findCgroups(tb.Dir) {
		out = append(out, "cgroup "+c)
	}
	return out
}

// findProcesses returns the processes, other than this one and its parent, whose command line or environment refers to
// a file below dir.
func findProcesses(dir string) []Process {
	var out []Process
	for _, pid := range pids() {
		if pid == os.Getpid() || pid == os.Getppid() {
			continue
		}
		args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil {
			continue
		}
		environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if err != nil {
			environ = nil
		}
		if !bytes.Contains(args, []byte(dir+"/")) && !bytes.Contains(environ, []byte("="+dir+"/")) {
			continue
		}
		if p, err := readProcess(pid); err == nil {
			out = append(out, p)
		}
	}
	return out
}

// findMounts returns the mount points below dir, deepest first.
func findMounts(dir string) []string {
	data, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil
	}
	var out []string
	for line := range strings.Lines(string(data)) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasPrefix(f[1], dir+"/") {
			out = append(out, f[1])
		}
	}
	sort.Sort(sort.Reverse(sort.StringSlice(out)))
	return out
}

// findCgroups returns the cgroups of the nodes whose disks are below dir, deepest first.
func findCgroups(dir string) []string {
	ids := nodeIDs(dir)
	var out []string
	for _, pattern := range []string{"/sys/fs/cgroup/*/drover/*", "/sys/fs/cgroup/drover/*"} {
		tops, err := filepath.Glob(pattern)
		if err != nil {
			continue
		}
		for _, top := range tops {
			if !slices.Contains(ids, filepath.Base(top)) {
				continue
			}
			_ = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					out = append(out, path)
				}
				return nil // a cgroup that has disappeared needs no removal
			})
		}
	}
	sort.Sort(sort.Reverse(sort.StringSlice(out)))
	return out
}
