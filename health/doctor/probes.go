package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/site"
)

const (
	// probePingTimeout limits the pings that compare clocks.
	probePingTimeout = 10 * time.Second
	// gossipPings is how many gossip pings are tried before a probe fails.
	gossipPings = 4
)

// Reasons to skip a probe that needs the other agent's cooperation.
var (
	errNoRPC        = errors.New("the probe needs a working RPC connection")
	errUnresponsive = errors.New("the node's agent is not responding")
)

// probe tests each of a member's ports and compares its clock with the local one.
func (d *Doctor) probe(ctx context.Context, t probeTarget) (probes []api.PortProbe, clock api.Finding) {
	probes = d.self().portsOf(t, d.podPort(d.NodeID, t.id))
	if probes == nil {
		return d.probeCallback(ctx, t)
	}

	d.probeEach(probes, "tcp", func(p api.PortProbe) api.PortProbe {
		// A member controls its advertised addresses and must not be able to direct probes at a third host.
		ownHost := hostOf(p.Addr) == hostOf(t.localRPC()) || hostOf(p.Addr) == hostOf(t.gossip)
		if p.Purpose == api.PurposeAPI && !ownHost {
			return p.With(api.FindingSkipped, "the node advertises its API on a different host address")
		}
		return preflight.ProbeTCP(ctx, d.Dial, p)
	})
	err := errNoRPC
	if probes[0].Status == api.FindingOK {
		clock, err = d.compareClock(ctx, t)
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		probes[0] = probes[0].With(api.FindingFailed, preflight.DetailUnresponsive)
		probes[0].Cause = cause.AgentUnresponsive
		err = errUnresponsive
	}
	if err != nil {
		clock = api.Finding{Check: preflight.NameSkew, Status: api.FindingSkipped, Message: skipReason(err)}
	}
	clock.Node = t.name
	d.probeEach(probes, "udp", func(p api.PortProbe) api.PortProbe { return d.probeUDP(ctx, t, p, err) })
	return probes, clock
}

// probeEach runs all probes of one protocol concurrently.
func (d *Doctor) probeEach(probes []api.PortProbe, protocol string, run func(api.PortProbe) api.PortProbe) {
	var wg sync.WaitGroup
	for i, p := range probes {
		switch {
		case p.Protocol != protocol:
		case p.Addr == "":
			probes[i] = p.With(api.FindingSkipped, "the address is unknown because gossip has not discovered the node")
		default:
			wg.Go(func() {
				defer d.Panics.Recover(panics.API)
				probes[i] = run(p)
			})
		}
	}
	wg.Wait()
}

// compareClock measures a member's clock skew. It pings twice, because the first ping may include a TLS handshake.
func (d *Doctor) compareClock(ctx context.Context, t probeTarget) (f api.Finding, err error) {
	ctx, cancel := context.WithTimeout(ctx, probePingTimeout)
	defer cancel()
	for range 2 {
		sent, start := d.Clock(), time.Now()
		pong, err := d.Peers.To(t.rpc).Ping(ctx)
		half := time.Since(start) / 2
		switch {
		case err != nil:
			return f, err
		case t.id != "" && pong.NodeID != t.id:
			return f, fmt.Errorf("another node responds at %s", site.Describe(t.rpc))
		}
		f = preflight.CheckSkew(time.Unix(0, pong.Date).Sub(sent.Add(half)), half, d.Config.Name)
	}
	return f, nil
}

func skipReason(err error) string {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Message
	}
	return err.Error()
}

