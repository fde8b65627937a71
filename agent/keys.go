package agent

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/trust"
)

const (
	// guardEvery is how often an agent looks whether the cluster has other keys, or other members.
	guardEvery = 500 * time.Millisecond
	// vouchWithin bounds how long a worker asks the servers about somebody who connects to it.
	vouchWithin = 2 * time.Second
	// webEvery is how often an agent looks whether its certificate for users must be renewed.
	webEvery = time.Minute
)

// keepKeys has this agent hold the keys that the cluster wants it to hold, and hang up on members that were removed.
func (a *Agent) keepKeys(ctx context.Context) error {
	looked, warned := time.Time{}, ""
	for told, seen := uint64(0), uint64(0); ; {
		if time.Since(looked) >= webEvery {
			looked = time.Now()
			if a.webDue(a.guard.keys()) {
				told = 0
			}
			if problem := a.keysProblem(); problem != warned && problem != "" {
				a.log.Warn(problem)
				warned = problem
			}
		}
		if want := a.wantedKeyring(ctx); want != told && want > 0 {
			if err := a.renewKeys(ctx, want); err == nil {
				told = want
			} else if ctx.Err() == nil {
				a.log.Debug("cannot get this node's keys yet", "error", err)
			}
		}
		if at := a.membersChanged(); at != seen {
			a.guard.expel()
			seen = at
		}
		if err := pause.For(ctx, guardEvery); err != nil {
			return err
		}
	}
}

// webDue reports whether this node needs another certificate to answer users.
func (a *Agent) webDue(m *trust.Member) bool {
	host, _, err := net.SplitHostPort(a.addrs.http)
	if err != nil || m == nil {
		return false
	}
	now := a.opts.Clock()
	return m.WebDue(host, now) || m.Server && m.WebDue(trust.ServerName, now) || a.keysProblem() != ""
}

// keysProblem says why users may not believe this agent; "" while they can. The cluster's work does not depend on it.
func (a *Agent) keysProblem() string {
	if off := time.Duration(a.clockOff.Load()).Abs(); off > time.Hour {
		return fmt.Sprintf("this node's clock differs from the leader's by %s: set it", off.Round(time.Hour))
	}
	if m := a.guard.keys(); m != nil && a.Config().TLS.CertFile == "" {
		if end, late := m.WebOverdue(a.opts.Clock()); late {
			return "no server has renewed this agent's certificate for users, which ends on " +
				end.Format(time.DateOnly)
		}
	}
	return ""
}

// keyring is the newest of the cluster's keyrings that this agent has heard of; 0 for none.
func (a *Agent) keyring() uint64 {
	if a.server != nil {
		return a.server.Keyring()
	}
	return a.client.Keyring()
}

// wantedKeyring is the keyring that this agent should hold; 0 if unknown. A server without state asks the others: if
// the gossip key was replaced since it got its keys, the leader cannot see it and would never add it to Raft.
func (a *Agent) wantedKeyring(ctx context.Context) uint64 {
	if known := a.keyring(); known > 0 || a.server == nil || !a.Secured() {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, vouchWithin)
	defer cancel()
	got, err := a.askKeys(ctx, a.guard.keys())
	if err != nil {
		return 0 // no server responds; this is asked again
	}
	return got.Keys
}

// membersChanged rises when a member may have been removed.
func (a *Agent) membersChanged() uint64 {
	if a.server != nil {
		return a.server.TrustIndex()
	}
	return a.client.Keyring()
}

// renewKeys gets this node's part of a keyring, uses it, and says so.
func (a *Agent) renewKeys(ctx context.Context, want uint64) error {
	m := a.guard.keys()
	if m == nil {
		m = a.newcomer
	}
	if m == nil {
		var err error
		if m, err = trust.Newcomer(a.self.id.NodeID); err != nil {
			return err
		}
		a.newcomer = m // an answer that is lost is asked for again by the same key
	}
	if m.Keys != want || a.webDue(m) { // a backup may have brought older keys
		var err error
		if m, err = a.takeKeys(ctx, m); err != nil {
			return err
		}
	}
	_, err := a.askKeys(ctx, m)
	return err
}

