package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
)

// localhostConfig defines the loopback interface as a host network on which ports can be published.
const localhostConfig = `
client {
  host_network "localhost" {
    cidr = "127.0.0.0/8"
  }
}
`

// lowerMTU gives the second machine a smaller MTU than the others, as if it were behind a tunnel.
func lowerMTU(n *testbed.Node) error {
	if n.Name != "m2" {
		return nil
	}
	return testbed.InNetNS(n.NetNS(), func() error {
		eth, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.LinkSetMTU(eth, 1400)
	})
}

// mixedMTU checks that bulk transfers succeed in both directions between nodes with different MTUs.
func (s *networkScenario) mixedMTU(t *testing.T) {
	const size = 100 << 20
	wide, small := s.pods["m1"], s.pods["m2"]
	for _, pair := range [][2]testbed.Pod{{wide, small}, {small, wide}} {
		if _, err := testbed.Send(t.Context(), pair[0], pair[1], size); err != nil {
			t.Errorf("from %s to %s: %v", pair[0].NodeName, pair[1].NodeName, err)
		}
	}
}

// modes checks an allocation that has only a loopback interface, and one whose port is published only on the node's
// loopback interface.
func (s *networkScenario) modes(t *testing.T) {
	command(t, s.via, 0, "job", "run", "--detach", jobFile(t, fmt.Sprintf(`job "modes" {
  group "alone" {
    network {
      mode = "none"
    }
    task "alone" {
      driver = "exec"
      config { command = %[1]q }
    }
  }
  group "local" {
    network {
      mode = "bridge"
      port "http" {
        static       = 8081
        to           = 80
        host_network = "localhost"
      }
    }
    task "local" {
      driver = "exec"
      config { command = %[1]q }
      env {
        HELLO_ADDR = ":80"
      }
    }
  }
}
`, env.hello)))
	eventually(t, 15*time.Second, "both allocations run", func(ctx context.Context) error {
		live, err := runningAllocs(ctx, s.via, "modes")
		if err == nil && len(live) != 2 {
			err = fmt.Errorf("%d of 2 are running", len(live))
		}
		for _, a := range live {
			n := s.bed.Node(a.NodeName)
			if a.TaskGroup == "alone" {
				err = errors.Join(err, checkIsolated(ctx, n.PodNetNS(a.NodeID, a.ID), a.ID, n.IP))
			} else {
				err = errors.Join(err, checkLoopbackOnly(ctx, n, a.ID))
			}
		}
		return err
	})
	command(t, s.via, 0, "job", "stop", "--purge", "modes")
}

func checkIsolated(ctx context.Context, netns, id string, node net.IP) error {
	if got, err := testbed.GetFrom(ctx, netns, "127.0.0.1:8080"); err != nil || got.Alloc != id {
		return fmt.Errorf("on its own loopback, it responds with %+v, %w", got, err)
	}
	if _, err := testbed.GetFrom(ctx, netns, node.String()+":4646"); !errors.Is(err, syscall.ENETUNREACH) {
		return fmt.Errorf("connecting to its node should fail with ENETUNREACH, got: %w", err)
	}
	return nil
}

func checkLoopbackOnly(ctx context.Context, n *testbed.Node, id string) error {
	if got, err := testbed.GetFrom(ctx, n.NetNS(), "127.0.0.1:8081"); err != nil || got.Alloc != id {
		return fmt.Errorf("on its node's loopback, it responds with %+v, %w", got, err)
	}
	for _, from := range []string{n.NetNS(), "/proc/self/ns/net"} {
		if got, err := testbed.GetFrom(ctx, from, n.IP.String()+":8081"); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("its port is also open at %s: %+v, %w", n.IP, got, err)
		}
	}
	return nil
}

// dockerPorts checks job files that declare ports the way Docker users do.
func (s *networkScenario) dockerPorts(t *testing.T) {
	if s.bed.Driver != testbed.DriverContainerd {
		t.Skip("needs containers")
	}
	run := func(file string) string {
		return command(t, s.via, 0, "job", "run", "--detach", "--var", "image=file://"+s.image, "testdata/"+file)
	}
	run("port-mapping.nomad.hcl")
	eventually(t, 15*time.Second, "the node's port is forwarded to port 80", allocsRespond("demo", 1, s.via, nil))
	wantOutput(t, run("ports-bridge.nomad.hcl"), `warning: config.ports: the group's network has no port "http"`)
	eventually(t, 15*time.Second, "the job runs despite the warning", func(ctx context.Context) error {
		live, err := runningAllocs(ctx, s.via, "demo")
		for _, a := range live {
			if a.JobVersion == 1 && a.Address != "" {
				return err
			}
		}
		return errors.Join(err, errors.New("the second version is not running"))
	})
	command(t, s.via, 0, "job", "stop", "--purge", "demo")
}

// resolveWeb queries a node's resolver once for the service. It does nothing without containers, because no resolver is
// running then.
func (s *networkScenario) resolveWeb(ctx context.Context, netns string) error {
	if s.bed.Driver != testbed.DriverContainerd {
		return nil
	}
	return resolvesTo(netns, "web.default.drover.internal", strings.TrimSuffix(s.web, ":80"), 10*time.Second)(ctx)
}

// upgrade stops a node's agent and starts it from a copy of the binary, which simulates another version.
func upgrade(t *testing.T, n *testbed.Node) {
	t.Helper()
	from, err := os.Open(env.drover)
	must(t, err)
	defer func() { _ = from.Close() }() // opened read-only
	n.Binary = filepath.Join(n.Dir, "drover")
	to, err := os.OpenFile(n.Binary, os.O_CREATE|os.O_WRONLY, 0o755)
	if err == nil {
		_, err = io.Copy(to, from)
	}
	must(t, errors.Join(err, to.Close()))
	stopAgentWith(t, n, syscall.SIGTERM)
	must(t, n.StartAgent())
	eventually(t, 15*time.Second, "the upgraded agent is healthy", n.CheckHealthy)
}