// probeUDP tests a UDP port. rpcErr is non-nil if the member's agent cannot be reached by RPC.
func (d *Doctor) probeUDP(ctx context.Context, t probeTarget, p api.PortProbe, rpcErr error) api.PortProbe {
	sharesPool := t.inGossip && t.at.PathTo(d.self().at) != site.Callback
	pinged := p.Purpose == api.PurposeGossip && sharesPool && !errors.Is(rpcErr, errUnresponsive)
	for i := 0; pinged && i < gossipPings && ctx.Err() == nil; i++ {
		if d.GossipPing(t.id) {
			return p.With(api.FindingOK, "")
		}
	}
	// A ping also fails if only its response is dropped. Datagrams test one direction.
	arrived, err := false, rpcErr
	if err == nil {
		arrived, err = d.sendDatagrams(ctx, t, p)
	}
	switch {
	case arrived:
		return p.With(api.FindingOK, "")
	case ctx.Err() != nil:
		return p.With(api.FindingSkipped, preflight.DetailOutOfTime)
	case err == nil, pinged:
		p.Cause = cause.NoResponse
		return p.With(api.FindingFailed, preflight.DetailNoDatagram)
	}
	return p.With(api.FindingSkipped, skipReason(err))
}

// sendDatagrams sends datagrams to a member's UDP port and reports whether its agent saw them.
func (d *Doctor) sendDatagrams(ctx context.Context, t probeTarget, p api.PortProbe) (arrived bool, err error) {
	to, err := netip.ParseAddrPort(p.Addr)
	if err != nil || d.SimulatedNetwork || !to.Addr().Is4() {
		return false, errors.New("UDP probes need an IPv4 address")
	}
	from, _ := netip.ParseAddr(d.Addrs.HostIP) // if invalid, the kernel picks the source address
	req := &api.DatagramRequest{NodeID: d.NodeID, Purpose: p.Purpose, Nonce: rand.Text()}
	ctx, stop := context.WithCancel(ctx)
	var sending errgroup.Group
	sending.Go(func() error { return preflight.SendDatagrams(ctx, from, to, req.Nonce) })
	got, err := d.Peers.To(t.rpc).AwaitDatagram(ctx, req)
	stop()
	if err = errors.Join(err, sending.Wait()); err != nil {
		return false, err
	}
	return got.Arrived, nil
}

// AwaitDatagram watches one of this node's UDP ports for a probe.
func (d *Doctor) AwaitDatagram(req *api.DatagramRequest) (*api.DatagramResponse, error) {
	port, known := map[string]int{api.PurposeGossip: d.Addrs.GossipPort,
		api.PurposeOverlay: state.OverlayPort, api.PurposeWireGuard: state.EncryptedOverlayPort}[req.Purpose]
	if !known {
		return nil, api.NewError(api.CodeInvalid, "", "no UDP port has the purpose %.40q", req.Purpose)
	}
	if d.SimulatedNetwork {
		return nil, api.NewError(api.CodeUnavailable, "", "the network of %s is simulated", d.Config.Name)
	}
	arrived, err := preflight.AwaitDatagram(uint16(port), req.Nonce)
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "%s: %s", d.Config.Name, err)
	}
	return &api.DatagramResponse{Arrived: arrived}, nil
}

// probeBack asks a member to probe this node. outbound holds the probes from this node to the member.
func (d *Doctor) probeBack(ctx context.Context, t probeTarget, outbound []api.PortProbe) []api.PortProbe {
	inbound := t.portsOf(d.self(), d.podPort(t.id, d.NodeID))
	if inbound == nil {
		return nil
	}

	var got *api.Diagnosis
	err := errNoRPC
	if outbound[0].Status == api.FindingOK {
		got, err = d.Peers.To(t.rpc).ProbeMe(ctx, &api.ProbeMeRequest{NodeID: d.NodeID})
	}

	for i, p := range inbound {
		inbound[i] = p.With(api.FindingSkipped, "the node did not probe this port")
		if err != nil {
			inbound[i].Detail = skipReason(err)
			continue
		}
		for _, x := range got.Probes { // trust the member only for the results of the expected probes
			if x.Purpose == p.Purpose && x.Protocol == p.Protocol {
				inbound[i] = p.With(x.Status, x.Detail)
			}
		}
	}
	return inbound
}
