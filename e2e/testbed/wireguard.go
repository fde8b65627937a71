package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// WireGuardLink is the link that agents encrypt with.
	WireGuardLink    = "drover1"
	wireGuardProgram = "wireguard-go"
	wireGuardSocket  = "/run/wireguard/" + WireGuardLink + ".sock"
)

// CheckEncryption returns why the herd's machines cannot encrypt the pod network, or nil if they can.
func (h *Testbed) CheckEncryption() error {
	switch {
	case h.Open || h.Loopback:
		return errors.New("only secure clusters on machines of their own encrypt")
	case h.kernelWireGuard():
		return nil
	case h.NoWireGuardGo || h.HostContainerd != "": // machines that share /run would share its socket
		return errors.New("the kernel has no WireGuard")
	}
	if _, err := exec.LookPath(wireGuardProgram); err != nil {
		return fmt.Errorf("the kernel has no WireGuard: run WITH_TESTS=1 bash dist/deps.sh: %w", err)
	}
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("the kernel has no WireGuard, and %s cannot run: %w", wireGuardProgram, err)
	}
	return tun.Close()
}

// kernelHasWireGuard creates a link in the program's own network namespace to find out.
func kernelHasWireGuard() bool {
	link := &netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: "herd-wg"}}
	err := netlink.LinkAdd(link)
	if err == nil {
		_ = netlink.LinkDel(link) // it carries nothing, and goes with the namespace
	}
	return err == nil || errors.Is(err, syscall.EEXIST) // another herd is finding out
}

// StartWireGuard starts wireguard-go on the machine, unless it runs or the kernel has WireGuard. Like the kernel's
// link, it outlives the agent and ends with the machine.
func (n *Node) StartWireGuard() error {
	if n.bed.CheckEncryption() != nil || n.bed.kernelWireGuard() ||
		len(Named(n.Processes(), wireGuardProgram)) > 0 {
		return nil
	}
	if _, err := n.Start("wireguard.log", nil, wireGuardProgram, "--foreground", WireGuardLink); err != nil {
		return err
	}
	_, err := waitfor.True(context.Background(), joinWithin, 10*time.Millisecond, func(context.Context) error {
		c, err := net.Dial("unix", n.Path(wireGuardSocket))
		if err != nil {
			return err
		}
		return c.Close()
	})
	if err != nil {
		return fmt.Errorf("start %s on %s: %w", wireGuardProgram, n.Name, err)
	}
	return Within(n.Network(), func() error { // it notices that with a delay, which the agent's handshakes would miss
		return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: WireGuardLink}})
	})
}
