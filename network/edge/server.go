package edge

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// maxUDP limits the size of a UDP response regardless of the client's buffer, to avoid fragmentation.
	maxUDP = 1232
	// queryStackBytes is a stack size that suffices for a query.
	queryStackBytes = 16 << 10
	// shutdownGrace is how long a newly accepted connection has to send its query before a stopping server closes it.
	shutdownGrace = 300 * time.Millisecond
)

// snapshot is the immutable data that a server responds from.
type snapshot struct {
	zone     *Zone // nil until there is a table
	pods     map[netip.Addr]string
	jobs     map[netip.Addr]string
	agent    Agent
	podRange netip.Prefix // the range that pods send queries from; the zero Prefix if it is unknown
}

// server is the DNS server.
type server struct {
	self     netip.Addr // also the source address of the node's own queries
	snapshot atomic.Pointer[snapshot]
	upstream *upstream

	hasKubernetes atomic.Bool // the machine's resolvers have resolved a name in cluster.local

	panics   *panics.Recorder
	rejected atomic.Uint64 // connections rejected by a limit
}

var _ dns.Handler = (*server)(nil)

// serve responds to queries on both sockets until ctx is canceled, and finishes the queries in progress. The sockets
// may be shared with another server, which handles later queries.
func (s *server) serve(ctx context.Context, udp net.PacketConn, tcp net.Listener) error {
	udpServer := &dns.Server{PacketConn: udp, Handler: s, UDPSize: maxUDP, MsgAcceptFunc: acceptQuery}
	tcpServer := &dns.Server{Listener: s.limitListener(tcp), Handler: s}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var errs [2]error
	var started, stopped sync.WaitGroup
	for i, srv := range []*dns.Server{udpServer, tcpServer} {
		started.Add(1)
		markStarted := sync.OnceFunc(started.Done)
		srv.NotifyStartedFunc = markStarted
		stopped.Go(func() {
			errs[i] = srv.ActivateAndServe()
			markStarted()
			cancel() // stop the other protocol too
		})
	}
	started.Wait()
	<-ctx.Done()
	_ = tcp.Close()
	_ = udpServer.Shutdown() // if it has already stopped, errs has the reason
	_ = pause.For(context.WithoutCancel(ctx), shutdownGrace)
	_ = tcpServer.Shutdown()
	stopped.Wait()
	if errors.Is(errs[1], net.ErrClosed) {
		errs[1] = nil
	}
	return errors.Join(errs[:]...)
}

// acceptQuery is the first call in the goroutine of a UDP query. Growing its stack here, once and while it is shallow,
// is much cheaper than doubling it several times during the lookup.
func acceptQuery(h dns.Header) dns.MsgAcceptAction {
	var frame [queryStackBytes / 2]byte // the runtime rounds the stack up to a power of two
	runtime.KeepAlive(&frame)
	return dns.DefaultMsgAcceptFunc(h)
}

// ServeDNS responds to one query.
func (s *server) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	_, tcp := w.RemoteAddr().(*net.TCPAddr)
	err := s.panics.Do("dns", func() error {
		m := s.respond(r, addrOf(w.RemoteAddr()), tcp)
		if tcp {
			m.Truncate(dns.MaxMsgSize)
		} else {
			m.Truncate(udpSize(r))
		}
		_ = w.WriteMsg(m) // fails only if the client is gone
		return nil
	})
	if err != nil {
		defer s.panics.Recover("dns")
		_ = w.WriteMsg(new(dns.Msg).SetRcode(r, dns.RcodeServerFailure))
	}
}

// udpSize returns the size limit for a UDP response to r.
func udpSize(r *dns.Msg) int {
	if opt := r.IsEdns0(); opt != nil {
		return max(dns.MinMsgSize, min(int(opt.UDPSize()), maxUDP))
	}
	return dns.MinMsgSize
}

func (s *server) respond(r *dns.Msg, from netip.Addr, tcp bool) *dns.Msg {
	if len(r.Question) != 1 { // the library checks only the count in the header
		return errorResponse(r, dns.RcodeFormatError, "a query must have exactly one question")
	}
	q, snap := r.Question[0], s.snapshot.Load()
	switch {
	case r.Opcode != dns.OpcodeQuery:
		return errorResponse(r, dns.RcodeNotImplemented, "only standard queries are supported")
	case snap.podRange.IsValid() && from != s.self && !from.IsLoopback() && !snap.podRange.Contains(from):
		// Hosts on the same link can reach every address of this machine, including this one.
		return errorResponse(r, dns.RcodeRefused, "only queries from this node are allowed")
	case q.Qclass != dns.ClassINET, q.Qtype == dns.TypeAXFR, q.Qtype == dns.TypeIXFR:
		return errorResponse(r, dns.RcodeRefused, "zone transfers and classes other than IN are not supported")
	case snap.zone == nil && dns.IsSubDomain(Domain+".", strings.ToLower(q.Name)):
		return errorResponse(r, dns.RcodeServerFailure, "this node has not received the service table yet")
	}
	if snap.zone != nil {
		if a, found := snap.zone.answerAlias(q, from, snap.pods[from], snap.jobs[from]); found {
			return ownAddressFirst(reply(r, a), from)
		}
		if a, authoritative := snap.zone.answerScoped(q, from, snap.pods[from], snap.jobs[from]); authoritative {
			return reply(r, a)
		}
	}
	if a, found := snap.agent.answer(q); found {
		return reply(r, a)
	}
	return s.resolverFor(q.Name, snap)(r, client{from, snap.pods[from]}, tcp)
}

// resolverFor returns the function that answers for a name outside the zone.
func (s *server) resolverFor(name string, snap *snapshot) func(r *dns.Msg, from client, tcp bool) *dns.Msg {
	if snap.zone != nil && isKubernetesName(name) && !s.hasKubernetes.Load() {
		return s.probeKubernetes
	}
	return s.forward
}

// forward answers a query through the machine's resolvers.
func (s *server) forward(r *dns.Msg, from client, tcp bool) *dns.Msg {
	m, err := s.upstream.forward(r, from, tcp)
	if err != nil {
		return errorResponse(r, dns.RcodeServerFailure, err.Error())
	}
	return m
}

// reply returns the response message for an answer.
func reply(r *dns.Msg, a Answer) *dns.Msg {
	m := new(dns.Msg).SetRcode(r, a.Rcode)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.Records, a.Extra
	if r.Question[0].Qtype != dns.TypePTR { // many clients use only the first record
		rand.Shuffle(len(m.Answer), func(i, j int) { m.Answer[i], m.Answer[j] = m.Answer[j], m.Answer[i] })
	}
	if len(a.Records) == 0 {
		m.Ns = []dns.RR{negativeSOA()}
	}
	if r.IsEdns0() != nil {
		m.SetEdns0(maxUDP, false)
	}
	return m
}

// errorResponse returns a response with an error code. If the client supports EDNS, as dig does, the reason is included
// as an extended DNS error.
func errorResponse(r *dns.Msg, code int, reason string) *dns.Msg {
	m := new(dns.Msg).SetRcode(r, code)
	m.RecursionAvailable = true
	if r.IsEdns0() != nil {
		m.SetEdns0(maxUDP, false)
		opt := m.IsEdns0()
		opt.Option = append(opt.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeOther, ExtraText: reason})
	}
	return m
}
