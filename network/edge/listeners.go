package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/regions/gateway"
)

// listenerSet runs the DNS server and the proxy on the edge's sockets.
type listenerSet struct {
	dnsServer *server
	proxy     *proxy.Proxy
	gateway   *gateway.Gateway
	group     *errgroup.Group
	ctx       context.Context // new connections are accepted until it is canceled
	drainCtx  context.Context // open connections are served until it is canceled
	stopDrain func()          // cancels drainCtx

	mu      sync.Mutex
	sockets socketSet
	stops   map[listenAddr]func()
	active  sync.WaitGroup // ingress listeners that are serving or draining
}

func newListenerSet(ctx context.Context, g *errgroup.Group, dnsServer *server, p *proxy.Proxy) *listenerSet {
	s := &listenerSet{dnsServer: dnsServer, proxy: p, group: g, ctx: ctx, sockets: socketSet{},
		stops: map[listenAddr]func(){}}
	s.drainCtx, s.stopDrain = context.WithCancel(context.WithoutCancel(ctx))
	g.Go(func() error { return p.Log(s.drainCtx) })
	g.Go(func() error {
		<-ctx.Done()
		timeout := stopDrainTimeout
		if errors.Is(context.Cause(ctx), daemon.ErrReplaced) {
			timeout = replacedDrainTimeout
		}
		defer time.AfterFunc(timeout, s.stopDrain).Stop()
		s.active.Wait()
		s.stopDrain()
		return nil
	})
	return s
}

// update adds the sockets in files, and closes the ingress sockets that are not in wanted before it returns.
func (s *listenerSet) update(files []*os.File, wanted []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	added, err := s.sockets.addAll(files)
	for addr, f := range s.sockets {
		if addr.addr.Port() != dnsPort && !slices.Contains(wanted, addr.String()) {
			if stop := s.stops[addr]; stop != nil {
				stop()
			}
			err = errors.Join(err, f.Close())
			delete(s.sockets, addr)
		}
	}
	addedDNS := false
	for _, addr := range added {
		if f := s.sockets[addr]; f == nil || s.ctx.Err() != nil {
			continue
		} else if addr.addr.Port() == dnsPort {
			addedDNS = true
		} else {
			err = errors.Join(err, s.serveIngress(addr, f))
		}
	}
	if addedDNS {
		err = errors.Join(err, s.serveDNS())
	}
	return err
}

// serveIngress starts the proxy or the gateway on a socket.
func (s *listenerSet) serveIngress(addr listenAddr, f *os.File) error {
	var l io.Closer
	var serve func(context.Context) error
	if addr.network == regionNetwork {
		var err error
		if l, serve, err = s.regionServer(addr, f); err != nil {
			return err
		}
	} else if addr.network == "udp" {
		c, err := net.FilePacketConn(f)
		udp, ok := c.(*net.UDPConn)
		if !ok {
			return fmt.Errorf("listen for ingress packets: %w", err)
		}
		l, serve = udp, func(ctx context.Context) error { return s.proxy.ServeUDP(ctx, udp) }
	} else {
		tcp, err := net.FileListener(f)
		if err != nil {
			return fmt.Errorf("listen for ingress requests: %w", err)
		}
		l, serve = tcp, func(ctx context.Context) error { return s.proxy.Serve(ctx, s.drainCtx, tcp, "") }
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.stops[addr] = func() {
		cancel()
		_ = l.Close() // synchronously, because another process needs the port
	}
	s.active.Add(1)
	s.group.Go(func() error {
		defer s.active.Done()
		return serve(ctx)
	})
	return nil
}

// serveDNS starts the DNS server if both of its sockets are present.
func (s *listenerSet) serveDNS() error {
	var udp net.PacketConn
	var tcp net.Listener
	var err error
	for addr, f := range s.sockets {
		switch {
		case addr.addr.Port() != dnsPort || err != nil:
		case addr.network == "udp":
			udp, err = net.FilePacketConn(f)
		default:
			tcp, err = net.FileListener(f)
		}
	}
	if err != nil {
		return fmt.Errorf("listen for DNS queries: %w", err)
	}
	if udp != nil && tcp != nil {
		s.group.Go(func() error { return s.dnsServer.serve(s.ctx, udp, tcp) })
	}
	return nil
}

// addrs returns the addresses of the open sockets.
func (s *listenerSet) addrs() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for addr := range s.sockets {
		names = append(names, addr.String())
	}
	return names
}

// files returns the open sockets.
func (s *listenerSet) files() (files []*os.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.sockets {
		files = append(files, f)
	}
	return files
}
