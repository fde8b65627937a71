package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// Membership is how an agent becomes a member of a cluster whose agents know each other. One that is a member stays it;
// one that was removed comes back by a token.
type Membership struct {
	Token   string   // of an invitation; "" founds a cluster
	Servers []string // where to join: addresses of servers, with or without their peer port
	Role    string   // that it asks for: state.RoleAny, RoleServer or RoleWorker
	// Restore is a backup file from which a cluster that has lost all its servers begins again, with this one.
	Restore      string
	RecoveryCode string // that opens it; "" for the one that this agent has kept as a server

	// Timeout limits the retries of a join. 0 means five minutes, or one while no server can be reached. A node that is
	// a member already then tries only once, so that its start never waits for the other servers.
	Timeout time.Duration
	// Retrying is told why a join is being retried, and for how much longer; nil logs it.
	Retrying func(reason error, left time.Duration)
	// ClockOffset is told how far this node's clock is ahead of a server's, before the invitation is used. Optional.
	ClockOffset func(server string, offset time.Duration)
}

// openTrust reads the agent's keys, or gets some. Its roles follow from what it was let in as.
func (a *Agent) openTrust(ctx context.Context) error {
	how := a.opts.Membership
	m, err := trust.Load(a.cfg.DataDir)
	switch {
	case err != nil:
	case how != nil:
		m, err = a.admitted(ctx, m, how)
	case m != nil:
	case a.cfg.JoinToken+a.cfg.JoinTokenFile != "":
		m, err = a.configured(ctx)
	case a.cfg.FoundsSecurely():
		m, err = a.admitted(ctx, nil, &Membership{})
	}
	if err != nil || m == nil {
		return err
	}
	if m.NodeID != a.self.id.NodeID {
		return fmt.Errorf("%s has the keys of node %s, and this is node %s: move it away, and join the cluster again",
			a.self.dir.Path(trust.File), m.NodeID, a.self.id.NodeID)
	}
	a.guard = newGuard(m)
	return a.takeRoles(m, how)
}

// takeRoles completes the configuration by what a member was let in as.
func (a *Agent) takeRoles(m *trust.Member, how *Membership) error {
	if a.askedPool() == "" && m.Pool != "" && !m.Server {
		a.cfg.Client.NodePool = m.Pool
	}
	if how == nil {
		if a.cfg.Server.Enabled && !m.Server {
			return errors.New("this node joined its cluster only to run work: set server { enabled = false }")
		}
		return nil
	}
	a.cfg.Server.Enabled, a.cfg.Client.Enabled = m.Server, true
	if a.cfg.Server.BootstrapExpect == 0 && m.Authority != nil && a.alone() {
		a.cfg.Server.BootstrapExpect = 1
	}
	return nil
}

// askedPool is the node pool in the configuration; "" where that leaves it to the invitation.
func (a *Agent) askedPool() string {
	if a.cfg.Client.NodePool == state.NodePoolDefault {
		return ""
	}
	return a.cfg.Client.NodePool
}

// admitted makes this agent a member, unless m says that it is one, and keeps its keys.
func (a *Agent) admitted(ctx context.Context, m *trust.Member, how *Membership) (*trust.Member, error) {
	var err error
	switch {
	case how.Restore != "":
		return a.refound(ctx, m, how)
	case m == nil:
		if m, err = a.become(ctx, how); err != nil {
			return nil, err
		}
		a.founded = how.Token == ""
	case how.Token != "": // it may have been removed since
		join := a.join
		if how.Timeout > 0 {
			join = a.joinWithRetries
		}
		if err := join(ctx, m, how); err != nil {
			a.log.Warn("not invited again: going on as the member that this node was", "error", err)
		}
	}
	if err := a.writeKeys(m); err != nil {
		return nil, err
	}
	_ = os.Remove(a.self.dir.Path(pendingKeyFile)) // only a first join has one
	return m, nil
}

// alone reports whether this agent never knew of others: then, and only then, it may begin a cluster by itself.
func (a *Agent) alone() bool {
	kept, err := readMembers(a.self.dir.Path(membersFile))
	return err == nil && len(kept.Members) == 0
}

// become founds a cluster, or joins one.
func (a *Agent) become(ctx context.Context, how *Membership) (*trust.Member, error) {
	if how.Token == "" {
		if a.self.ClusterID() != "" || a.self.dir.hasLog() {
			return nil, fmt.Errorf("%s belongs to an open cluster: start its agent with `drover agent --insecure`; "+
				"`drover operator secure` makes the cluster a secure one", a.cfg.DataDir)
		}
		return trust.Founder(a.self.id.NodeID)
	}
	m, err := a.pendingKeys()
	if err != nil {
		return nil, err
	}
	return m, a.joinWithRetries(ctx, m, how)
}

// Founded reports whether this agent began its cluster just now.
func (a *Agent) Founded() bool { return a.founded }

// Secured reports whether the agents of this cluster know each other, and encrypt what they say.
func (a *Agent) Secured() bool {
	m := a.guard.keys()
	return m != nil && m.Clear == trust.ClearRefused
}

// retryJoin is where to look for others.
func (a *Agent) retryJoin() []string {
	m := a.guard.keys()
	if told := a.Config().Server.RetryJoin; len(told) > 0 || m == nil {
		return told
	}
	return m.Servers
}
