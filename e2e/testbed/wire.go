package testbed

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

const (
	prefixBits = 24
	maxWires   = 200 // open at the same time in one program
)

// Bridge is the network bridge that connects the machines. It is in the program's network namespace, alongside the
// bridges of the program's other testbeds.
type Bridge struct {
	number   byte
	bridge   netlink.Link
	machines []*Machine
	sites    []*Site
	last     byte
	distant  *distantBridge // nil until AddDistance
}

// HostIP returns the program's own address on the bridge.
func (w *Bridge) HostIP() net.IP { return net.IPv4(10, 30, w.number, 254) }

// NewBridge creates a bridge. To leave the host's network untouched, it fails unless Main has moved the program into a
// separate namespace.
func NewBridge() (*Bridge, error) {
	if !Inside() {
		return nil, fmt.Errorf("%w: the program is not inside its own network namespace", ErrNoNamespaces)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return nil, err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return nil, fmt.Errorf("set up loopback: %w", err)
	}
	w := &Bridge{}
	br, err := w.addBridge()
	if err != nil {
		return nil, fmt.Errorf("create bridge: %w", err)
	}
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: w.HostIP(), Mask: net.CIDRMask(prefixBits, 32)}}
	if err := netlink.AddrAdd(br, addr); err != nil {
		return nil, fmt.Errorf("assign the bridge's address: %w", err)
	}
	if err := netlink.LinkSetUp(br); err != nil {
		return nil, fmt.Errorf("set up bridge: %w", err)
	}
	w.bridge = br
	return w, nil
}

// addBridge creates a bridge with the lowest unused number.
func (w *Bridge) addBridge() (*netlink.Bridge, error) {
	for {
		br := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprintf("testbed%d", w.number)}}
		err := netlink.LinkAdd(br)
		if !errors.Is(err, fs.ErrExist) || w.number == maxWires {
			return br, err
		}
		w.number++
	}
}

// Close powers off every machine and removes the bridge. It is idempotent.
func (w *Bridge) Close() error {
	var first error
	for _, m := range w.machines {
		if err := m.PowerOff(); err != nil && first == nil {
			first = err
		}
	}
	for _, s := range w.sites {
		first = cmp.Or(first, netlink.LinkDel(s.lan))
	}
	w.sites = nil
	if w.distant != nil {
		first = cmp.Or(first, w.distant.close())
		w.distant = nil
	}
	if w.bridge == nil {
		return first
	}
	if err := netlink.LinkDel(w.bridge); err != nil && first == nil {
		first = err
	}
	w.bridge = nil
	return first
}

// CPUTime returns the total CPU time that the machines used until each was last powered off.
func (w *Bridge) CPUTime() (sum time.Duration) {
	for _, m := range w.machines {
		m.mu.Lock()
		sum += m.cpuTime
		m.mu.Unlock()
	}
	return sum
}

func (w *Bridge) nextIP() net.IP {
	w.last++
	return net.IPv4(10, 30, w.number, w.last)
}

func linkName(m *Machine) string { return fmt.Sprintf("w%dm%d", m.wire.number, m.number) }

// attach creates a machine's veth pair, with one end on the bridge and the other as eth0 inside the machine.
func (w *Bridge) attach(m *Machine, pid int) error {
	bridge, gateway := w.bridge, w.HostIP()
	if w.distant != nil && m.number >= w.distant.firstMachine {
		bridge = w.distant.bridge
	}
	if m.Site != nil {
		bridge, gateway = m.Site.lan, m.Site.address(1)
	}
	if err := plug(linkName(m), bridge, "eth0", pid); err != nil {
		return err
	}

	if !slices.Contains(w.machines, m) {
		w.machines = append(w.machines, m)
	}
	return configure(pid, m.IP, gateway)
}

// plug creates a veth pair between a bridge and the network namespace of a process.
func plug(name string, bridge netlink.Link, peerName string, pid int) error {
	unplug(name) // if the link of the previous boot remains, LinkAdd reports it

	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: name, MasterIndex: bridge.Attrs().Index, Flags: net.FlagUp},
		PeerName:  peerName, PeerNamespace: netlink.NsPid(pid),
	}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("create link: %w", err)
	}
	return nil
}

// unplug deletes a veth pair, unless the kernel is doing so along with its network namespace.
func unplug(name string) {
	if link, err := netlink.LinkByName(name); err == nil {
		_ = netlink.LinkDel(link)
	}
}

func (w *Bridge) setLink(m *Machine, up bool) error {
	l, err := netlink.LinkByName(linkName(m))
	if err != nil {
		return fmt.Errorf("find link of machine %s: %w", m.Name, err)
	}
	if up {
		return netlink.LinkSetUp(l)
	}
	return netlink.LinkSetDown(l)
}
