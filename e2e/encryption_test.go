package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
)

// tapEncrypted starts counting the packets of a herd that must encrypt. It returns nil if the user cannot run one.
func tapEncrypted(t *testing.T, h *testbed.Testbed) *testbed.Tap {
	t.Helper()
	if err := h.CheckEncryption(); err != nil && testbed.OuterUID() != 0 {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	tap, err := h.Wire.Tap()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tap.Close)
	return tap
}

func onlyEncrypted(t *testing.T, tap *testbed.Tap) {
	t.Helper()
	if tap == nil {
		t.Skip("encryption needs the kernel's WireGuard, or wireguard-go and /dev/net/tun")
	}
	if encrypted, plaintext, err := tap.Packets(); err != nil || encrypted == 0 || plaintext > 0 {
		t.Errorf("%d encrypted and %d unencrypted packets crossed the wire, %v", encrypted, plaintext, err)
	}
}

// encrypted is two nodes that encrypt, each with an allocation.
type encrypted struct {
	networked
	tap *testbed.Tap
}

// TestEncryption: the pod network stays encrypted until an operator turns that off.
func TestEncryption(t *testing.T) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec})
	s := &encrypted{networked{h: h, via: h.Nodes[0]}, tapEncrypted(t, h)}
	if s.tap == nil {
		t.Skip(h.CheckEncryption())
	}
	command(t, s.via, 0, "job", "run", jobFile(t, fmt.Sprintf(webJob, "exec", "command", env.hello)))
	s.look(t)
	inTurn(t, []chapter{
		{"traffic is encrypted", s.connected}, {"an agent restarts, also without its key", s.restart},
		{"a node cannot encrypt any more", s.linkLost}, {"a switch drops large packets", s.smallMTU},
		{"encryption is turned off and required", s.turnedOff},
	})
}

// reach has the allocations call each other.
func (s *encrypted) reach(ctx context.Context) error {
	a, b := s.pods["m1"], s.pods["m2"]
	_, there := ask(ctx, a.netns, b.Ports[0].AllocIP+":80")
	_, back := ask(ctx, b.netns, a.Ports[0].AllocIP+":80")
	return errors.Join(there, back)
}

// health waits until `drover health` has an exit code and contains a text, and returns its output.
func (s *encrypted) health(t *testing.T, ok bool, text string) (out string) {
	t.Helper()
	eventually(t, time.Minute, "health says "+text, func(ctx context.Context) (err error) {
		out, err = s.via.Drover(ctx, "health")
		if (err == nil) != ok || !strings.Contains(out, text) {
			return fmt.Errorf("exit status %w: %s", err, out)
		}
		return nil
	})
	return out
}

func (s *encrypted) connected(t *testing.T) {
	t.Helper()
	eventually(t, 30*time.Second, "the allocations reach each other", s.reach)
	if out := s.health(t, true, "All is well"); strings.Contains(out, "Warning") {
		t.Error(out)
	}
	onlyEncrypted(t, s.tap)
}

// restartAgent kills the second node's agent, changes something, and waits for the next agent.
func (s *encrypted) restartAgent(t *testing.T, change func(*testbed.Node) error) {
	t.Helper()
	n := s.h.Nodes[1]
	if err := errors.Join(n.KillAgent(t.Context()), change(n), n.StartAgent()); err != nil {
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, "the agent is back", well(n))
}

func (s *encrypted) restart(t *testing.T) {
	s.restartAgent(t, func(*testbed.Node) error { return nil })
	s.connected(t)
	s.restartAgent(t, func(n *testbed.Node) error {
		return os.Truncate(n.Path(filepath.Join(n.Dir, "data", "client", "network.key")), 0)
	})
	s.connected(t)
}

// linkLost takes WireGuard from a node. A link of another kind under its name does that on every kernel.
func (s *encrypted) linkLost(t *testing.T) {
	n := s.h.Nodes[1]
	other := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: testbed.WireGuardLink}}
	remove := func() error {
		return testbed.Within(n.Network(), func() error {
			return netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: testbed.WireGuardLink}})
		})
	}
	s.h.NoWireGuardGo = true
	s.restartAgent(t, func(n *testbed.Node) error {
		return errors.Join(remove(), testbed.Within(n.Network(), func() error { return netlink.LinkAdd(other) }))
	})
	s.h.NoWireGuardGo = false
	s.health(t, false, "m2: can no longer encrypt")
	if s.reach(t.Context()) == nil {
		t.Error("the allocations reach each other without WireGuard")
	}
	if err := errors.Join(remove(), n.StartWireGuard()); err != nil {
		t.Fatal(err)
	}
	s.connected(t)
}

func (s *encrypted) smallMTU(t *testing.T) {
	if err := s.h.Nodes[1].LimitLink(1400); err != nil {
		t.Fatal(err)
	}
	out := s.health(t, false, "full-size packets are dropped")
	fix := regexp.MustCompile(`drover (operator network set-config --mtu (\d+))`).FindStringSubmatch(out)
	if fix == nil {
		t.Fatal(out)
	}
	mtu, _ := strconv.Atoi(fix[2])
	if mtu < 1340-16 || mtu > 1340+4 { // WireGuard pads to 16 bytes, and links have room for a VLAN tag
		t.Errorf("the suggested MTU is %d, want about 1340", mtu)
	}
	command(t, s.via, 0, strings.Fields(fix[1])...)
	for _, p := range s.pods {
		eventually(t, 20*time.Second, "the running allocation has the MTU", func(context.Context) error {
			return testbed.Within(p.netns, func() error {
				eth, err := net.InterfaceByName("eth0")
				if err == nil && eth.MTU != mtu {
					err = fmt.Errorf("it has %d", eth.MTU)
				}
				return err
			})
		})
	}
	if got, err := send(t.Context(), s.pods["m1"], s.pods["m2"], 1<<20); err != nil || got != 1<<20 {
		t.Errorf("%d bytes arrive, %v", got, err)
	}
	s.connected(t)
}

func (s *encrypted) turnedOff(t *testing.T) {
	command(t, s.via, 0, "operator", "network", "set-config", "--encryption", "off")
	s.health(t, true, "Warning: The pod network: traffic is unencrypted on 1 of 1 links")
	eventually(t, 20*time.Second, "plaintext crosses the wire", func(ctx context.Context) error {
		reachErr := s.reach(ctx)
		_, plaintext, err := s.tap.Packets()
		if plaintext == 0 {
			return errors.Join(errors.New("none has"), reachErr, err)
		}
		return reachErr
	})
	command(t, s.via, 0, "operator", "network", "set-config", "--encryption", "required")
	s.health(t, true, "All is well")
	eventually(t, 30*time.Second, "the allocations reach each other", s.reach)
	s.tap = tapEncrypted(t, s.h)
	eventually(t, 30*time.Second, "they do so again", s.reach)
	s.connected(t)
}
