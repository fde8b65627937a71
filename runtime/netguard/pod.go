package netguard

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// probeTimeout limits the connection attempt of Probe.
const probeTimeout = 5 * time.Second

// Join moves the calling thread, which must be locked, into a network namespace.
func Join(netNS string) error {
	ns, err := os.Open(netNS)
	if err != nil {
		return err
	}
	return errors.Join(unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET), ns.Close())
}

// Probe returns an error unless the allocation itself can connect to an address.
func (g *Guard) Probe(to netip.AddrPort) (err error) {
	if g.NetNS == "" {
		return ErrInternal
	}

	proc.RunLocked(func() {
		if err = Join(g.NetNS); err != nil {
			return
		}
		var conn net.Conn
		if conn, err = net.DialTimeout("tcp", to.String(), probeTimeout); err == nil {
			err = conn.Close()
		}
	})
	return err
}
