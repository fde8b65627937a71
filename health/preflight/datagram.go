//go:build linux

package preflight

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"

	"github.com/drover-io/drover/internal/pause"
)

// The kernel owns the UDP ports of the pod network and does not respond to unknown senders. To probe them, one node
// sends datagrams that the kernel will discard, and the other watches for them on a raw socket, which sees every packet
// that passes the firewall.

const (
	// datagramMagic is the prefix of a probe. It is not a valid VXLAN, WireGuard or gossip header.
	datagramMagic    = "\xf7drv"
	datagramInterval = 100 * time.Millisecond
	datagramTimeout  = 4 * time.Second
	udpHeader        = 8
)

// SendDatagrams sends probes with a nonce to an IPv4 address until ctx is done. It uses from as the source address if
// the host has that address.
func SendDatagrams(ctx context.Context, from netip.Addr, to netip.AddrPort, nonce string) error {
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		if conn, err = net.ListenUDP("udp4", nil); err != nil {
			return err
		}
	}
	for {
		// An error, such as one caused by a local firewall, shows up as a datagram that does not arrive.
		_, _ = conn.WriteToUDPAddrPort([]byte(datagramMagic+nonce), to)
		if pause.For(ctx, datagramInterval) != nil {
			return conn.Close()
		}
	}
}

// AwaitDatagram reports whether a probe with the nonce arrives at a UDP port within a few seconds. It requires root.
func AwaitDatagram(port uint16, nonce string) (bool, error) {
	conn, err := net.ListenPacket("ip4:udp", "0.0.0.0")
	if err != nil {
		return false, fmt.Errorf("watch for probes: %w", err)
	}
	defer func() { _ = conn.Close() }() // the socket is only read
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadMemShift{Off: 0}, // the length of the IP header
		bpf.LoadIndirect{Off: 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(port), SkipTrue: 3},
		bpf.LoadIndirect{Off: udpHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(datagramMagic[0]), SkipTrue: 1},
		bpf.RetConstant{Val: 512},
		bpf.RetConstant{Val: 0},
	})
	err = errors.Join(err, ipv4.NewPacketConn(conn).SetBPF(filter),
		conn.SetReadDeadline(time.Now().Add(datagramTimeout)))
	buf := make([]byte, 512)
	for err == nil {
		var n int
		if n, _, err = conn.ReadFrom(buf); n > udpHeader && bytes.Equal(buf[udpHeader:n], []byte(datagramMagic+nonce)) {
			return true, nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false, nil
	}
	return false, fmt.Errorf("watch for probes: %w", err)
}
