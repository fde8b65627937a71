package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// refound makes this agent the only server of the cluster that a backup is of. The other members know it by the old
// authority's signature. m are the keys that it has; nil on a new machine.
func (a *Agent) refound(ctx context.Context, m *trust.Member, how *Membership) (*trust.Member, error) {
	if a.self.dir.hasLog() {
		return nil, fmt.Errorf("--restore: this server has a log; start it without --restore, or move %s away",
			a.self.dir.Path(datadir.LogDir))
	}
	var err error
	if m == nil {
		if m, err = trust.Newcomer(a.self.id.NodeID); err != nil {
			return nil, err
		}
	}
	backup, err := openBackup(how.Restore, cmp.Or(how.RecoveryCode, m.RecoveryCode))
	if err != nil {
		return nil, fmt.Errorf("--restore %s: %w", how.Restore, err)
	}
	if own := a.self.ClusterID(); own != "" && own != backup.ClusterID() {
		return nil, fmt.Errorf("--restore: %s belongs to cluster %s, the snapshot to %s; use an empty data directory",
			a.cfg.DataDir, own, backup.ClusterID())
	}
	self, err := a.certify(m, backup)
	if err != nil {
		return nil, err
	}
	adv, err := a.cfg.AdvertiseAddrs()
	if err := errors.Join(err, a.noneServes(ctx, m, backup)); err != nil {
		return nil, err
	}
	// The log comes last: until it is there, all this may be done again.
	if err := errors.Join(a.writeKeys(m), a.seekNodes(backup)); err != nil {
		return nil, err
	}
	if err := server.Refound(a.cfg.DataDir, backup, self, adv.RPC); err != nil {
		return nil, err
	}
	a.log.Warn("the cluster begins again from a snapshot; its nodes return by themselves",
		"cluster", backup.ClusterID(), "jobs", backup.JobCount(), "nodes", backup.NodeCount())
	return m, nil
}

// openBackup reads the backup of a secure cluster, with its keys.
func openBackup(path, code string) (*state.Snapshot, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	backup, err := state.ReadSnapshot(f)
	if err != nil {
		return nil, err
	}
	const instead = "start a new cluster, and use `drover operator snapshot restore`"
	if backup.HasSealedKeys() {
		if code == "" {
			return nil, errors.New("--recovery-code is missing; if it is lost, " + instead)
		}
		if backup, err = backup.Unsealed(code); err != nil {
			return nil, err
		}
	}
	if !backup.Secured() {
		return nil, errors.New("it is of an open cluster; " + instead)
	}
	return backup, nil
}

// certify has the backup's authority sign for m as a server, and returns its row.
func (a *Agent) certify(m *trust.Member, backup *state.Snapshot) (state.TrustedNode, error) {
	public, err := m.PublicKey()
	if err != nil {
		return state.TrustedNode{}, err
	}
	ring := backup.Keyring()
	*m = trust.Member{
		NodeID: m.NodeID, Key: m.Key, WebKey: m.WebKey, Server: true, Authorities: [][]byte{ring.Certificate},
		Links: ring.Links, GossipKeys: [][]byte{ring.GossipKey}, RecoveryCode: backup.RecoveryCode(),
	}
	authority := trust.Authority{Certificate: ring.Certificate, Key: ring.Key}
	m.Certificate, err = authority.Sign(public, m.NodeID, true)
	return state.TrustedNode{NodeID: m.NodeID, Name: a.cfg.Name, Key: trust.Fingerprint(public), Server: true}, err
}

// noneServes refuses while a server of the cluster answers: somebody who only tries a backup would take its nodes away.
func (a *Agent) noneServes(ctx context.Context, m *trust.Member, backup *state.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, knockFor)
	defer cancel()
	var all errgroup.Group
	for member := range backup.TrustedNodes() {
		addr := member.PeerAddr
		if n := backup.Node(member.NodeID); n != nil {
			addr = n.PeerAddr
		}
		if !member.Server || addr == "" {
			continue
		}
		all.Go(func() error {
			c, err := newGuard(m).dial(ctx, a.network, addr, true)
			if err != nil {
				return nil
			}
			closeQuietly(c)
			return fmt.Errorf("--restore: server %s of this cluster answers at %s; use `drover operator snapshot "+
				"restore` or `drover operator recover` there, or stop its agent if it has lost its log", member.Name,
				addr)
		})
	}
	return all.Wait()
}

// seekNodes has this agent look for the backup's nodes, which may not know its address.
func (a *Agent) seekNodes(backup *state.Snapshot) error {
	path := a.self.dir.Path(membersFile)
	kept, _ := readMembers(path) // what it knew is of help, and not needed
	for n := range backup.Nodes() {
		addr := net.JoinHostPort(n.HostIP, strconv.Itoa(a.cfg.Ports.Serf))
		if n.Status != state.NodeStatusDown && n.HostIP != "" && !slices.Contains(kept.Members, addr) &&
			len(kept.Members) < rememberMembers {
			kept.Members = append(kept.Members, addr)
		}
	}
	return writeMembers(path, kept)
}
