package consulports

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
	"golang.org/x/net/netutil"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
)

const (
	// maxConns limits the connections of a listener, so that they cannot exhaust the agent's file descriptors.
	maxConns    = 10_000
	readTimeout = 10 * time.Second
	idleTimeout = 2 * time.Minute
	maxHeader   = 64 << 10
	// drainTimeout is how long open requests may take when a port is closed.
	drainTimeout = time.Second
)

// sockets holds the sockets of one port.
type sockets struct {
	tcp []net.Listener
	udp []net.PacketConn
}

func (s *sockets) close() {
	for _, l := range s.tcp {
		_ = l.Close() // its server may have closed it
	}
	for _, c := range s.udp {
		_ = c.Close()
	}
}

// listen opens all sockets of a port, or none. Otherwise a host that runs Consul on one address would have two
// catalogs.
func (p *Ports) listen(ctx context.Context, pt *port) (*sockets, error) {
	s := &sockets{}
	for _, ip := range p.cfg.Addresses {
		addr := net.JoinHostPort(ip, strconv.Itoa(pt.number))
		l, err := p.cfg.Listen(ctx, addr)
		if err != nil {
			s.close()
			return nil, err
		}
		s.tcp = append(s.tcp, p.limitConns(l, maxConns))
		if !pt.dns || p.cfg.ListenPacket == nil {
			continue
		}
		c, err := p.cfg.ListenPacket(ctx, "udp", addr)
		if err != nil {
			s.close()
			return nil, err
		}
		s.udp = append(s.udp, c)
	}
	return s, nil
}

// limitConns limits the connections in total and for each client, and those of a namespace to a quarter.
func (p *Ports) limitConns(l net.Listener, total int) net.Listener {
	l = &limit.Listener{Listener: netutil.LimitListener(l, total), Rejected: p.cfg.Rejected,
		Limit: func(c net.Conn) (string, int) {
			return limit.Client(c.RemoteAddr().String()), p.cfg.MaxConnsPerClient
		}}

	return &limit.Listener{Listener: l, Rejected: p.cfg.Rejected, Limit: func(c net.Conn) (string, int) {
		remote, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // an invalid address has no namespace
		if namespace := p.cfg.NamespaceAt(remote.Addr().Unmap()); namespace != "" {
			return "the tasks of namespace " + namespace, total / 4
		}
		return "", 0
	}}
}

// run calls the Serve method of a server, and logs an unexpected error.
func (p *Ports) run(serve func() error) {
	if err := serve(); err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, http.ErrServerClosed) {
		p.cfg.Logger.Error("a listener of the Consul catalog has failed", "error", err)
	}
}

// serveHTTP serves sockets in the background, and returns the function that stops it.
func (p *Ports) serveHTTP(s *sockets) (stop func()) {
	hs := &http.Server{Handler: p.cfg.Panics.Handler(panics.API, p.cfg.Handler), ReadTimeout: readTimeout,
		IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: p.cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})}
	var wg sync.WaitGroup
	for _, l := range s.tcp {
		wg.Go(func() { p.run(func() error { return hs.Serve(l) }) })
	}
	return func() {
		drain, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if hs.Shutdown(drain) != nil {
			_ = hs.Close() // its listeners are closed already
		}
		wg.Wait()
	}
}

// serveDNS is like serveHTTP for the DNS port.
func (p *Ports) serveDNS(s *sockets) (stop func()) {
	var servers []*dns.Server
	for _, l := range s.tcp {
		servers = append(servers, &dns.Server{Listener: l})
	}
	for _, c := range s.udp {
		servers = append(servers, &dns.Server{PacketConn: c, UDPSize: dns.DefaultMsgSize})
	}
	var started, stopped sync.WaitGroup
	for _, srv := range servers {
		started.Add(1)
		srv.Handler, srv.NotifyStartedFunc = p.cfg.Handler, sync.OnceFunc(started.Done)
		stopped.Go(func() {
			defer srv.NotifyStartedFunc()
			p.run(srv.ActivateAndServe)
		})
	}
	started.Wait() // Shutdown has no effect before
	return func() {
		for _, srv := range servers {
			_ = srv.Shutdown() // fails only if the server has failed
		}
		s.close()
		stopped.Wait()
	}
}
