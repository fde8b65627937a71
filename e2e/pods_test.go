package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

// TestPods checks the pod network with a custom range and the routed transport, where the underlying network routes to
// the allocations.
func TestPods(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec,
		Config: "network {\n  range     = \"10.128.0.0/10\"\n  transport = \"routed\"\n}\n"}
	server := fmt.Sprintf("driver = \"exec\"\n config {\n command = %q\n }", env.hello)
	name := "127.0.0.1"
	if testbed.OuterUID() == 0 {
		o.Driver = testbed.DriverContainerd
		server = fmt.Sprintf("driver = \"docker\"\n config {\n image = %q\n }", "file://"+helloImage(t))
		name = "pods" // native processes resolve service names too
	}
	bed := newCluster(t, o)
	via, victim := bed.Nodes[0], bed.Nodes[1]
	command(t, via, 0, "job", "run", jobFile(t, fmt.Sprintf(`job "pods" {
  group "g" {
    count = 2
    constraint {
      operator = "distinct_hosts"
      value    = "true"
    }
    network {
      mode = "bridge"
      port "http" { to = 80 }
    }
    service {
      name = "pods"
      port = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "server" {
      %s
      env {
        HELLO_NODE = "${node.unique.name}"
      }
    }
    task "beside" {
      driver = "exec"
      config {
        command = "/bin/bash"
        args    = ["-c", "until </dev/tcp/127.0.0.1/80 && </dev/tcp/%s/80; do sleep 0.1; done"]
      }
      lifecycle {
        hook = "poststart"
      }
    }
  }
}
`, server, name)))
	eventually(t, 20*time.Second, "published ports reach the allocations", allocsRespond("pods", 2, via, nil))
	before, err := runningAllocs(t.Context(), via, "pods")
	must(t, err)
	addPodRoutes(t, bed, before) // the name may resolve to the other node
	eventually(t, 20*time.Second, "tasks of an allocation reach each other", func(ctx context.Context) (err error) {
		before, err = runningAllocs(ctx, via, "pods")
		for _, a := range before {
			if beside := a.TaskStates["beside"]; a.Address == "" || beside.State != "dead" || beside.Failed {
				return fmt.Errorf("the allocation at %q on %s:\n%s", a.Address, a.NodeName, events(a))
			}
		}
		return err
	})
	for _, from := range before {
		for _, to := range before {
			got, err := testbed.GetFrom(t.Context(), bed.Pod(from).NetNS, to.Address+":80")
			if err != nil || got.Alloc != to.ID {
				t.Errorf("from %s, the allocation on %s responds with %+v, %v", from.NodeName, to.NodeName, got, err)
			}
		}
	}
	s := servingScenario{bed: bed, via: via}
	s.waitDeployed(t, "pods") // its check passes at the allocations' own addresses
	s.underLoad(t, "pods", func() {
		must(t, victim.KillAgent(t.Context()))
		sleep(t, time.Second)
		must(t, victim.StartAgent())
		eventually(t, 20*time.Second, "the agent is healthy again", victim.CheckHealthy)
		sleep(t, time.Second)
	})
	addrs, load := saveRules(t, victim)
	must(t, errors.Join(victim.PowerOff(), victim.Boot(), load(), victim.StartAgent()))
	eventually(t, 30*time.Second, "the agent is healthy again", victim.CheckHealthy)
	eventually(t, 30*time.Second, "published ports work after a reboot", allocsRespond("pods", 2, via, nil))
	after, err := runningAllocs(t.Context(), via, "pods")
	must(t, err)
	for id, a := range before {
		if after[id].Address != a.Address {
			t.Errorf("the allocation at %s is at %q after the reboot", a.Address, after[id].Address)
		}
	}
	eventually(t, 10*time.Second, "the saved rules are replaced", func(context.Context) error {
		now, err := addressesOf(victim)
		if err == nil && !slices.Equal(now, addrs) {
			err = fmt.Errorf("the rules refer to %v, before the reboot to %v", now, addrs)
		}
		return err
	})
	command(t, via, 0, "job", "stop", "--purge", "pods")
}

// addPodRoutes makes the test's namespace, which is the machines' router, route to the allocations.
func addPodRoutes(t *testing.T, bed *testbed.Testbed, allocs map[string]api.AllocListItem) {
	t.Helper()
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	for _, a := range allocs {
		mask := net.CIDRMask(23, 32)
		pods := &net.IPNet{IP: net.ParseIP(a.Address).Mask(mask), Mask: mask}
		must(t, netlink.RouteAdd(&netlink.Route{Gw: bed.Node(a.NodeName).IP, Dst: pods}))
	}
}

// addressesOf returns the allocation and service addresses in a node's nftables rules.
func addressesOf(n *testbed.Node) (addrs []string, err error) {
	if _, missing := exec.LookPath("nft"); missing != nil {
		return nil, nil // nothing was saved either
	}
	err = testbed.InNetNS(n.NetNS(), func() error {
		out, err := exec.Command("nft", "list", "table", "ip", "drover").CombinedOutput()
		addrs = regexp.MustCompile(`\b10\.[\d.]+`).FindAllString(string(out), -1)
		return err
	})
	slices.Sort(addrs)
	return slices.Compact(addrs), err
}

// saveRules saves a node's nftables rules as an administrator would, altered as if the allocations had had other
// addresses. It returns the current addresses, and a function that loads the saved rules as the machine would at boot.
func saveRules(t *testing.T, n *testbed.Node) (addrs []string, load func() error) {
	t.Helper()
	addrs, err := addressesOf(n)
	must(t, err)
	if addrs == nil {
		return nil, func() error { return nil }
	}
	var saved []byte
	if err := testbed.InNetNS(n.NetNS(), func() (err error) {
		saved, err = exec.Command("nft", "list", "ruleset").Output()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	old := regexp.MustCompile(`\b(10\.128\.\d+\.)([1-9]\d?)\b`).ReplaceAll(saved, []byte("${1}2$2"))
	return addrs, func() error {
		return testbed.InNetNS(n.NetNS(), func() error {
			load := exec.Command("nft", "-f", "-")
			load.Stdin = bytes.NewReader(old)
			if out, err := load.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}
