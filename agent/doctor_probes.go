package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/preflight"
	"github.com/drover-io/drover/state"
)

const (
	// probePingTimeout limits the pings that compare clocks.
	probePingTimeout = 10 * time.Second
	// gossipPings is how many pings of gossip may go unanswered.
	gossipPings = 4
)

// Reasons to skip a probe that needs the other agent's help.
var (
	errNoRPC        = errors.New("the probe needs a working RPC connection")
	errUnresponsive = errors.New("its agent does not respond")
)

// probe tests each port of a member, and compares its clock.
func (d doctor) probe(ctx context.Context, t probeTarget) (probes []api.PortProbe, clock api.Finding) {
	port := func(addr, protocol, purpose string) api.PortProbe {
		return api.PortProbe{From: d.cfg.Name, FromID: d.NodeID(), To: t.name, ToID: t.id, Addr: addr,
			Protocol: protocol, Purpose: purpose, Status: api.FindingSkipped}
	}
	probes = []api.PortProbe{
		port(t.rpc, "tcp", api.PurposeRPC), port(t.gossip, "tcp", api.PurposeGossip),
		port(t.api, "tcp", api.PurposeAPI), port(t.gossip, "udp", api.PurposeGossip),
	}
	if purpose, addr, ok := d.podPort(t.id); ok {
		probes = append(probes, port(addr.String(), "udp", purpose))
	}
	d.probeEach(probes, "tcp", func(p api.PortProbe) api.PortProbe {
		// A member chooses what it advertises. It must not direct probes at a third machine.
		if p.Purpose == api.PurposeAPI && hostOf(p.Addr) != hostOf(t.rpc) && hostOf(p.Addr) != hostOf(t.gossip) {
			return p.With(api.FindingSkipped, "its API is advertised at another address than the node's")
		}
		return preflight.ProbeTCP(ctx, d.network.Dial, p)
	})
	err := errNoRPC
	if probes[0].Status == api.FindingOK {
		clock, err = d.compareClock(ctx, t)
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		probes[0] = probes[0].With(api.FindingFailed, preflight.Unresponsive)
		err = errUnresponsive
	}
	if err != nil {
		clock = api.Finding{Check: preflight.NameSkew, Status: api.FindingSkipped, Message: skipReason(err)}
	}
	clock.Node = t.name
	d.probeEach(probes, "udp", func(p api.PortProbe) api.PortProbe { return d.probeUDP(ctx, t, p, err) })
	return probes, clock
}

// probeEach runs the probes of a protocol at the same time.
func (d doctor) probeEach(probes []api.PortProbe, protocol string, run func(api.PortProbe) api.PortProbe) {
	var wg sync.WaitGroup
	for i, p := range probes {
		switch {
		case p.Protocol != protocol:
		case p.Addr == "":
			probes[i] = p.With(api.FindingSkipped, "the address is unknown, because gossip has not found the node")
		default:
			wg.Go(func() {
				defer d.panics.Recover(panics.API)
				probes[i] = run(p)
			})
		}
	}
	wg.Wait()
}

// compareClock pings a member twice: the first ping may include a TLS handshake.
func (d doctor) compareClock(ctx context.Context, t probeTarget) (f api.Finding, err error) {
	ctx, cancel := context.WithTimeout(ctx, probePingTimeout)
	defer cancel()
	for range 2 {
		sent, began := d.opts.Clock(), time.Now()
		who, err := d.peers.To(t.rpc).Ping(ctx)
		half := time.Since(began) / 2
		switch {
		case err != nil:
			return f, err
		case t.id != "" && who.NodeID != t.id:
			return f, fmt.Errorf("another node responds at %s", t.rpc)
		case who.Date == 0:
			return api.Finding{Check: preflight.NameSkew, Status: api.FindingSkipped, Message: olderAgent}, nil
		}
		f = preflight.CheckSkew(time.Unix(0, who.Date).Sub(sent.Add(half)), half, d.cfg.Name)
	}
	return f, nil
}

const olderAgent = "the node runs an older version of Drover"

func skipReason(err error) string {
	var e *api.Error
	switch {
	case !errors.As(err, &e):
		return err.Error()
	case e.Code == api.CodeNoRoute:
		return olderAgent
	}
	return e.Message
}

