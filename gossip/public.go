package gossip

import (
	"context"
	"errors"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
)

const (
	// publicLabel marks the traffic of the public pool. It is not a valid name of a site.
	publicLabel = "*"

	// memberlist's WAN preset needs 40 s to detect a failure. These need about 12 s, and allow any round trip on Earth.
	publicProbeTimeout, publicProbeInterval = time.Second, 2 * time.Second

	// memberlist reads a whole message of up to 20 MB before it authenticates the sender.
	maxStreams, maxStreamBytes, maxStreamAge = 1024, 32 << 20, 10 * time.Second
)

// OpenPublic starts a node with a public address in two pools on one port: that of its site, and that of all public
// nodes. Both must be closed. Their encryption cannot be enabled or disabled later.
func OpenPublic(cfg Config) (site, public *Gossip, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, nil, err
	}
	port, err := openSharedPort(cfg)
	if err != nil {
		return nil, nil, err
	}

	cfg.Listen, cfg.sharesPort = port.site.listenOnce(), true
	if site, err = Open(cfg); err != nil {
		return nil, nil, errors.Join(err, port.close())
	}

	port.public.site = site
	cfg.public, cfg.Listen, cfg.AdvertiseAddr = true, port.public.listenOnce(), cfg.Tags.PublicAddress
	if public, err = Open(cfg); err != nil {
		return nil, nil, errors.Join(err, site.Close(), port.close())
	}
	return site, public, nil
}

// configurePool sets the label and the timings of a pool.
func (c Config) configurePool(mc *memberlist.Config) {
	mc.Label, mc.SkipInboundLabelCheck = c.Tags.Site, c.sharesPort
	if c.public {
		mc.Label, mc.ProbeTimeout, mc.ProbeInterval = publicLabel, publicProbeTimeout, publicProbeInterval
	}
}

// sharedPort passes the traffic of one port to two pools by its label.
type sharedPort struct {
	transport    memberlist.Transport
	siteLabel    string
	site, public *poolTransport
	streams      limit.Unverified
	users        atomic.Int32
	close        func() error
}

func openSharedPort(cfg Config) (p *sharedPort, err error) {
	p = &sharedPort{
		siteLabel: cfg.Tags.Site,
		streams:   limit.Unverified{MaxConns: maxStreams, MaxBytes: maxStreamBytes, MaxAge: maxStreamAge},
	}

	ctx, cancel := context.WithCancel(context.Background())
	if cfg.Listen != nil {
		p.transport, err = cfg.Listen()
	}
	if p.transport == nil && err == nil {
		p.transport, err = openNet(ctx, cfg, log.New(&memberlistLog{log: cfg.Logger}, "", 0))
	}
	if err != nil {
		cancel()
		return nil, err
	}

	p.site, p.public = p.newPool(), p.newPool()
	var dispatching sync.WaitGroup
	dispatching.Go(func() { p.dispatch(ctx) })
	p.close = sync.OnceValue(func() error {
		defer dispatching.Wait()
		defer cancel()
		return p.transport.Shutdown() // blocks unless its channels are read
	})
	return p, nil
}

func (p *sharedPort) newPool() *poolTransport {
	const queuedPackets = 256

	p.users.Add(1)
	t := &poolTransport{
		Transport: p.transport, port: p,
		packets: make(chan *memberlist.Packet, queuedPackets), streams: make(chan net.Conn),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (p *sharedPort) pool(label string) *poolTransport {
	switch label {
	case publicLabel:
		return p.public
	case p.siteLabel:
		return p.site
	}
	return nil
}

func (p *sharedPort) dispatch(ctx context.Context) {
	var streams sync.WaitGroup
	defer panics.Wait(&streams)

	for {
		select {
		case <-ctx.Done():
			return
		case packet := <-p.transport.PacketCh():
			p.dispatchPacket(packet)
		case raw := <-p.transport.StreamCh():
			conn := p.streams.Add(raw)
			streams.Go(func() { p.dispatchStream(ctx, conn) })
		}
	}
}

func (p *sharedPort) dispatchPacket(packet *memberlist.Packet) {
	payload, label, err := memberlist.RemoveLabelHeaderFromPacket(packet.Buf)
	pool := p.pool(label)
	if err != nil || pool == nil || len(payload) == 0 {
		return
	}

	packet.Buf = payload
	select {
	case pool.packets <- packet:
	default: // as when a socket's buffer is full
	}
}

func (p *sharedPort) dispatchStream(ctx context.Context, raw net.Conn) {
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()

	conn, label, err := memberlist.RemoveLabelHeaderFromStream(raw)
	if pool := p.pool(label); err == nil && pool != nil {
		select {
		case pool.streams <- conn:
			return
		case <-pool.ctx.Done():
		}
	}
	_ = raw.Close() // nothing was written
}

// poolTransport is one pool's part of a sharedPort.
type poolTransport struct {
	memberlist.Transport
	port    *sharedPort
	site    *Gossip // set for the public pool
	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context // canceled by Shutdown
	cancel  context.CancelFunc
}

var _ memberlist.NodeAwareTransport = (*poolTransport)(nil)

// listenOnce returns a Config.Listen for t, which cannot be opened again after it was shut down.
func (t *poolTransport) listenOnce() func() (memberlist.Transport, error) {
	opened := false
	return func() (memberlist.Transport, error) {
		if opened {
			return nil, errors.New("cannot reopen a port that two gossip pools share; restart the agent")
		}
		opened = true
		return t, nil
	}
}

// PacketCh returns the pool's packets, without their labels.
func (t *poolTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the pool's streams, without their labels.
func (t *poolTransport) StreamCh() <-chan net.Conn { return t.streams }

// WriteToAddress sends a packet to a member.
func (t *poolTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, t.resolve(a))
}

// DialAddressTimeout connects to a member.
func (t *poolTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(t.resolve(a), timeout)
}

// resolve prefers a member's address within this site, because many routers do not support hairpinning.
func (t *poolTransport) resolve(a memberlist.Address) string {
	if t.site != nil {
		if m, ok := t.site.Member(a.Name); ok && m.Status == Alive {
			return m.Addr
		}
	}
	return a.Addr
}

// Shutdown closes the port once both pools have called it.
func (t *poolTransport) Shutdown() error {
	t.cancel()
	if t.port.users.Add(-1) > 0 {
		return nil
	}
	return t.port.close()
}
