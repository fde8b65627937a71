package network

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/proc"
)

func TestDialFromOtherNamespace(t *testing.T) {
	var ns netns.NsHandle
	var l net.Listener
	var err error
	proc.RunLocked(func() {
		if ns, err = netns.New(); err == nil {
			err = netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}})
		}
		if err == nil {
			l, err = net.Listen("tcp4", "127.0.0.1:0")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()

	path := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), int(ns))
	conn, err := DialFrom(t.Context(), path, l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(conn.Close(), l.Close()); err != nil {
		t.Fatal(err)
	}

	if _, err := DialFrom(t.Context(), path, "127.0.0.1:1"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a port without a listener: %v", err)
	}
}
