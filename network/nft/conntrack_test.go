package nft

import (
	"errors"
	"net"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/ownnet"
)

func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }

// track adds the conntrack entry of a connection from a client's port to a service, translated to an endpoint.
func track(port uint16, endpoint net.IP) error {
	client, service := net.IP{10, 64, 6, 1}, net.IP{10, 127, 0, 1}
	return netlink.ConntrackCreate(netlink.ConntrackTable, unix.AF_INET, &netlink.ConntrackFlow{
		FamilyType: unix.AF_INET, TimeOut: 100,
		Forward: netlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: client, SrcPort: port, DstIP: service, DstPort: 80},
		Reverse: netlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: endpoint, SrcPort: 80, DstIP: client,
			DstPort: port},
	})
}

// A client may reuse a port between the listing and the deletion of a removed pod's entries.
func TestDeletionSparesNewConnectionOnSamePort(t *testing.T) {
	c, err := Open()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	removed, running := net.IP{10, 64, 6, 2}, net.IP{10, 64, 6, 3}
	if err := errors.Join(track(40000, removed), track(40001, removed)); err != nil {
		t.Fatal(err)
	}
	listed := 0
	reusePort := func(Flow) bool {
		listed++
		if listed < 2 {
			return true
		}
		var old netlink.ConntrackFilter
		err := errors.Join(old.AddProtocol(unix.IPPROTO_TCP), old.AddPort(netlink.ConntrackOrigSrcPort,
			40000))
		_, deleteErr := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, &old)
		if err := errors.Join(err, deleteErr, track(40000, running)); err != nil {
			t.Fatal(err)
		}
		return true
	}
	if err := c.deleteFlows(attrTupleReply, bySource, nest(tupleIP, attr(ipSource, removed)), reusePort); err != nil {
		t.Fatal(err)
	}
	left, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	if err != nil || len(left) != 1 || !left[0].Reverse.SrcIP.Equal(running) {
		t.Errorf("entries %v, %v; want only the connection to %v", left, err, running)
	}
}