// probeUDP tests a UDP port. rpcErr is why the member's agent cannot be asked, if it cannot.
func (d doctor) probeUDP(ctx context.Context, t probeTarget, p api.PortProbe, rpcErr error) api.PortProbe {
	pinged := p.Purpose == api.PurposeGossip && t.gossips && !errors.Is(rpcErr, errUnresponsive)
	for i := 0; pinged && i < gossipPings && ctx.Err() == nil; i++ {
		if d.members.Ping(t.id) {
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
		return p.With(api.FindingSkipped, preflight.OutOfTime)
	case err == nil, pinged:
		return p.With(api.FindingFailed, preflight.NoDatagram)
	}
	return p.With(api.FindingSkipped, skipReason(err))
}

// sendDatagrams sends probes to a member's UDP port while its agent watches for them.
func (d doctor) sendDatagrams(ctx context.Context, t probeTarget, p api.PortProbe) (arrived bool, err error) {
	to, err := netip.ParseAddrPort(p.Addr)
	if _, host := d.network.(hostNetwork); err != nil || !host || !to.Addr().Is4() {
		return false, errors.New("UDP probes need an IPv4 address")
	}
	from, _ := netip.ParseAddr(d.addrs.hostIP) // without one, the kernel chooses
	req := &api.DatagramRequest{NodeID: d.NodeID(), Purpose: p.Purpose, Nonce: rand.Text()}
	ctx, stop := context.WithCancel(ctx)
	var sending errgroup.Group
	sending.Go(func() error { return preflight.SendDatagrams(ctx, from, to, req.Nonce) })
	got, err := d.peers.To(t.rpc).AwaitDatagram(ctx, req)
	stop()
	if err = errors.Join(err, sending.Wait()); err != nil {
		return false, err
	}
	return got.Arrived, nil
}

// AwaitDatagram watches one of this node's UDP ports for a probe.
func (d doctor) AwaitDatagram(req *api.DatagramRequest) (*api.DatagramResponse, error) {
	_, gossipPort := splitAddr(d.addrs.gossip)
	port, known := map[string]int{api.PurposeGossip: cmp.Or(d.cfg.Ports.Serf, gossipPort),
		api.PurposeOverlay: state.OverlayPort, api.PurposeWireGuard: state.EncryptedOverlayPort}[req.Purpose]
	if !known {
		return nil, api.NewError(api.CodeInvalid, "", "no UDP port has the purpose %.40q", req.Purpose)
	}
	if _, host := d.network.(hostNetwork); !host {
		return nil, api.NewError(api.CodeUnavailable, "", "the network of %s is simulated", d.cfg.Name)
	}
	arrived, err := preflight.AwaitDatagram(uint16(port), req.Nonce)
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "%s: %s", d.cfg.Name, err)
	}
	return &api.DatagramResponse{Arrived: arrived}, nil
}

// probeBack has a member probe this node. outbound are the probes in the other direction.
func (d doctor) probeBack(ctx context.Context, t probeTarget, outbound []api.PortProbe) []api.PortProbe {
	var got *api.Diagnosis
	err := errNoRPC
	if outbound[0].Status == api.FindingOK {
		got, err = d.peers.To(t.rpc).ProbeMe(ctx, &api.ProbeMeRequest{NodeID: d.NodeID()})
	}
	back := slices.Clone(outbound)
	own := map[string]string{
		api.PurposeRPC: d.addrs.peer, api.PurposeGossip: d.addrs.gossip, api.PurposeAPI: d.addrs.http,
	}
	for i, p := range back {
		p.From, p.FromID, p.To, p.ToID = p.To, p.ToID, p.From, p.FromID
		if pods, bad := netip.ParseAddrPort(p.Addr); own[p.Purpose] == "" && bad == nil {
			p.Addr = net.JoinHostPort(d.addrs.hostIP, strconv.Itoa(int(pods.Port())))
		} else {
			p.Addr = own[p.Purpose]
		}
		back[i] = p.With(api.FindingSkipped, "the node has not probed it")
		if err != nil {
			back[i].Detail = skipReason(err)
			continue
		}
		for _, x := range got.Probes { // only results are taken from the member, and only for its own probes
			if x.Purpose == p.Purpose && x.Protocol == p.Protocol {
				back[i] = p.With(x.Status, x.Detail)
			}
		}
	}
	return back
}
