package agent

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// keyCheckInterval is how often an agent checks for changes to the cluster's keys and members.
	keyCheckInterval = 500 * time.Millisecond
	// serverQueryTimeout limits a query to the servers about keys or membership.
	serverQueryTimeout = 2 * time.Second
	// webCertCheckInterval is how often an agent checks whether its API certificate needs renewal.
	webCertCheckInterval = time.Minute
)

// watchKeys keeps this agent's keys current and closes the connections of removed members, until ctx is canceled.
func (a *Agent) watchKeys(ctx context.Context) error {
	// A certificate covers a new address only once the node has registered with it, so the first checks come sooner.
	certChecks := pause.Backoff{Initial: time.Second, Max: webCertCheckInterval}
	nextCertCheck, warned := time.Time{}, ""
	for acked, lastIndex := uint64(0), uint64(0); ; {
		if time.Now().After(nextCertCheck) {
			nextCertCheck = time.Now().Add(certChecks.Next())
			if a.webCertDue(a.peerTLS.keys()) {
				acked = 0
			}
			problem := a.certificateProblem()
			condition.Observe(ctx, state.ConditionCertificatesFailing, "API certificate", condition.Failure(problem))
			if problem != warned && problem != "" {
				a.log.Warn(problem)
				warned = problem
			}
		}
		if want := a.wantedKeyring(ctx); want != acked && want > 0 {
			err := a.renewKeys(ctx, want)
			condition.ObserveWork(ctx, state.ConditionCertificatesFailing, "renew the node's keys", err)
			if err == nil {
				acked = want
			} else if ctx.Err() == nil {
				a.log.Debug("cannot fetch this node's keys yet", "error", err)
			}
		}
		if index := a.membershipIndex(); index != lastIndex {
			a.peerTLS.closeRemoved()
			lastIndex = index
		}
		if err := pause.Aligned(ctx, keyCheckInterval); err != nil {
			return err
		}
	}
}

// webCertDue reports whether this node's API certificate needs renewal.
func (a *Agent) webCertDue(m *trust.Member) bool {
	host, _, err := net.SplitHostPort(a.addrs.http)
	if err != nil || m == nil {
		return false
	}

	// A leader cannot verify a worker's private address in another site.
	now := a.opts.Clock()
	leaderID, _, _ := a.Leader()
	if leader, _ := a.members.member(leaderID); !m.Server && leader.Site != a.cfg.Site {
		host = cmp.Or(a.cfg.PublicAddress, "localhost")
	}
	if m.Server && a.cfg.PublicAddress != "" && m.WebDue(a.cfg.PublicAddress, now) {
		return true
	}
	return m.WebDue(host, now) || m.Server && m.WebDue(trust.ServerName, now) || a.certificateProblem() != ""
}

// certificateProblem returns why clients may not trust this agent's API certificate, or "" if there is no problem.
// Traffic between agents is not affected.
func (a *Agent) certificateProblem() string {
	if off := time.Duration(a.clockOffset.Load()).Abs(); off > time.Hour {
		return fmt.Sprintf("this node's clock differs from the leader's by %s; correct the clock", off.Round(time.Hour))
	}
	if m := a.peerTLS.keys(); m != nil && a.Config().TLS.CertFile == "" {
		if end, late := m.WebOverdue(a.opts.Clock()); late {
			return "no server has renewed this agent's API certificate, which expires on " +
				end.Format(time.DateOnly)
		}
	}
	return ""
}

// keyring returns the number of the newest keyring that this agent knows of, or 0.
func (a *Agent) keyring() uint64 {
	if a.server != nil {
		return a.server.Keyring()
	}
	return a.client.Keyring()
}

// wantedKeyring returns the keyring that this agent should hold, or 0 if it is unknown. A server without state queries
// the other servers: if the gossip key was rotated since it got its keys, the leader cannot see it and would never add
// it to Raft.
func (a *Agent) wantedKeyring(ctx context.Context) uint64 {
	if known := a.keyring(); known > 0 || a.server == nil || !a.Secured() {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, serverQueryTimeout)
	defer cancel()
	got, err := a.requestKeys(ctx, a.peerTLS.keys())
	if err != nil {
		return 0 // no server responded; the caller retries
	}
	return got.Keys
}

// membershipIndex returns a number that increases whenever a member may have been removed.
func (a *Agent) membershipIndex() uint64 {
	if a.server != nil {
		return a.server.TrustIndex()
	}
	return a.client.Keyring()
}

// renewKeys fetches and installs this node's keys for a keyring, then acknowledges them to the servers.
func (a *Agent) renewKeys(ctx context.Context, want uint64) error {
	m := a.peerTLS.keys()
	if m == nil {
		m = a.newcomer
	}
	if m == nil {
		var err error
		if m, err = trust.Newcomer(a.self.id.NodeID); err != nil {
			return err
		}
		a.newcomer = m // if the response is lost, the retry must use the same key
	}
	if m.Keys != want || a.webCertDue(m) { // a restored snapshot may have an older keyring
		var err error
		if m, err = a.installKeys(ctx, m); err != nil {
			return err
		}
	}
	_, err := a.requestKeys(ctx, m)
	return err
}

