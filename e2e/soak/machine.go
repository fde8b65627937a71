package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/model/soak"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// process is an entry of a machine's /proc.
type process struct {
	dir  string
	args []string
}

// processesOn returns the processes in a machine's own /proc, which is much smaller than the host's and includes
// containers.
func processesOn(n *testbed.Node) (all []process) {
	if n.InitPID() == 0 {
		return nil
	}
	proc := n.Path("/proc")
	own, _ := os.Readlink(filepath.Join(proc, "1/ns/pid"))
	if init, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", n.InitPID())); err != nil || init != own {
		return nil // the machine is booting and still has the host's /proc
	}
	entries, _ := os.ReadDir(proc) // fails if the machine is powered off meanwhile
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err != nil {
			continue
		}
		dir := filepath.Join(proc, e.Name())
		if args := fields(dir, "cmdline"); len(args) > 0 {
			all = append(all, process{dir, args})
		}
	}
	return all
}

// fields reads a NUL-separated list from /proc. The list is empty if the process has exited.
func fields(dir, name string) []string {
	data, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.FieldsFunc(string(data), func(r rune) bool { return r == 0 })
}

func (c *cluster) Processes() (all []soak.Process) {
	for i, n := range c.bed.Nodes {
		for _, p := range processesOn(n) {
			isProbeOrPreStop := len(p.args) > 1 && strings.HasPrefix(p.args[1], "--")
			if isProbeOrPreStop || filepath.Base(p.args[0]) != filepath.Base(c.workload) {
				continue
			}
			env := map[string]string{}
			for _, pair := range fields(p.dir, "environ") {
				name, value, _ := strings.Cut(pair, "=")
				env[name] = value
			}
			if len(env) > 0 {
				all = append(all, soak.Process{Node: i, ID: p.dir, Env: env, IP: p.ip, Path: p.path,
					Transport: transportIn(filepath.Join(p.dir, "ns/net"),
						net.JoinHostPort("127.0.0.1", env["NOMAD_PORT_http"]))})
			}
		}
	}
	return all
}

func idOf(n *testbed.Node) (string, error) {
	id, err := os.ReadFile(filepath.Join(n.Path(n.Dir), "data", "node-id"))
	return strings.TrimSpace(string(id)), err
}

func glob(pattern ...string) []string {
	found, _ := filepath.Glob(filepath.Join(pattern...)) // the patterns are valid
	return found
}

// cgroups returns the cgroups of a node that match a pattern, in the layout of version 1 or 2.
func cgroups(nodeID, pattern string) []string {
	return append(glob("/sys/fs/cgroup/*/drover", nodeID, pattern), glob("/sys/fs/cgroup/drover", nodeID, pattern)...)
}

// removeCgroups removes the cgroups of a machine that is off. A real machine loses them with its kernel, but this one
// shares the host's.
func removeCgroups(nodeID string) error {
	// Removal fails until the killed processes have exited.
	_, err := waitfor.Poll(context.Background(), time.Minute, 20*time.Millisecond, func(context.Context) (err error) {
		for _, top := range cgroups(nodeID, "") {
			err = errors.Join(err, removeDirs(top))
		}
		return err
	})
	return err
}

// removeDirs removes a tree of cgroups. Their files cannot be removed, and need not be.
func removeDirs(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			err = errors.Join(err, removeDirs(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}

var uuidPattern = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// Resources returns the directories, mounts, cgroups, helper processes, links and sockets of allocations.
func (c *cluster) Resources(node int) (all []soak.Resource, err error) {
	n := c.bed.Nodes[node]
	nodeID, err := idOf(n)
	if err != nil {
		return nil, err
	}
	add := func(kind string, kept bool, names ...string) {
		for _, name := range names {
			if id := uuidPattern.FindString(strings.ReplaceAll(name, nodeID, "")); id != "" {
				all = append(all, soak.Resource{Name: kind + " " + name, AllocID: id, UntilGC: kept})
			}
		}
	}
	add("directory", true, glob(n.Path(n.Dir), "data/client/allocs/*")...)
	add("cgroup", false, cgroups(nodeID, "*")...)
	mounts, err := os.ReadFile(n.Path("/proc/1/mounts"))
	for line := range strings.Lines(string(mounts)) {
		// A machine also inherits the host's mounts, which may include those of other agents.
		if path := strings.Fields(line)[1]; strings.HasPrefix(path, n.Dir) || strings.HasPrefix(path, "/run/") {
			add("mount", false, path)
		}
	}
	for _, p := range processesOn(n) {
		add("process", false, strings.Join(p.args, " "))
	}
	links, linkErr := surplusLinks(n, len(glob(n.PodNetNS(nodeID, "*"))))
	sockets, socketErr := staleSockets(n)
	return slices.Concat(all, links, sockets), errors.Join(err, linkErr, socketErr)
}

// staleSockets returns the socket files below /run/drover to which no socket is bound.
func staleSockets(n *testbed.Node) (stale []soak.Resource, err error) {
	bound, err := os.ReadFile(n.Path("/proc/1/net/unix"))
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(n.Path("/run/drover"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type() == fs.ModeSocket && !bytes.Contains(bound, []byte(d.Name())) {
			stale = append(stale, soak.Resource{Name: "socket " + strings.TrimPrefix(path, n.Path("/"))})
		}
		return err
	})
	return stale, err
}

// surplusLinks reports a machine that has more allocation links than network namespaces. The namespaces are mounts, and
// are checked with the other mounts.
func surplusLinks(n *testbed.Node, namespaces int) (surplus []soak.Resource, err error) {
	err = testbed.InNetNS(n.NetNS(), func() error {
		links, err := netlink.LinkList()
		var names []string
		for _, l := range links {
			if l.Type() == "veth" && l.Attrs().Name != "eth0" {
				names = append(names, l.Attrs().Name)
			}
		}
		if len(names) > namespaces {
			surplus = []soak.Resource{{Name: fmt.Sprintf("links %v for %d allocations", names, namespaces)}}
		}
		return err
	})
	return surplus, err
}

// Usage returns the agent's goroutines and file descriptors.
func (c *cluster) Usage(ctx context.Context, node int) (map[string]int, error) {
	n := c.bed.Nodes[node]
	body, err := n.API.PrometheusMetrics(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	usage := map[string]int{}
	for label, metric := range map[string]string{"goroutines": "go_goroutines",
		"file descriptors": "process_open_fds"} {
		_, rest, _ := strings.Cut(string(text), "\n"+metric+" ")
		value, _, _ := strings.Cut(rest, "\n")
		if usage[label], err = strconv.Atoi(value); err != nil {
			return nil, fmt.Errorf("read the metric %s of %s: %w", metric, n.Name, err)
		}
	}
	return usage, nil
}
