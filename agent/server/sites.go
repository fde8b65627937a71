package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

const (
	// maxSiteProbers is how many agents test a path that this server may not have.
	maxSiteProbers = 2
	// maxRoundTrip limits how much a distant node can lengthen a round of probes.
	maxRoundTrip = 400 * time.Millisecond
)

// siteMembers holds the agents that poll this server for calls.
type siteMembers interface {
	Member(id string) (api.Member, bool)
	Seeds() map[string][]string // gossip addresses by site
}

// usesSites reports whether this server has a location. If it has none, the cluster has only the default site.
func (s *Server) usesSites() bool { return !s.cfg.Location().IsZero() }

// otherAgents returns the live servers and all nodes, except one.
func (s *Server) otherAgents(snap *state.Snapshot, except string) (agents []site.Agent) {
	listed := map[string]bool{except: true}
	for _, m := range s.members.AliveServers() {
		if m.ID != except && snap.MayServe(m.ID) {
			listed[m.ID] = true
			agents = append(agents, site.Agent{
				Location: site.Location{Site: m.Site, PublicAddress: m.PublicAddress},
				Name:     m.Name, PeerAddr: m.PeerAddr, Server: true, Alive: true,
			})
		}
	}

	for n := range snap.Nodes() {
		if !listed[n.ID] && snap.TrustedNode(n.ID) != nil {
			agents = append(agents, agentOf(snap, n))
		}
	}
	return agents
}

func agentOf(snap *state.Snapshot, n *state.Node) site.Agent {
	return site.Agent{
		Location: n.Location(), Name: n.Name, PeerAddr: n.PeerAddr, Server: snap.MayServe(n.ID),
		Alive: n.Status == state.NodeStatusReady,
	}
}

// admitLocation returns an error if the cluster cannot have an agent at its location.
func (s *Server) admitLocation(candidate site.Agent, others []site.Agent, next string) error {
	if err := site.Admit(candidate, others); err != nil {
		return api.NewError(api.CodeForbidden, next, "%s", err)
	}
	if candidate.IsZero() {
		return nil
	}
	if !candidate.Server && !s.usesSites() {
		return api.NewError(api.CodeForbidden, next, "restart the servers with --public-address before any worker")
	}
	if s.cfg.Network.Transport == config.TransportRouted {
		return api.NewError(api.CodeForbidden, next, `sites cannot be used with network.transport = "routed"`)
	}
	return nil
}

// checkLocation checks the site and the public address with which a node registers.
func (s *Server) checkLocation(ctx context.Context, n *state.Node) error {
	if addr, ok := site.ParseAddress(n.PeerAddr); ok && (addr.NodeID != n.ID || addr.Site != n.Site) {
		return api.NewError(api.CodeForbidden, "", "node %s cannot use the address of another node or site", n.ID)
	}

	snap := s.store.Snapshot()
	old := snap.Node(n.ID)
	unchanged := old != nil && old.Location() == n.Location()
	withoutSites := old == nil && n.Location().IsZero() && !s.usesSites()
	if unchanged || withoutSites {
		return nil
	}

	next := ""
	if old != nil {
		next = "to undo the change, restart the agent with " + old.Location().Flags()
	}
	candidate, others := agentOf(snap, n), s.otherAgents(snap, n.ID)
	if err := s.admitLocation(candidate, others, next); err != nil {
		return err
	}

	// A new node was verified when it joined. A server must start even if others cannot reach it yet.
	if old == nil || old.Location() == n.Location() || candidate.Server {
		return nil
	}
	return s.verifyChange(ctx, n, others, next)
}

// verifyChange is like verifyClaim for a worker that has restarted with another location.
func (s *Server) verifyChange(ctx context.Context, n *state.Node, others []site.Agent, next string) error {
	_, port, _ := net.SplitHostPort(n.PeerAddr) // without a port, the probes fail
	at := func(host string) site.Probe { return site.Probe{NodeID: n.ID, Addr: net.JoinHostPort(host, port)} }
	local := hostOf(n.PeerAddr)
	if n.Location().Public() {
		local = n.HostIP
	}

	inside, outside := probers(n.Location(), others)
	if err := s.verifyFrom(ctx, inside, at(local), next); err != nil {
		return err
	}
	return s.verifyFrom(ctx, outside, at(n.PublicAddress), next)
}

