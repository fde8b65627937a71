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
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// localhost names the loopback interface as a network that ports may be opened on.
const localhost = `
client {
  host_network "localhost" {
    cidr = "127.0.0.0/8"
  }
}
`

// narrow has the second machine's link take smaller packets than the others', as one inside a tunnel does.
func narrow(n *testbed.Node) error {
	if n.Name != "m2" {
		return nil
	}
	return testbed.Within(n.Network(), func() error {
		eth, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.LinkSetMTU(eth, 1400)
	})
}

// narrowLink sends both ways what only arrives in packets that fit.
func (s *networked) narrowLink(t *testing.T) {
	const size = 100 << 20
	wide, small := s.pods["m1"], s.pods["m2"]
	for _, way := range [][2]pod{{wide, small}, {small, wide}} {
		if got, err := send(t.Context(), way[0], way[1], size); err != nil || got != size {
			t.Errorf("from %s to %s, %d of %d bytes arrive, %v", way[0].NodeName, way[1].NodeName, got, size, err)
		}
	}
}

// send is how many bytes of those that one allocation sends arrive at another.
func send(ctx context.Context, from, to pod, size int64) (got int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var l net.Listener
	if err := testbed.Within(to.netns, func() (err error) {
		l, err = new(net.ListenConfig).Listen(ctx, "tcp4", to.Ports[0].AllocIP+":0")
		return err
	}); err != nil {
		return 0, err
	}
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var sink sync.WaitGroup
	seen := ""
	sink.Go(func() {
		if c, err := l.Accept(); err == nil {
			seen = c.RemoteAddr().(*net.TCPAddr).IP.String()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			got, _ = io.Copy(io.Discard, c) // what is missing says enough
		}
	})
	err = testbed.Within(from.netns, func() error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp4", l.Addr().String())
		if err != nil {
			return err
		}
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		_, err = io.CopyN(c, zeros{}, size)
		return errors.Join(err, c.Close())
	})
	if err != nil {
		cancel()
	}
	sink.Wait()
	if own := from.Ports[0].AllocIP; err == nil && seen != own {
		err = fmt.Errorf("the sender is seen as %s, not as %s", seen, own)
	}
	return got, errors.Join(err, l.Close())
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }

// modes are an allocation without any network but its own loopback, and one whose port is open on the node's loopback
// only.
func (s *networked) modes(t *testing.T) {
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
	eventually(t, 15*time.Second, "both run", func(ctx context.Context) error {
		live, err := running(ctx, s.via, "modes")
		if err == nil && len(live) != 2 {
			err = fmt.Errorf("%d of 2 run", len(live))
		}
		for _, x := range live {
			n := s.node(x.NodeName)
			if x.TaskGroup == "alone" {
				err = errors.Join(err, isAlone(ctx, n.PodNetwork(x.NodeID, x.ID), x.ID, n.IP))
			} else {
				err = errors.Join(err, isLocal(ctx, n, x.ID))
			}
		}
		return err
	})
	command(t, s.via, 0, "job", "stop", "--purge", "modes")
}

func (s *networked) node(name string) *testbed.Node {
	for _, n := range s.h.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

func isAlone(ctx context.Context, netns, id string, node net.IP) error {
	if got, err := ask(ctx, netns, "127.0.0.1:8080"); err != nil || got.Alloc != id {
		return fmt.Errorf("on its own loopback, it answers %+v, %w", got, err)
	}
	if _, err := ask(ctx, netns, node.String()+":4646"); !errors.Is(err, syscall.ENETUNREACH) {
		return fmt.Errorf("it should reach nobody, and asking its node ends with: %w", err)
	}
	return nil
}

func isLocal(ctx context.Context, n *testbed.Node, id string) error {
	if got, err := ask(ctx, n.Network(), "127.0.0.1:8081"); err != nil || got.Alloc != id {
		return fmt.Errorf("on its node's loopback, it answers %+v, %w", got, err)
	}
	for _, from := range []string{n.Network(), "/proc/self/ns/net"} {
		if got, err := ask(ctx, from, n.IP.String()+":8081"); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("its port is also open at %s: %+v, %w", n.IP, got, err)
		}
	}
	return nil
}

// habits are job files of people who know Docker's ports.
func (s *networked) habits(t *testing.T) {
	if s.h.Driver != testbed.DriverContainerd {
		t.Skip("needs containers")
	}
	run := func(file string) string {
		return command(t, s.via, 0, "job", "run", "--detach", "--var", "image=file://"+s.image, "testdata/"+file)
	}
	run("port-mapping.nomad.hcl")
	eventually(t, 15*time.Second, "the node's port leads to port 80", answers("demo", 1, s.via, nil))
	says(t, run("ports-bridge.nomad.hcl"), `warning: config.ports: the group's network has no port "http"`)
	eventually(t, 15*time.Second, "it runs all the same", func(ctx context.Context) error {
		live, err := running(ctx, s.via, "demo")
		for _, x := range live {
			if x.JobVersion == 1 && x.Address != "" {
				return err
			}
		}
		return errors.Join(err, errors.New("the second version does not run"))
	})
	command(t, s.via, 0, "job", "stop", "--purge", "demo")
}

// namesWeb asks a node's resolver once for the service. Without containers, there is none.
func (s *networked) namesWeb(netns string) error {
	if s.h.Driver != testbed.DriverContainerd {
		return nil
	}
	return testbed.Within(netns, func() error {
		q := new(dns.Msg).SetQuestion("web.default.drover.internal.", dns.TypeA)
		a, _, err := (&dns.Client{Timeout: 10 * time.Second}).Exchange(q, state.ResolverAddr+":53")
		if err == nil && (len(a.Answer) != 1 || !strings.HasPrefix(s.web, a.Answer[0].(*dns.A).A.String()+":")) {
			err = fmt.Errorf("the service is said to be at %v", a.Answer)
		}
		return err
	})
}

// upgrade ends a node's agent and starts another version.
func upgrade(t *testing.T, n *testbed.Node) {
	t.Helper()
	from, err := os.Open(env.drover)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = from.Close() }() // only read
	n.Binary = filepath.Join(n.Dir, "drover")
	to, err := os.OpenFile(n.Binary, os.O_CREATE|os.O_WRONLY, 0o755)
	if err == nil {
		_, err = io.Copy(to, from)
	}
	if err := errors.Join(err, to.Close()); err != nil {
		t.Fatal(err)
	}
	endAgent(t, n, syscall.SIGTERM)
	if err := n.StartAgent(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 15*time.Second, "the newer agent is there", well(n))
}
