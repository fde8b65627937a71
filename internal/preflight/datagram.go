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

// The kernel owns the UDP ports of the pod network and does not respond to strangers. So one node sends datagrams that
// the kernel will discard, and the other watches for them on a raw socket, which sees what has passed the firewall.

const (
	// datagramMagic begins a probe. It is no valid header of VXLAN, WireGuard or gossip.
	datagramMagic = "\xf7drv"
	datagramEvery = 100 * time.Millisecond
	datagramWait  = 4 * time.Second
	udpHeader     = 8
)

// SendDatagrams sends probes with a nonce to an IPv4 address until ctx ends. It uses the source address from if the
// machine has it.
func SendDatagrams(ctx context.Context, from netip.Addr, to netip.AddrPort, nonce string) error {
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, 0)))
	if err != nil {
		if conn, err = net.ListenUDP("udp4", nil); err != nil {
			return err
		}
	}
	for {
		// An error, from a local firewall for example, shows as a datagram that does not arrive.
		_, _ = conn.WriteToUDPAddrPort([]byte(datagramMagic+nonce), to)
		if pause.For(ctx, datagramEvery) != nil {
			return conn.Close()
		}
	}
}

// AwaitDatagram reports whether a probe with the nonce arrives at a UDP port within a few seconds. It needs root.
func AwaitDatagram(port uint16, nonce string) (bool, error) {
	conn, err := net.ListenPacket("ip4:udp", "0.0.0.0")
	if err != nil {
		return false, fmt.Errorf("watch for probes: %w", err)
	}
	defer func() { _ = conn.Close() }() // only read
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadMemShift{Off: 0}, // the length of the IP header
		bpf.LoadIndirect{Off: 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(port), SkipTrue: 3},
		bpf.LoadIndirect{Off: udpHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(datagramMagic[0]), SkipTrue: 1},
		bpf.RetConstant{Val: 512},
		bpf.RetConstant{Val: 0},
	})
	err = errors.Join(err, ipv4.NewPacketConn(conn).SetBPF(filter), conn.SetReadDeadline(time.Now().Add(datagramWait)))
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
