package edge

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// maxUDP is how much an answer over UDP may hold, whatever the asker takes: it fits into every packet on the way.
	maxUDP = 1232
	// lastWords is how long a connection that was accepted just now has to ask before a server that stops hangs up.
	lastWords = 300 * time.Millisecond
)

// known is what a server answers from. Nothing in it changes.
type known struct {
	zone *Zone // nil before there is a table
	pods map[netip.Addr]string
	jobs map[netip.Addr]string
	near netip.Prefix // where pods ask from; the zero Prefix when that is not known
}

// server answers questions for names.
type server struct {
	own   netip.Addr // what the node itself asks comes from there, too
	known atomic.Pointer[known]
	up    *upstream

	panics   *panics.Recorder
	rejected atomic.Uint64 // connections over a limit
}

var _ dns.Handler = (*server)(nil)

// serve answers at two sockets until ctx ends; whoever has asked by then gets an answer. The sockets may be another
// server's, too, which takes over who asks later.
func (s *server) serve(ctx context.Context, udp net.PacketConn, tcp net.Listener) error {
	packets := &dns.Server{PacketConn: udp, Handler: s, UDPSize: maxUDP}
	streams := &dns.Server{Listener: s.limited(tcp), Handler: s}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var errs [2]error
	var started, ended sync.WaitGroup
	for i, srv := range []*dns.Server{packets, streams} {
		started.Add(1)
		begun := sync.OnceFunc(started.Done)
		srv.NotifyStartedFunc = begun
		ended.Go(func() {
			errs[i] = srv.ActivateAndServe()
			begun()
			cancel() // one alone would be half a server
		})
	}
	started.Wait()
	<-ctx.Done()
	_ = tcp.Close()
	_ = packets.Shutdown() // when it has ended already, errs says why
	_ = pause.For(context.WithoutCancel(ctx), lastWords)
	_ = streams.Shutdown()
	ended.Wait()
	if errors.Is(errs[1], net.ErrClosed) {
		errs[1] = nil
	}
	return errors.Join(errs[:]...)
}

// ServeDNS answers one question.
func (s *server) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	_, tcp := w.RemoteAddr().(*net.TCPAddr)
	err := s.panics.Do("dns", func() error {
		m := s.answer(r, addrOf(w.RemoteAddr()), tcp)
		if tcp {
			m.Truncate(dns.MaxMsgSize)
		} else {
			m.Truncate(size(r))
		}
		_ = w.WriteMsg(m) // the asker has gone
		return nil
	})
	if err != nil {
		defer s.panics.Recover("dns")
		_ = w.WriteMsg(new(dns.Msg).SetRcode(r, dns.RcodeServerFailure))
	}
}

// size is how long an answer over UDP may be.
func size(r *dns.Msg) int {
	if opt := r.IsEdns0(); opt != nil {
		return max(dns.MinMsgSize, min(int(opt.UDPSize()), maxUDP))
	}
	return dns.MinMsgSize
}

func (s *server) answer(r *dns.Msg, from netip.Addr, tcp bool) *dns.Msg {
	if len(r.Question) != 1 { // the library checks only the count in the header
		return refuse(r, dns.RcodeFormatError, "a query must have exactly one question")
	}
	q, k := r.Question[0], s.known.Load()
	switch {
	case r.Opcode != dns.OpcodeQuery:
		return refuse(r, dns.RcodeNotImplemented, "only queries are answered")
	case k.near.IsValid() && from != s.own && !from.IsLoopback() && !k.near.Contains(from):
		// Neighbours on a link could ask, too, as they reach every address of a machine.
		return refuse(r, dns.RcodeRefused, "only programs on this node are answered")
	case q.Qclass != dns.ClassINET, q.Qtype == dns.TypeAXFR, q.Qtype == dns.TypeIXFR:
		return refuse(r, dns.RcodeRefused, "only single records of class IN are answered")
	case k.zone == nil && dns.IsSubDomain(Domain+".", strings.ToLower(q.Name)):
		return refuse(r, dns.RcodeServerFailure, "this node has not yet heard which services there are")
	}
	if k.zone != nil {
		if a, found := k.zone.answerAlias(q, from, k.pods[from], k.jobs[from]); found {
			return ownAddressFirst(reply(r, a), from)
		}
		if a, ours := k.zone.Answer(q, k.pods[from]); ours {
			return reply(r, a)
		}
	}
	m, err := s.up.ask(r, client{from, k.pods[from]}, tcp)
	if err != nil {
		return refuse(r, dns.RcodeServerFailure, err.Error())
	}
	return m
}

// reply makes a message of an answer.
func reply(r *dns.Msg, a Answer) *dns.Msg {
	m := new(dns.Msg).SetRcode(r, a.Rcode)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.Records, a.Extra
	// Many programs take the first.
	rand.Shuffle(len(m.Answer), func(i, j int) { m.Answer[i], m.Answer[j] = m.Answer[j], m.Answer[i] })
	if len(a.Records) == 0 {
		m.Ns = []dns.RR{denial()}
	}
	if r.IsEdns0() != nil {
		m.SetEdns0(maxUDP, false)
	}
	return m
}

// refuse says no, and to those who can read it (dig can) why.
func refuse(r *dns.Msg, code int, why string) *dns.Msg {
	m := new(dns.Msg).SetRcode(r, code)
	m.RecursionAvailable = true
	if r.IsEdns0() != nil {
		m.SetEdns0(maxUDP, false)
		opt := m.IsEdns0()
		opt.Option = append(opt.Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeOther, ExtraText: why})
	}
	return m
}
