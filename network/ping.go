package network

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	echoHeaders = ipv4.HeaderLen + 8
	// echoTimeout is how long the reply to a small request may take.
	echoTimeout = 2 * time.Second
	// A large reply may follow the small one by minReorder plus the round-trip time.
	minReorder = 50 * time.Millisecond
)

// pinger sends ICMP echo requests that must not be fragmented to one address.
type pinger struct {
	conn     *net.IPConn
	stop     func() bool
	id, seq  int
	answered map[int]bool // by size; late replies count, too
	buf      []byte
}

// openPinger returns a pinger that gets no more replies once ctx ends.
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
		answered: map[int]bool{}}, nil
}

func (p *pinger) close() {
	p.stop()
	_ = p.conn.Close() // nothing is buffered
}

// pair is an echoPair. A packet that is refused as too large counts as answered: senders learn of that limit by path
// MTU discovery, so it makes no connection hang.
func (p *pinger) pair(size int) (large, small bool) {
	if len(p.buf) < size {
		p.buf = make([]byte, size)
	}
	began := time.Now()
	err := errors.Join(p.send(size), p.send(echoHeaders), p.conn.SetReadDeadline(began.Add(echoTimeout)))
	for err == nil && !p.answered[size] {
		var reply *icmp.Echo
		if reply, err = p.receive(); reply == nil {
			continue
		}
		p.answered[echoHeaders+len(reply.Data)] = true
		if reply.Seq == p.seq {
			small = true
			err = p.conn.SetReadDeadline(time.Now().Add(minReorder + time.Since(began)))
		}
	}
	return p.answered[size] || errors.Is(err, unix.EMSGSIZE), small && errors.Is(err, os.ErrDeadlineExceeded)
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

// receive reads one packet. It returns nil if that is no reply to this pinger.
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
