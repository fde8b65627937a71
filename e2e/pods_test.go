package e2e

import (
	"bytes"
	"context"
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

// TestPods: allocations with addresses of their own, of another range than the usual one, on nodes whose network knows
// the way to them by itself.
func TestPods(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec,
		Config: "network {\n  range     = \"10.128.0.0/10\"\n  transport = \"routed\"\n}\n"}
	server := fmt.Sprintf("driver = \"exec\"\n config {\n command = %q\n }", env.hello)
	name := "127.0.0.1"
	if testbed.OuterUID() == 0 {
		o.Driver = testbed.DriverContainerd
		server = fmt.Sprintf("driver = \"docker\"\n config {\n image = %q\n }", "file://"+helloImage(t))
		name = "pods" // also programs outside containers find services by their names
	}
	h := form(t, o)
	via, victim := h.Nodes[0], h.Nodes[1]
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
	eventually(t, 20*time.Second, "published ports lead to the allocations", answers("pods", 2, via, nil))
	before, err := running(t.Context(), via, "pods")
	if err != nil {
		t.Fatal(err)
	}
	routeTo(t, h, before) // a name may lead to the other node
	eventually(t, 20*time.Second, "tasks of an allocation reach each other", func(ctx context.Context) (err error) {
		before, err = running(ctx, via, "pods")
		for _, x := range before {
			if beside := x.TaskStates["beside"]; x.Address == "" || beside.State != "dead" || beside.Failed {
				return fmt.Errorf("the allocation at %q on %s:\n%s", x.Address, x.NodeName, events(x))
			}
		}
		return err
	})
	for _, from := range before {
		for _, to := range before {
			n := h.Nodes[slices.IndexFunc(h.Nodes, func(n *testbed.Node) bool { return n.Name == from.NodeName })]
			got, err := ask(t.Context(), n.PodNetwork(from.NodeID, from.ID), to.Address+":80")
			if err != nil || got.Alloc != to.ID {
				t.Errorf("from %s, the allocation on %s answers %+v, %v", from.NodeName, to.NodeName, got, err)
			}
		}
	}
	s := serving{h: h, via: via}
	s.healthy(t, "pods") // its check passes at the allocations' own addresses
	s.underLoad(t, "pods", func() {
		if err := victim.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait(t, time.Second)
		if err := victim.StartAgent(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 20*time.Second, "the agent returns", well(victim))
		wait(t, time.Second)
	})
	led, load := saveRules(t, victim)
	for _, step := range []func() error{victim.PowerOff, victim.Boot, load, victim.StartAgent} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, 30*time.Second, "the agent returns", well(victim))
	eventually(t, 30*time.Second, "a rebooted machine's ports lead to them again", answers("pods", 2, via, nil))
	after, err := running(t.Context(), via, "pods")
	if err != nil {
		t.Fatal(err)
	}
	for id, x := range before {
		if after[id].Address != x.Address {
			t.Errorf("the allocation at %s is at %q after the reboot", x.Address, after[id].Address)
		}
	}
	eventually(t, 10*time.Second, "nothing is left of saved rules", func(context.Context) error {
		now, err := addressesOf(victim)
		if err == nil && !slices.Equal(now, led) {
			err = fmt.Errorf("the rules lead to %v, before the reboot to %v", now, led)
		}
		return err
	})
	command(t, via, 0, "job", "stop", "--purge", "pods")
}

// routeTo has the router between the machines, which is the test, know where allocations are.
func routeTo(t *testing.T, h *testbed.Testbed, allocs map[string]api.AllocListItem) {
	t.Helper()
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	for _, x := range allocs {
		addr := net.ParseIP(x.Address).To4()
		for _, n := range h.Nodes {
			if n.Name != x.NodeName {
				continue
			}
			mask := net.CIDRMask(23, 32)
			pods := &net.IPNet{IP: addr.Mask(mask), Mask: mask}
			if err := netlink.RouteAdd(&netlink.Route{Gw: n.IP, Dst: pods}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// addressesOf are the allocations and services that the rules of a node know.
func addressesOf(n *testbed.Node) (addrs []string, err error) {
	if _, missing := exec.LookPath("nft"); missing != nil {
		return nil, nil // nothing was saved, either
	}
	err = testbed.Within(n.Network(), func() error {
		out, err := exec.Command("nft", "list", "table", "ip", "drover").CombinedOutput()
		addrs = regexp.MustCompile(`\b10\.[\d.]+`).FindAllString(string(out), -1)
		return err
	})
	slices.Sort(addrs)
	return slices.Compact(addrs), err
}

// saveRules saves a node's rules as people do, from a time when its allocations had other addresses. load is what the
// machine does with them when it boots.
func saveRules(t *testing.T, n *testbed.Node) (led []string, load func() error) {
	t.Helper()
	led, err := addressesOf(n)
	if err != nil {
		t.Fatal(err)
	}
	if led == nil {
		return nil, func() error { return nil }
	}
	var saved []byte
	if err := testbed.Within(n.Network(), func() (err error) {
		saved, err = exec.Command("nft", "list", "ruleset").Output()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	old := regexp.MustCompile(`\b(10\.128\.\d+\.)([1-9]\d?)\b`).ReplaceAll(saved, []byte("${1}2$2"))
	return led, func() error {
		return testbed.Within(n.Network(), func() error {
			load := exec.Command("nft", "-f", "-")
			load.Stdin = bytes.NewReader(old)
			if out, err := load.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}
