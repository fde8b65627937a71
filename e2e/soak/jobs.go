package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/model/soak"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/e2e/testbed"
)

// runJobs runs generated jobs, first those for one node and then those for three.
func runJobs(ctx context.Context, dir string, o options) error {
	selected, err := jobgen.Select(o.scenario, o.Seed, o.jobs)
	if err != nil {
		return err
	}

	var errs []error
	for _, nodes := range slices.Sorted(maps.Keys(selected)) {
		fmt.Printf("%d jobs in a cluster of size %d\n", len(selected[nodes]), nodes)
		bed := testbed.Options{Dir: filepath.Join(dir, strconv.Itoa(nodes)), Servers: nodes}
		if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(bed.Dir, 0o755)); err != nil {
			return err
		}

		err := withCluster(ctx, bed, o, func(c *cluster) error {
			return soak.RunScenarios(ctx, c, selected[nodes], soak.ScenarioOptions{Parallel: o.parallel,
				Timeout: o.ConvergeTimeout, Reduce: o.reduce, Progress: o.Progress,
				Command: "make soak-jobs SCENARIO="})
		})
		if err != nil && o.reduce {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *cluster) Workload() (image, command string) { return "file://" + c.image, c.workload }

func (c *cluster) IP(node int) string { return c.bed.Nodes[node].IP.String() }

func (c *cluster) Resolve(ctx context.Context, node int, name string) ([]string, error) {
	return testbed.Resolve(ctx, c.bed.Nodes[node].NetNS(), name, 0)
}

func (c *cluster) FromNode(node int, addr string) http.RoundTripper {
	return transportIn(c.bed.Nodes[node].NetNS(), addr)
}

func (c *cluster) FromTask(p soak.Process, addr string) http.RoundTripper {
	return transportIn(filepath.Join(p.ID, "ns/net"), addr)
}

func (c *cluster) FromOutside(node, port int) http.RoundTripper {
	n, from := c.bed.Nodes[node], "/proc/self/ns/net"
	if n.Site != nil && n.Site.Kind == testbed.Home {
		from = n.Site.Router.NetNS()
	}
	return transportIn(from, net.JoinHostPort(n.ExternalIP().String(), strconv.Itoa(port)))
}

// ip returns the address of eth0 in the network namespace of a process, or "" if it has none or has exited.
func (p process) ip() (ip string) {
	_ = testbed.InNetNS(filepath.Join(p.dir, "ns/net"), func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		addrs, err := netlink.AddrList(link, netlink.FAMILY_V4)
		if len(addrs) > 0 {
			ip = addrs[0].IP.String()
		}
		return err
	})
	return ip
}

// path returns the path at which this program finds a file of a process.
func (p process) path(name string) string { return filepath.Join(p.dir, "root", name) }