// enrollInSite checks the location of a machine with a valid invitation, and returns the role that it may have.
func (s *Server) enrollInSite(ctx context.Context, req *api.EnrolRequest) (role string, err error) {
	snap := s.store.Snapshot()
	member := snap.TrustedNode(req.NodeID)
	registered := member != nil && member.Key == trust.Fingerprint(req.PublicKey) && snap.Node(req.NodeID) != nil

	switch {
	case registered && (member.Server || req.Role != state.RoleServer): // checkLocation checks a change
		return req.Role, nil
	case req.Site != nil:
		return s.admitClaim(ctx, snap, req)
	case s.usesSites(): // a current agent then sends its location
		return "", api.NewError(api.CodeConflict, "upgrade this machine's agent", "the cluster uses sites")
	}
	return req.Role, nil
}

func (s *Server) admitClaim(ctx context.Context, snap *state.Snapshot, req *api.EnrolRequest) (string, error) {
	if err := req.Site.Validate(); err != nil {
		return "", api.NewError(api.CodeInvalid, "", "%s", err)
	}
	invitation, err := snap.Invited(req.Invitation, trust.SecretHash(req.Secret))
	if err != nil {
		return "", err
	}

	others := s.otherAgents(snap, req.NodeID)
	role := cmp.Or(req.Role, invitation.Role)
	staysServer := role == state.RoleAny && snap.MayServe(req.NodeID)
	candidate := site.Agent{
		Location: req.Site.Location, Name: req.Name,
		Server: role == state.RoleServer || staysServer,
	}
	if err := s.admitLocation(candidate, others, ""); err != nil {
		return "", err
	}
	if err := s.checkPublicAddress(ctx, req.Site, others); err != nil {
		return "", err
	}
	if err := s.verifyClaim(ctx, req.Site, others); err != nil {
		return "", err
	}

	// Otherwise a second machine in the cloud would become a server that keeps other sites from joining.
	needsPublicAddress := s.cfg.Location().Public() && !candidate.Public()
	if role == state.RoleAny && !staysServer && needsPublicAddress {
		return state.RoleWorker, nil
	}
	return req.Role, nil
}

// checkPublicAddress rejects the public address of an agent that still responds. verifyClaim does not notice that
// unless another site has a live member.
func (s *Server) checkPublicAddress(ctx context.Context, c *site.Claim, others []site.Agent) error {
	addr := net.JoinHostPort(c.PublicAddress, strconv.Itoa(int(c.RPCPort)))
	i := slices.IndexFunc(others, func(a site.Agent) bool { return a.Alive && a.PeerAddr == addr })
	if i < 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, site.ChallengeTimeout)
	defer cancel()
	if _, err := s.peers.To(addr).Ping(ctx); err == nil {
		return api.NewError(api.CodeForbidden, "set --public-address to this machine's own address, or omit it",
			"the public address %s belongs to node %s", c.PublicAddress, others[i].Name)
	}
	return nil
}

// verifyClaim has members of the claimed site connect to a joining machine's own address, and members of other sites
// to its public address.
func (s *Server) verifyClaim(ctx context.Context, c *site.Claim, others []site.Agent) error {
	inside, outside := probers(c.Location, others)
	errs := make([]error, 4)
	var probes sync.WaitGroup
	verify := func(i int, from []site.Agent, addr netip.AddrPort, next string) {
		probe := site.Probe{Addr: addr.String(), Challenge: c.Challenge}
		probes.Go(func() { errs[i] = s.verifyFrom(ctx, from, probe, next) })
	}

	public, _ := netip.ParseAddr(c.PublicAddress) // unused without one
	for i, port := range []uint16{c.RPCPort, c.GossipPort} {
		verify(i, inside, netip.AddrPortFrom(c.LocalIP, port), fmt.Sprintf("if this machine is in another network, "+
			"name that with --site NAME, and add --public-address IP if it has one; otherwise open port %d", port))
		verify(i+2, outside, netip.AddrPortFrom(public, port), fmt.Sprintf("open or forward %d/tcp, %d/tcp+udp and "+
			"%d/udp, or omit --public-address", c.RPCPort, c.GossipPort, state.EncryptedOverlayPort))
	}
	probes.Wait()
	return cmp.Or(errs...)
}

// probers returns the live agents that must reach a machine at its own address, and at its public one.
func probers(at site.Location, others []site.Agent) (inside, outside []site.Agent) {
	for _, a := range others {
		switch {
		case !a.Alive:
		case a.Site == at.Site:
			inside = append(inside, a)
		case at.Public():
			outside = append(outside, a)
		}
	}
	return inside, outside
}