func (a *Agent) requestKeys(ctx context.Context, m *trust.Member) (*api.MemberKeys, error) {
	public, err := m.PublicKey()
	if err != nil {
		return nil, err
	}
	web, err := m.WebPublicKey()
	if err != nil {
		return nil, err
	}
	var got *api.MemberKeys
	err = a.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		got, err = peer.MemberKeys(ctx, &api.KeysRequest{
			NodeID: m.NodeID, Name: a.cfg.Name, PublicKey: public, Server: a.server != nil, Has: m.Keys,
			WebKey: web, PeerAddr: a.addrs.peer,
		})
		return err
	})
	return got, err
}

// installKeys fetches new keys, writes them to disk, and then starts using them.
func (a *Agent) installKeys(ctx context.Context, old *trust.Member) (*trust.Member, error) {
	got, err := a.requestKeys(ctx, old)
	if err != nil {
		return nil, err
	}
	m := *old
	applyKeys(&m, got)
	a.clockOffset.Store(int64(a.opts.Clock().Sub(time.Unix(0, got.Date))))
	if err := a.writeKeys(&m); err != nil {
		return nil, err
	}
	wasOpen := !a.Secured()
	a.peerTLS.setKeys(&m)
	if wasOpen && a.Secured() && a.client != nil {
		a.client.Encrypt()
	}
	if err := a.members.eachPool(func(g *gossip.Gossip) error { return g.SetKeys(a.gossipKeys(&m)) }); err != nil {
		return nil, fmt.Errorf("update gossip keys: %w", err)
	}
	if m.Keys != old.Keys {
		a.log.Info("installed new keys", "keyring", m.Keys, "in_the_clear", m.Clear != trust.ClearRefused)
	}
	return &m, nil
}

// applyKeys copies the keys issued by a server into m.
func applyKeys(m *trust.Member, got *api.MemberKeys) {
	m.Server = got.Server
	m.Certificate = got.Certificate
	m.Authorities = got.Authorities
	m.Links = got.Links
	m.GossipKeys = got.GossipKeys
	m.Servers = got.Servers
	m.Peers = got.Peers
	m.Keys = got.Keys
	m.Clear = trust.Clear(got.Clear)
	m.WebCertificate = got.WebCertificate
	m.Pool, m.RecoveryCode = got.Pool, got.RecoveryCode
	m.Passive = got.Passive
}

func (a *Agent) writeKeys(m *trust.Member) error {
	data, err := m.Encode()
	if err == nil {
		err = a.self.dir.checkInPlace()
	}
	if err == nil {
		err = atomicfile.Write(a.self.dir.Path(trust.File), data, atomicfile.Options{Sync: true})
	}
	if err != nil {
		return fmt.Errorf("save the node's keys: %w", err)
	}
	return nil
}

// gossipKeys returns the gossip keys for m, which is nil in an open cluster. They include the configured key of an open
// cluster until the cluster is fully secured.
func (a *Agent) gossipKeys(m *trust.Member) gossip.Keys {
	configured := a.cfg.EncryptKey()
	switch {
	case m == nil && configured == nil:
		return gossip.Keys{}
	case m == nil:
		return gossip.Keys{List: [][]byte{configured}}
	case m.Clear == trust.ClearRefused:
		return gossip.Keys{List: m.GossipKeys}
	case configured == nil:
		return gossip.Keys{List: m.GossipKeys, SpeakClear: m.Clear == trust.ClearSpoken, HearClear: true}
	case m.Clear == trust.ClearSpoken:
		return gossip.Keys{List: append([][]byte{configured}, m.GossipKeys...)}
	}
	return gossip.Keys{List: append(m.GossipKeys[:len(m.GossipKeys):len(m.GossipKeys)], configured)}
}

// membershipCache caches the servers' responses to membership checks for one keyring.
type membershipCache struct {
	mu      sync.Mutex
	keyring uint64
	members map[trust.Identity]bool
}

// isMember reports whether a peer is still a member, according to the servers. Results are cached per keyring, because
// every removal creates a new one. If no server responds, the peer's certificate is trusted.
func (a *Agent) isMember(id trust.Identity) bool {
	cache, keyring := &a.membership, a.client.Keyring()
	cache.mu.Lock()
	if cache.keyring != keyring || cache.members == nil {
		cache.keyring, cache.members = keyring, map[trust.Identity]bool{}
	}
	belongs, cached := cache.members[id]
	cache.mu.Unlock()
	if cached {
		return belongs
	}
	ctx, cancel := context.WithTimeout(context.Background(), serverQueryTimeout)
	defer cancel()
	err := a.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		got, err := peer.Belongs(ctx, &api.BelongsRequest{
			NodeID: id.NodeID, Key: id.Key, Server: id.Server, Keyring: keyring,
		})
		if err == nil {
			belongs = got.Belongs
		}
		return err
	})
	if err != nil {
		a.log.Debug("cannot verify a node's membership with any server", "id", id.NodeID, "error", err)
		return true
	}
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.keyring == keyring {
		cache.members[id] = belongs
	}
	return belongs
}
