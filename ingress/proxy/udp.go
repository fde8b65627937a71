package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state/rule"
)

const (
	// A session ends after sessionIdleTimeout without packets, or after requestTimeout if the client sent only one.
	sessionIdleTimeout, requestTimeout = 2 * time.Minute, 5 * time.Second
	maxDatagram                        = 1 << 16
)

// flow identifies a UDP session.
type flow struct {
	client netip.AddrPort
	local  netip.Addr // as the socket reports it, which may be an IPv4-mapped address
}

// session relays the packets of one flow through its own socket.
type session struct {
	conn    net.Conn
	host    string      // the backend's address
	table   *table      // the last table that was found to allow the session
	repeats atomic.Bool // the client has sent more than one packet
}

// udpServer serves the UDP routes of one port.
type udpServer struct {
	proxy  *Proxy
	socket *net.UDPConn
	port   int
	relays sync.WaitGroup

	mu       sync.Mutex
	sessions sessionTable
}

// ServeUDP forwards the packets that arrive on a socket until ctx is canceled.
func (p *Proxy) ServeUDP(ctx context.Context, socket *net.UDPConn) error {
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	if err := reportDestinations(socket); err != nil && ctx.Err() == nil {
		return fmt.Errorf("listen for UDP packets: %w", err)
	}
	u := &udpServer{proxy: p, socket: socket, port: portOf(socket.LocalAddr()), sessions: newSessionTable()}
	defer u.relays.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	packet, oob := make([]byte, maxDatagram), make([]byte, unix.CmsgSpace(unix.SizeofInet6Pktinfo))
	for {
		n, oobSize, _, client, err := socket.ReadMsgUDPAddrPort(packet, oob)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err == nil {
			u.forward(ctx, flow{client, destination(oob[:oobSize])}, packet[:n])
		}
	}
}

// forward sends a client's packet to its backend. A packet that cannot be sent is dropped.
func (u *udpServer) forward(ctx context.Context, f flow, packet []byte) {
	defer u.proxy.panics.Recover("ingress")
	u.mu.Lock()
	defer u.mu.Unlock()
	t, s := u.proxy.table.Load(), u.sessions.byFlow[f]
	if s != nil {
		s.repeats.Store(true)
	}
	if s == nil || s.table != t {
		if s = u.route(ctx, t, f, s); s == nil {
			return
		}
	}
	_ = s.conn.SetReadDeadline(s.deadline())
	_, _ = s.conn.Write(packet)
}

// route returns the session for a flow under a table, or nil. It keeps the existing one, which may be nil, as long as
// its backend belongs to the flow's route. u.mu must be held.
func (u *udpServer) route(ctx context.Context, t *table, f flow, existing *session) *session {
	stream := t.stream(u.port, f.local.Unmap(), f.client.Addr().WithZone("").Unmap())
	r := stream.find(func(e entryRoutes) *rule.Router[*route] { return e.udp }, stream.admits)
	allowed := r != nil && r.allowsClient(stream.client)
	if existing != nil {
		if allowed && r.hasBackend(existing.host) {
			existing.table = t
			return existing
		}
		u.sessions.end(f)
	}
	if !allowed || !u.makeRoom(f) {
		return nil
	}
	conn, b, err := r.dial(ctx, "udp", stream.request)
	if err != nil {
		if t.onDemand(r) {
			u.relays.Go(func() { u.proxy.wakeForPacket(ctx, stream, r) })
		}
		return nil
	}
	s := &session{conn: conn, host: b.host, table: t}
	u.sessions.add(f, s)
	untrack := r.trackStream()
	u.relays.Go(func() {
		defer untrack()
		u.relay(ctx, f, s)
	})
	return s
}

func (r *route) hasBackend(host string) bool {
	all := r.backends.Load()
	return slices.ContainsFunc(slices.Concat(all.stable.all, all.canaries.all), func(b backend) bool {
		return b.host == host
	})
}

func (s *session) deadline() time.Time {
	if s.repeats.Load() {
		return time.Now().Add(sessionIdleTimeout)
	}
	return time.Now().Add(requestTimeout)
}

// relay sends a backend's packets to the client until the session ends.
func (u *udpServer) relay(ctx context.Context, f flow, s *session) {
	defer u.proxy.panics.Recover("ingress")
	defer context.AfterFunc(ctx, func() { _ = s.conn.Close() })()
	defer func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.sessions.byFlow[f] == s {
			u.sessions.end(f)
		}
	}()
	var source []byte // the client accepts replies only from the address that it sent to
	if f.local.Is4() {
		source = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: f.local.As4()})
	} else if f.local.Is6() {
		source = unix.PktInfo6(&unix.Inet6Pktinfo{Addr: f.local.As16()})
	}
	packet := make([]byte, maxDatagram)
	for {
		n, err := s.conn.Read(packet)
		if err != nil {
			return
		}
		_ = s.conn.SetReadDeadline(s.deadline())
		_, _, _ = u.socket.WriteMsgUDPAddrPort(packet[:n], source, f.client) // a lost packet
	}
}

// reportDestinations makes a socket report the destination address of each packet.
func reportDestinations(socket *net.UDPConn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) {
		if err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1); err != nil {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_PKTINFO, 1) // an IPv4 socket
		}
	})
	return errors.Join(controlErr, os.NewSyscallError("setsockopt", err))
}

// destination returns the destination address in the control messages of a packet, or the zero value.
func destination(oob []byte) netip.Addr {
	messages, _ := unix.ParseSocketControlMessage(oob) // nil after an error
	for _, m := range messages {
		switch {
		case m.Header.Level == unix.IPPROTO_IPV6 && len(m.Data) >= unix.SizeofInet6Pktinfo:
			return netip.AddrFrom16([16]byte(m.Data))
		case m.Header.Level == unix.IPPROTO_IP && len(m.Data) >= unix.SizeofInet4Pktinfo:
			return netip.AddrFrom4([4]byte(m.Data[8:]))
		}
	}
	return netip.Addr{}
}

func portOf(addr net.Addr) int {
	if a, ok := addr.(interface{ AddrPort() netip.AddrPort }); ok {
		return int(a.AddrPort().Port())
	}
	return 0
}
