package network

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

const (
	echoHeaders = ipv4.HeaderLen + 8
	// echoTimeout is how long the reply to a small request may take.
	echoTimeout = 2 * time.Second
	// A large reply may arrive after the small one by up to minReorder plus the round-trip time.
	minReorder = 50 * time.Millisecond
	// pingInterval is the time between the requests of Ping.
	pingInterval = 250 * time.Millisecond
)

// Ping sends echo requests to a node's address in the pod network until one gets a reply or ctx is done. It returns an
// error if this node has no route there.
func (n *Network) Ping(ctx context.Context, node int) (replied bool, err error) {
	addr := state.PodAddr(n.cfg.Range, node, 0)
	if lacks, _ := n.lacksRoute(node); lacks {
		return false, fmt.Errorf("ping %s: %w", addr, unix.EHOSTUNREACH)
	}

	p, err := openPinger(ctx, addr)
	if err != nil {
		return false, fmt.Errorf("ping %s: %w", addr, err)
	}
	defer p.close()

	p.buf = make([]byte, echoHeaders)
	for next := time.Now(); ctx.Err() == nil; {
		if !time.Now().Before(next) {
			next = time.Now().Add(pingInterval)
			_, _ = p.send(echoHeaders), p.conn.SetReadDeadline(next) // a packet that is not sent is lost
		}
		if reply, _ := p.receive(); reply != nil {
			return true, nil
		}
	}
	return false, nil
}

// pinger sends ICMP echo requests with the don't-fragment bit to one address.
type pinger struct {
	conn    *net.IPConn
	stop    func() bool
	id, seq int
	replied map[int]bool // by packet size, including late replies
	buf     []byte
}

// openPinger returns a pinger that stops receiving replies when ctx is canceled.
func openPinger(ctx context.Context, to netip.Addr) (*pinger, error) {
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO)
		})
		return errors.Join(controlErr, err)
	}}
	conn, err := d.DialIP(ctx, "ip4:1", netip.Addr{}, to)
	if err != nil {
		return nil, err
	}
	return &pinger{conn: conn, stop: context.AfterFunc(ctx, func() { _ = conn.Close() }), id: rand.IntN(1 << 16),
		replied: map[int]bool{}}, nil
}

func (p *pinger) close() {
	p.stop()
	_ = p.conn.Close() // nothing is buffered
}

// pair implements echoPair. A packet that is rejected as too large counts as delivered: senders learn that limit
// through path MTU discovery, so it does not make connections hang.
func (p *pinger) pair(size int) (large, small bool) {
	if len(p.buf) < size {
		p.buf = make([]byte, size)
	}
	start := time.Now()
	err := errors.Join(p.send(size), p.send(echoHeaders), p.conn.SetReadDeadline(start.Add(echoTimeout)))
	for err == nil && !p.replied[size] {
		var reply *icmp.Echo
		if reply, err = p.receive(); reply == nil {
			continue
		}
		p.replied[echoHeaders+len(reply.Data)] = true
		if reply.Seq == p.seq {
			small = true
			err = p.conn.SetReadDeadline(time.Now().Add(minReorder + time.Since(start)))
		}
	}
	return p.replied[size] || errors.Is(err, unix.EMSGSIZE), small && errors.Is(err, os.ErrDeadlineExceeded)
}

func (p *pinger) send(size int) error {
	p.seq++
	body := &icmp.Echo{ID: p.id, Seq: p.seq, Data: make([]byte, size-echoHeaders)}
	packet, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: body}).Marshal(nil)
	if err == nil {
		_, err = p.conn.Write(packet)
	}
	return err
}

// receive reads one packet. It returns nil if the packet is not a reply to this pinger.
func (p *pinger) receive() (*icmp.Echo, error) {
	n, _, err := p.conn.ReadFrom(p.buf)
	if err != nil {
		return nil, err
	}
	if m, err := icmp.ParseMessage(unix.IPPROTO_ICMP, p.buf[:n]); err == nil && m.Type == ipv4.ICMPTypeEchoReply {
		if reply, ok := m.Body.(*icmp.Echo); ok && reply.ID == p.id {
			return reply, nil
		}
	}
	return nil, nil
}
