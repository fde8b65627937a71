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
	// WireGuardLink is the name of the link that encrypts the pod network.
	WireGuardLink    = "drover1"
	wireGuardProgram = "wireguard-go"
	wireGuardSocket  = "/run/wireguard/" + WireGuardLink + ".sock"
)

// CheckEncryption returns an error if the machines cannot encrypt the pod network.
func (tb *Testbed) CheckEncryption() error {
	switch {
	case tb.Loopback:
		return errors.New("encryption requires separate machines")
	case tb.kernelWireGuard():
		return nil
	}

	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("the kernel has no WireGuard, and no TUN links: %w", err)
	}
	return tun.Close()
}

// kernelHasWireGuard reports whether a WireGuard link can be created in the program's network namespace.
func kernelHasWireGuard() bool {
	link := &netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: "testbed-wg"}}
	err := netlink.LinkAdd(link)
	if err == nil {
		_ = netlink.LinkDel(link) // the link is unused, and is removed with the namespace at the latest
	}
	return err == nil || errors.Is(err, syscall.EEXIST) // another testbed is running the same check
}

// startWireGuard starts wireguard-go on the machine if Options.WireGuardGo asks for it, unless it is running. Like the
// kernel's link, it outlives the agent and stops with the machine.
func (n *Node) startWireGuard() error {
	if !n.bed.WireGuardGo || n.bed.kernelWireGuard() || len(Named(n.Processes(), wireGuardProgram)) > 0 {
		return nil
	}
	if _, err := exec.LookPath(wireGuardProgram); err != nil {
		return fmt.Errorf("the kernel has no WireGuard: run WITH_TESTS=1 bash dist/deps.sh: %w", err)
	}
	if _, err := n.Start("wireguard.log", nil, wireGuardProgram, "--foreground", WireGuardLink); err != nil {
		return err
	}
	_, err := waitfor.Poll(context.Background(), joinTimeout, 10*time.Millisecond, func(context.Context) error {
		c, err := net.Dial("unix", n.Path(wireGuardSocket))
		if err != nil {
			return err
		}
		return c.Close()
	})
	if err != nil {
		return fmt.Errorf("start %s on %s: %w", wireGuardProgram, n.Name, err)
	}
	// wireguard-go notices this late, so do it before the agent's first handshakes
	return InNetNS(n.NetNS(), func() error {
		return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: WireGuardLink}})
	})
}
