package testbed

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// distantBridge is a second bridge, whose frames this program copies to and from the first one with a delay. Unlike
// netem, that needs no optional kernel module.
type distantBridge struct {
	bridge       *netlink.Bridge
	firstMachine byte
	taps         []*os.File
}

// AddDistance puts the machines that are created from now on a round trip away from the others and from this program.
// It may be called once. DropPackets and Tap do not see the traffic among them.
func (w *Bridge) AddDistance(roundTrip time.Duration) error {
	name := fmt.Sprintf("w%dfar", w.number)
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name, Flags: net.FlagUp}}
	if err := netlink.LinkAdd(bridge); err != nil {
		return fmt.Errorf("create the distant bridge: %w", err)
	}
	d := &distantBridge{bridge: bridge, firstMachine: w.last + 1}
	w.distant = d

	for i, master := range []netlink.Link{w.bridge, bridge} {
		tap := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprint(name, i)}, Mode: netlink.TUNTAP_MODE_TAP,
			Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true}
		if err := netlink.LinkAdd(tap); err != nil {
			return fmt.Errorf("create a TAP link: %w", err)
		}
		d.taps = append(d.taps, tap.Fds[0])

		if err := errors.Join(netlink.LinkSetMaster(tap, master), netlink.LinkSetUp(tap)); err != nil {
			return fmt.Errorf("attach link %s: %w", tap.Name, err)
		}
	}

	go copyFrames(d.taps[0], d.taps[1], roundTrip/2) // ends when its link is closed
	go copyFrames(d.taps[1], d.taps[0], roundTrip/2) // ends when its link is closed
	return nil
}

func (d *distantBridge) close() error {
	for _, tap := range d.taps {
		closeAll(tap)
	}
	return netlink.LinkDel(d.bridge)
}

// copyFrames writes each frame after a delay, in order.
func copyFrames(to, from *os.File, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	queue := make(chan frame, 4096)
	defer close(queue)

	go func() { // ends when the queue is closed
		for f := range queue {
			<-time.After(time.Until(f.due))
			_, _ = to.Write(f.data) // a network may lose frames
		}
	}()

	for buf := make([]byte, 1<<16); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		queue <- frame{slices.Clone(buf[:n]), time.Now().Add(delay)}
	}
}
