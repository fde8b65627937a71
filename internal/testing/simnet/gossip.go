package simnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// inboxSize is the number of unread packets that are buffered for a member. Further packets are dropped, as with a full
// socket buffer.
const inboxSize = 512

// transport implements memberlist.Transport for one port.
type transport struct {
	host    *Host
	addr    netip.AddrPort
	packets chan *memberlist.Packet
	held    []*memberlist.Packet // received while the host is frozen; guarded by host.net.mu
	streams chan net.Conn
	backlog chan *conn
	ctx     context.Context // canceled by Shutdown
	cancel  context.CancelFunc
	once    sync.Once
	wg      sync.WaitGroup
}

var _ memberlist.Transport = (*transport)(nil)

// GossipTransport returns a memberlist transport bound to addr (host:port). Port 0 selects a free port.
func (h *Host) GossipTransport(addr string) (memberlist.Transport, error) {
	ap, err := h.parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Err: err}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	port, err := h.bind(ap)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Addr: net.UDPAddrFromAddrPort(ap), Err: err}
	}
	t := &transport{
		host: h, addr: netip.AddrPortFrom(h.ip, port), packets: make(chan *memberlist.Packet, inboxSize),
		streams: make(chan net.Conn), backlog: make(chan *conn, backlog),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	h.gossip[port] = t
	t.wg.Go(t.accept)
	return t, nil
}

// accept passes incoming streams to memberlist while the host is not frozen.
func (t *transport) accept() {
	for {
		changed, thawed := t.host.running()
		queue := t.backlog
		if !thawed {
			queue = nil
		} else {
			t.release()
		}
		select {
		case <-t.ctx.Done():
			return
		case <-changed:
		case c := <-queue:
			select {
			case t.streams <- c:
			case <-t.ctx.Done():
				c.local.kill(true)
				return
			}
		}
	}
}

// FinalAdvertiseAddr returns the address that the member advertises.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr := t.addr.Addr()
	if ip != "" {
		var err error
		if addr, err = netip.ParseAddr(ip); err != nil {
			return nil, 0, fmt.Errorf("advertise address: %w", err)
		}
	}
	if port == 0 {
		port = int(t.addr.Port())
	}
	return net.IP(addr.AsSlice()), port, nil
}

// WriteTo sends a packet, which may be silently dropped.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	now := time.Now()
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return now, fmt.Errorf("send packet: %w", err)
	}
	n := t.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || t.host.state != up || t.host.frozen || n.loss > 0 && n.rng.Float64() < n.loss {
		return now, nil
	}
	p := &memberlist.Packet{Buf: append([]byte(nil), b...), From: net.UDPAddrFromAddrPort(t.addr)}
	n.packets[p] = time.AfterFunc(n.delay(), func() { n.deliver(t.host, to, p) })
	return now, nil
}

// deliver delivers a packet if its destination is up and reachable.
func (n *Net) deliver(from *Host, addr netip.AddrPort, p *memberlist.Packet) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.packets, p)
	to := n.destination(from, addr)
	if to == nil || to.state != up || !n.reachable(from, to, GossipPackets) {
		return
	}
	t := to.gossip[addr.Port()]
	if t == nil || n.blocked[portPath{from, to, int(addr.Port())}] {
		return
	}
	p.Timestamp = time.Now()
	if to.frozen {
		if len(t.held) < inboxSize {
			t.held = append(t.held, p)
		}
		return
	}
	t.enqueue(p)
}

// enqueue queues a packet, or drops it if the inbox is full. Callers hold net.mu.
func (t *transport) enqueue(p *memberlist.Packet) {
	select {
	case t.packets <- p:
	default:
	}
}

// release delivers the packets that arrived while the host was frozen.
func (t *transport) release() {
	t.host.net.mu.Lock()
	defer t.host.net.mu.Unlock()
	for _, p := range t.held {
		t.enqueue(p)
	}
	t.held = nil
}

// PacketCh returns the channel of incoming packets.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the channel of incoming streams.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout opens a stream to another member.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ap, err := t.host.parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout) // Shutdown cancels dials
	defer cancel()
	c, err := t.host.dial(ctx, ap, GossipStreams)
	if err != nil {
		return nil, opError("dial", nil, tcpAddr(ap), err)
	}
	return c, nil
}

// Shutdown stops listening. Accepted streams remain open.
func (t *transport) Shutdown() error {
	t.once.Do(func() {
		t.cancel()
		n := t.host.net
		n.mu.Lock()
		if t.host.gossip[t.addr.Port()] == t {
			delete(t.host.gossip, t.addr.Port())
		}
		n.mu.Unlock()
		t.wg.Wait()
		drain(t.backlog)
	})
	return nil
}