func (a *Agent) askKeys(ctx context.Context, m *trust.Member) (*api.MemberKeys, error) {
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

// takeKeys asks for new keys and speaks by them. They are on disk before.
func (a *Agent) takeKeys(ctx context.Context, old *trust.Member) (*trust.Member, error) {
	got, err := a.askKeys(ctx, old)
	if err != nil {
		return nil, err
	}
	m := *old
	receive(&m, got)
	a.clockOff.Store(int64(a.opts.Clock().Sub(time.Unix(0, got.Date))))
	if err := a.writeKeys(&m); err != nil {
		return nil, err
	}
	wasOpen := !a.Secured()
	a.guard.take(&m)
	if wasOpen && a.Secured() && a.client != nil {
		a.client.Encrypt()
	}
	if err := a.members.gossip.SetKeys(a.gossipKeys(&m)); err != nil {
		return nil, fmt.Errorf("change the keys of gossip: %w", err)
	}
	if m.Keys != old.Keys {
		a.log.Info("this node has new keys", "keyring", m.Keys, "in_the_clear", m.Clear != trust.ClearRefused)
	}
	return &m, nil
}

// receive notes what a server gave a member.
func receive(m *trust.Member, got *api.MemberKeys) {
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
}

func (a *Agent) writeKeys(m *trust.Member) error {
	data, err := m.Encode()
	if err == nil {
		err = atomicfile.Write(a.self.dir.Path(trust.File), data, atomicfile.Options{Sync: true})
	}
	if err != nil {
		return fmt.Errorf("keep the node's keys: %w", err)
	}
	return nil
}

// gossipKeys are the keys of gossip for a member, nil for none. An open cluster may have had one in its configuration.
func (a *Agent) gossipKeys(m *trust.Member) gossip.Keys {
	own := a.cfg.EncryptKey()
	switch {
	case m == nil && own == nil:
		return gossip.Keys{}
	case m == nil:
		return gossip.Keys{List: [][]byte{own}}
	case m.Clear == trust.ClearRefused:
		return gossip.Keys{List: m.GossipKeys}
	case own == nil:
		return gossip.Keys{List: m.GossipKeys, SpeakClear: m.Clear == trust.ClearSpoken, HearClear: true}
	case m.Clear == trust.ClearSpoken:
		return gossip.Keys{List: append([][]byte{own}, m.GossipKeys...)}
	}
	return gossip.Keys{List: append(m.GossipKeys[:len(m.GossipKeys):len(m.GossipKeys)], own)}
}

// vouchers are the members of whom the servers have said that they belong, and by which keyring.
type vouchers struct {
	mu    sync.Mutex
	of    uint64
	known map[trust.Identity]bool
}

// vouched asks the servers whether a member still belongs, once for each keyring: a removal makes another one. Where
// none answers its certificate counts.
func (a *Agent) vouched(who trust.Identity) bool {
	v, at := &a.vouchers, a.client.Keyring()
	v.mu.Lock()
	if v.of != at || v.known == nil {
		v.of, v.known = at, map[trust.Identity]bool{}
	}
	belongs, known := v.known[who]
	v.mu.Unlock()
	if known {
		return belongs
	}
	ctx, cancel := context.WithTimeout(context.Background(), vouchWithin)
	defer cancel()
	err := a.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		got, err := peer.Belongs(ctx, &api.BelongsRequest{
			NodeID: who.NodeID, Key: who.Key, Server: who.Server, Keyring: at,
		})
		if err == nil {
			belongs = got.Belongs
		}
		return err
	})
	if err != nil {
		a.log.Debug("no server says whether a node still belongs", "id", who.NodeID, "error", err)
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.of == at {
		v.known[who] = belongs
	}
	return belongs
}
