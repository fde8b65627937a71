package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/site"
)

// enrollInSite sends a request to join. If this node or the cluster uses sites, the cluster first verifies that the
// node is reachable where it claims to be.
func (j *joiner) enrollInSite(ctx context.Context, c *api.Client, req *api.EnrolRequest) (*api.MemberKeys, error) {
	a := j.a
	if a.sites.known.Load() == nil {
		if got, err := c.Enrol(ctx, req); !errors.Is(err, api.ErrConflict) {
			return got, err
		}
	}

	claim, err := a.siteClaim()
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	stop, err := a.serveChallenge(ctx, claim.Challenge)
	defer stop()
	if err != nil && len(j.m.Certificate) == 0 { // a member's agent may be running, and is not verified again
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}

	req.Site = claim
	got, err := c.Enrol(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case !got.Sites && !claim.IsZero():
		return nil, api.NewError(api.CodeForbidden, "upgrade the cluster, or omit --site and --public-address",
			"the servers do not support sites")
	case got.Sites:
		known := *cmp.Or(a.sites.known.Load(), &savedSite{})
		known.Location, known.HadPeers = claim.Location, true
		known.Servers, known.Seeds = got.Peers, got.Servers
		a.sites.known.Store(&known)
	}
	return got, nil
}

func (a *Agent) siteClaim() (*site.Claim, error) {
	advertised, err := a.cfg.AdvertiseAddrs()
	if err != nil {
		return nil, err
	}

	rpc, rpcErr := netip.ParseAddrPort(advertised.RPC)
	gossip, gossipErr := netip.ParseAddrPort(advertised.Serf)
	if err := errors.Join(rpcErr, gossipErr); err != nil {
		return nil, fmt.Errorf("a cluster with sites needs IP addresses in the advertise block: %w", err)
	}
	return &site.Claim{
		Location: a.cfg.Location(), LocalIP: rpc.Addr(), RPCPort: rpc.Port(), GossipPort: gossip.Port(),
		Challenge: rand.Text(),
	}, nil
}

// serveChallenge sends a challenge to every connection on the agent's TCP ports. Call stop even after an error.
func (a *Agent) serveChallenge(ctx context.Context, challenge string) (stop func(), err error) {
	var listeners []net.Listener
	var serving sync.WaitGroup
	stop = func() {
		for _, l := range listeners {
			_ = l.Close() // the agent reports a port that is still in use
		}
		serving.Wait()
	}

	for _, addr := range []string{a.cfg.BindAddrs().RPC, a.cfg.BindAddrs().Serf} {
		l, err := a.network.Listen(ctx, addr)
		if err != nil {
			return stop, err
		}

		listeners = append(listeners, l)
		serving.Go(func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				_, _ = io.WriteString(c, challenge) // the other end reports a failure
				closeQuietly(c)
			}
		})
	}
	return stop, nil
}

// siteProbe implements the route node-protocol.site-probe. An error means that the probe could not be sent.
func (a *Agent) siteProbe(ctx context.Context, p site.Probe) (reached bool, err error) {
	if p.Addr != "" {
		return a.probeAddr(ctx, p), nil
	}
	if a.client == nil {
		return false, errors.New("this agent has no pod network")
	}

	ctx, cancel := context.WithTimeout(ctx, site.PingTimeout)
	defer cancel()
	if p.Conclusive {
		return a.client.FindNode(ctx, p.NodeID)
	}
	return a.client.PingNode(ctx, p.NodeID)
}

func (a *Agent) probeAddr(ctx context.Context, p site.Probe) bool {
	ctx, cancel := context.WithTimeout(ctx, site.ChallengeTimeout)
	defer cancel()
	if p.NodeID != "" {
		c, err := a.dialVerified(ctx, route{addr: p.Addr, nodeID: p.NodeID}, false)
		if err == nil {
			closeQuietly(c)
		}
		return err == nil
	}

	c, err := a.network.Dial(ctx, p.Addr)
	if err != nil {
		return p.Challenge == "" && errors.Is(err, syscall.ECONNREFUSED)
	}
	context.AfterFunc(ctx, func() { closeQuietly(c) })
	if p.Challenge == "" {
		return false
	}

	got, err := io.ReadAll(io.LimitReader(c, int64(len(p.Challenge))+1))
	return err == nil && string(got) == p.Challenge
}
