package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// Membership describes how an agent creates, joins or restores a secure cluster. An existing member stays a member, and
// a removed one rejoins with a token.
type Membership struct {
	Token   string   // invitation token; "" creates a new cluster
	Servers []string // addresses of servers to join, with an optional peer port
	Role    string   // requested role: state.RoleAny, RoleServer or RoleWorker
	// ServerOnly makes the agent join as a server, and run no tasks. An agent that is already a worker ignores it.
	ServerOnly bool
	// Restore is a snapshot file from which this agent restores a cluster that has lost all its servers.
	Restore      string
	RecoveryCode string // decrypts Restore; "" means the code that this agent stored as a server
	// Backup is set if Restore is a backup location. The restore clears it, to release its memory.
	Backup    *backup.Fetched
	LostNodes bool // none of the machines in Backup will return

	// Timeout limits the retries of a join. 0 means five minutes, or one minute while no server is reachable. With 0,
	// an existing member tries only once, so that its start never waits for the other servers.
	Timeout time.Duration
	// Retrying is called with the reason for a retry and the remaining time. If it is nil, the reason is logged.
	Retrying func(reason error, left time.Duration)
	// ClockOffset, if not nil, is called with how far this node's clock is ahead of a server's, before the invitation
	// is used.
	ClockOffset func(server string, offset time.Duration)
}

// role returns the role to request.
func (m *Membership) role() string {
	if m.ServerOnly && m.Role == state.RoleAny {
		return state.RoleServer
	}
	return m.Role
}

// openTrust loads or obtains the agent's keys and derives its roles from them.
func (a *Agent) openTrust(ctx context.Context) error {
	membership := a.opts.Membership
	m, err := trust.Load(a.cfg.DataDir)
	switch {
	case err != nil:
	case membership != nil:
		m, err = a.ensureMember(ctx, m, membership)
	case m != nil:
	case hasJoinToken(a.cfg):
		m, err = a.joinWithToken(ctx)
	case a.cfg.FoundsSecurely():
		m, err = a.ensureMember(ctx, nil, &Membership{})
	}
	if err != nil || m == nil {
		return err
	}
	if m.NodeID != a.self.id.NodeID {
		return fmt.Errorf("%[1]s contains the keys of node %[2]s, but this is node %[3]s. Keep that file: it may be "+
			"the only copy. If this is the directory of node %[2]s, write that ID to %[4]s and delete %[5]s. "+
			"Otherwise, join the cluster with another --data-dir",
			a.self.dir.Path(trust.File), m.NodeID, a.self.id.NodeID, a.self.dir.Path(datadir.NodeIDFile),
			a.self.dir.Path(datadir.NodeFile))
	}
	a.peerTLS = newPeerTLS(m)
	return a.applyRoles(m, membership)
}

// applyRoles updates the configuration with the role and node pool that the member was granted.
func (a *Agent) applyRoles(m *trust.Member, membership *Membership) error {
	if a.requestedPool() == "" && m.Pool != "" && !m.Server {
		a.cfg.Client.NodePool = m.Pool
	}
	if membership == nil {
		if a.cfg.Server.Enabled && !m.Server {
			return errors.New("this node joined its cluster as a worker: set server { enabled = false }")
		}
		return nil
	}
	a.cfg.Server.Enabled, a.cfg.Client.Enabled = m.Server, !m.Server || !membership.ServerOnly
	if membership.ServerOnly && !m.Server {
		a.log.Warn("ignoring client { enabled = false }, because this node joined its cluster as a worker")
	}
	if a.cfg.Server.BootstrapExpect == 0 && m.Authority != nil && a.neverHadPeers() {
		a.cfg.Server.BootstrapExpect = 1
	}
	return nil
}

// requestedPool returns the configured node pool, or "" to let the invitation decide.
func (a *Agent) requestedPool() string {
	if a.cfg.Client.NodePool == state.NodePoolDefault {
		return ""
	}
	return a.cfg.Client.NodePool
}