// verifyFrom returns an error if agents have sent a probe, and none has reached the machine.
func (s *Server) verifyFrom(ctx context.Context, from []site.Agent, p site.Probe, next string) error {
	if reached, tried := s.probeFrom(ctx, from, p, 2*site.ChallengeTimeout); reached || !tried {
		return nil
	}
	return api.NewError(api.CodeForbidden, next, "node %s in site %s cannot connect to this machine at %s",
		from[0].Name, site.Name(from[0].Site), p.Addr)
}

// probeFrom has the first few agents send a probe. tried is false if none could.
func (s *Server) probeFrom(
	ctx context.Context, from []site.Agent, p site.Probe, timeout time.Duration,
) (reached, tried bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var anyReached, anyTried atomic.Bool
	var requests sync.WaitGroup
	for _, a := range from[:min(len(from), maxSiteProbers)] {
		client := s.peers.To
		if a.Server {
			client = s.peers.Server // needs no handshake
		}
		requests.Go(func() {
			result, err := client(a.PeerAddr).SiteProbe(ctx, &p)
			if err != nil {
				return
			}
			anyTried.Store(true)
			if result.Reached {
				anyReached.Store(true)
				cancel()
			}
		})
	}
	requests.Wait()
	return anyReached.Load(), anyTried.Load()
}

func (s *Server) needsCallback(n *state.Node) bool {
	return s.cfg.Location().PathTo(n.Location()) == site.Callback
}

// refusesInSite reports whether the site of an outbound-only node finds a machine without an agent at its address.
func (s *Server) refusesInSite(snap *state.Snapshot, old *state.Node) bool {
	probe := site.Probe{Addr: old.PeerAddr}
	if addr, ok := site.ParseAddress(old.PeerAddr); ok {
		probe.Addr = addr.Local.String()
	}

	from := s.otherAgents(snap, old.ID)
	if m, ok := s.cfg.SiteMembers.Member(old.ID); ok && m.PeerAddr != old.PeerAddr {
		from = append(from, site.Agent{Location: site.Location{Site: m.Site}, PeerAddr: m.PeerAddr, Alive: true})
	}
	from = slices.DeleteFunc(from, func(a site.Agent) bool { return !a.Alive || a.Site != old.Site })

	refused, _ := s.probeFrom(context.Background(), from, probe, site.PingRequestTimeout)
	return refused
}

// mayBeRunning reports whether the kernel of an outbound-only node responds in the pod network, or cannot be asked.
func (s *Server) mayBeRunning(snap *state.Snapshot, target *state.Node) bool {
	if target.HasCondition(state.ConditionPodNetworkIsolated) {
		return true
	}

	from := s.podPingers(snap, target)
	reached, tried := s.probeFrom(context.Background(), from, site.Probe{NodeID: target.ID}, site.PingRequestTimeout)
	return reached || !tried
}

// podPingers returns the agents that ping a node in the pod network: this server if it can, and otherwise public nodes.
func (s *Server) podPingers(snap *state.Snapshot, target *state.Node) (from []site.Agent) {
	if self := snap.Node(s.cfg.NodeID); self != nil && canPing(self, target) && s.cfg.Client.Enabled {
		from = append(from, agentOf(snap, self))
	} else {
		for n := range snap.Nodes() {
			if n.ID != target.ID && n.Location().Public() && canPing(n, target) && n.Status == state.NodeStatusReady {
				from = append(from, agentOf(snap, n))
			}
		}
	}
	return from
}

// canPing reports whether a node has a working pod network, with WireGuard if the path to target needs it.
func canPing(n, target *state.Node) bool {
	needsWireGuard := n.NetKey != "" || target.NetKey != "" && target.Site != n.Site
	return n.PodsWork() && (n.Encrypts() || !needsWireGuard)
}

// probeAllowance returns how much longer than on a LAN a probe of the targets may take.
func (s *Server) probeAllowance(targets []api.ProbeTarget) time.Duration {
	var longest time.Duration
	for _, t := range targets {
		if s.cfg.SiteMembers != nil {
			m, _ := s.cfg.SiteMembers.Member(t.NodeID)
			longest = max(longest, m.RoundTrip)
		}
	}
	return 4 * min(longest, maxRoundTrip)
}