// ensureMember makes this agent a member, unless m shows that it is one, and stores its keys.
func (a *Agent) ensureMember(ctx context.Context, m *trust.Member, membership *Membership) (*trust.Member, error) {
	var err error
	wasMember := m != nil
	switch {
	case membership.Restore != "":
		return a.restoreCluster(ctx, m, membership)
	case m == nil:
		if m, err = a.createOrJoin(ctx, membership); err != nil {
			return nil, err
		}
		a.createdCluster = membership.Token == ""
	case membership.Token != "": // the node may have been removed
		join := a.join
		if membership.Timeout > 0 {
			join = a.joinWithRetries
		}
		if err := join(ctx, m, membership); err != nil {
			a.log.Warn("could not rejoin with the invitation; continuing with the existing membership", "error", err)
		}
	default:
		return m, nil // nothing to write, and the disk may be full
	}
	if err := a.writeKeys(m); err != nil && wasMember {
		a.log.Warn("the keys from the invitation are used only until the agent restarts", "error", err)
	} else if err != nil {
		return nil, err
	}
	_ = os.Remove(a.self.dir.Path(pendingKeyFile)) // exists only after a first join
	return m, nil
}

// neverHadPeers reports whether this agent has never seen another member. Only then may it bootstrap a cluster
// automatically.
func (a *Agent) neverHadPeers() bool {
	if a.sites.written.HadPeers {
		return false
	}
	saved, err := readMembers(a.self.dir.Path(membersFile))
	return err == nil && len(saved.Members) == 0
}

// createOrJoin returns the keys for a new cluster, or joins an existing one.
func (a *Agent) createOrJoin(ctx context.Context, membership *Membership) (*trust.Member, error) {
	if membership.Token == "" {
		if a.self.ClusterID() != "" || a.self.dir.hasLog() {
			return nil, fmt.Errorf("%s has no keys: if its cluster is secure, put %s back. If it belongs to an open "+
				"cluster, start its agent with `drover agent --insecure`, then run `drover operator secure` to "+
				"secure the cluster", a.cfg.DataDir, trust.File)
		}
		return trust.Founder(a.self.id.NodeID)
	}
	m, err := a.pendingKeys()
	if err != nil {
		return nil, err
	}
	return m, a.joinWithRetries(ctx, m, membership)
}

// Founded reports whether this start of the agent created the cluster.
func (a *Agent) Founded() bool { return a.createdCluster }

// Secured reports whether the cluster requires its agents to authenticate each other and encrypt their traffic.
func (a *Agent) Secured() bool {
	m := a.peerTLS.keys()
	return m != nil && m.Clear == trust.ClearRefused
}

// usesConfiguredServers is false in a passive cluster, whose configuration may be a copy of the original's. Workers and
// new servers have no state, so they rely on their keys.
func (a *Agent) usesConfiguredServers() bool {
	m := a.peerTLS.keys()
	return !a.passive() && (m == nil || !m.Passive)
}

// retryJoin returns the configured retry_join addresses, or else those that the servers have listed.
func (a *Agent) retryJoin() []string {
	m := a.peerTLS.keys()
	if configured := a.Config().Server.RetryJoin; len(configured) > 0 && a.usesConfiguredServers() || m == nil {
		return configured
	}
	if known := a.sites.known.Load(); known != nil {
		return known.Seeds
	}
	return m.Servers
}

// Enrol joins this machine to a cluster as Open does, but does not open the rest of the agent. An agent started later
// uses the stored keys.
func Enrol(ctx context.Context, cfg config.Config, opts Options) error {
	a, err := prepare(cfg, opts)
	if err != nil {
		return err
	}
	if err = a.openIdentity(ctx); err == nil {
		err = a.openMembership(ctx)
	}
	return errors.Join(err, a.Close())
}
