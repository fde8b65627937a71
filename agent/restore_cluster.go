package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/agent/server"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/nodes/machineid"
	"github.com/drover-io/drover/state"
)

// restoreCluster makes this agent the only server of the cluster in a snapshot. The other members trust it because the
// snapshot's CA signs its certificate. m holds the agent's existing keys and is nil on a new machine.
func (a *Agent) restoreCluster(ctx context.Context, m *trust.Member, membership *Membership) (*trust.Member, error) {
	if a.self.dir.hasLog() {
		return nil,
			fmt.Errorf("--restore: this server already has a Raft log; start it without --restore, or move %s away",
				a.self.dir.Path(datadir.LogDir))
	}
	var err error
	if m == nil {
		if m, err = trust.Newcomer(a.self.id.NodeID); err != nil {
			return nil, err
		}
	}
	backup, err := membership.savedState(m)
	if err != nil {
		return nil, fmt.Errorf("--restore %s: %w", membership.Restore, err)
	}
	if membership.Backup == nil {
		backup = a.keepRevocations(backup, membership.Restore, m.RecoveryCode)
	}
	if own := a.self.ClusterID(); own != "" && own != backup.ClusterID() {
		return nil, fmt.Errorf("--restore: %s belongs to cluster %s, but the snapshot belongs to cluster %s; use an "+
			"empty data directory",
			a.cfg.DataDir, own, backup.ClusterID())
	}
	self, err := a.certify(m, backup)
	if err != nil {
		return nil, err
	}
	adv, err := a.cfg.AdvertiseAddrs()
	if err != nil {
		return nil, err
	}

	if a.restoresInPlace(backup, self, adv.RPC) {
		err = a.checkNoServerRunning(ctx, m, backup)
	} else {
		backup, err = backup.AsPassive(self.NodeID)
	}
	if err != nil {
		return nil, err
	}
	m.GossipKeys[0] = backup.MemberGossipKey(m.GossipKeys[0])

	if fetched := membership.Backup; fetched != nil {
		if backup, err = backup.WithRestores(fetched.Backup, self, membership.LostNodes); err != nil {
			return nil, fmt.Errorf("--restore %s: %w", membership.Restore, err)
		}
		if err := server.ImportAudit(a.cfg.DataDir, fetched.AuditLogs); err != nil { // the cluster matters more
			a.log.Error("the restored audit log is incomplete; the backup still has it", "error", err)
		}
	}

	// Write the Raft log last: until it exists, the restore can be repeated.
	if err := errors.Join(a.writeKeys(m), a.forgetFormerMembers(backup)); err != nil {
		return nil, err
	}
	if err := server.Refound(a.cfg.DataDir, backup, self, adv.RPC); err != nil {
		return nil, err
	}
	membership.Backup = nil
	a.log.Warn("restored the cluster from a snapshot", "passive", backup.Passive(),
		"cluster", backup.ClusterID(), "jobs", backup.JobCount(), "nodes", backup.NodeCount())
	return m, nil
}

// savedState returns the unsealed state to restore. own holds the agent's existing keys.
func (m *Membership) savedState(own *trust.Member) (*state.Snapshot, error) {
	if m.Backup == nil {
		return openBackup(m.Restore, cmp.Or(m.RecoveryCode, own.RecoveryCode))
	}
	saved, err := withLocation(m.Backup)
	if err != nil || saved.Secured() {
		return saved, err
	}

	// The backup is from an open cluster, but new machines can join only a secure one.
	keys, err := trust.Founder(own.NodeID)
	if err != nil {
		return nil, err
	}
	return saved.WithKeyring(state.Keyring{
		Certificate: keys.Authority.Certificate, Key: keys.Authority.Key, GossipKey: keys.GossipKeys[0],
	}), nil
}

// withLocation returns the state of a backup with the location, credentials and code that have just worked. Those in
// the state may have changed since.
func withLocation(f *backup.Fetched) (*state.Snapshot, error) {
	key := f.State.NewestDataKey()
	if key == nil {
		return nil, errors.New("the backup has no data key")
	}

	credentials, err := json.Marshal(f.From.Credentials)
	seal := func(name string, secret []byte) state.SealedKey {
		sealed, sealErr := trust.Seal(key.Key, name, secret)
		err = errors.Join(err, sealErr)
		return state.SealedKey{Sealed: sealed, DataKey: key.ID}
	}

	s := f.State.BackupSettings()
	s.Location, s.Region, s.CACert = f.From.Location, f.From.Region, f.From.CACert
	s.Password = seal(state.SealedBackupPassword, []byte(f.Code))
	s.Credentials = state.SealedKey{}
	if f.From.Credentials.AccessKeyID != "" {
		s.Credentials = seal(state.SealedBackupCredentials, credentials)
	}
	if err != nil {
		return nil, err
	}
	return f.State.WithBackups(s, append(f.Earlier, f.Backup), f.Code)
}

// openBackup reads the snapshot of a secure cluster and decrypts its keys.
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
	const instead = "create a new cluster and run `drover operator snapshot restore`"
	if backup.HasSealedKeys() {
		if code == "" {
			return nil, errors.New("--recovery-code is required; if the code is lost, " + instead)
		}
		if backup, err = backup.Unsealed(code); err != nil {
			return nil, err
		}
	}
	if !backup.Secured() {
		return nil, errors.New("the snapshot is from an open cluster; " + instead)
	}
	return backup, nil
}

// certify signs a server certificate for m with the snapshot's CA and returns the member's row.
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

// restoresInPlace reports whether this machine is a server of the backup, and not a copy of one. Its user has removed
// the original's Raft log, so this is no rehearsal, and the tasks on it are the original's.
func (a *Agent) restoresInPlace(backup *state.Snapshot, self state.TrustedNode, addr string) bool {
	if backup.Passive() || !backup.Trusts(self.NodeID, self.Key, true) {
		return false
	}

	here := a.machine()
	if here == nil {
		return true
	}
	here.PeerAddr = addr
	record, err := machineid.Load(a.cfg.DataDir)
	owner := record.Owner
	return err == nil && owner.PeerAddr == addr && here.Difference(owner) == "" && !here.LacksCardOf(owner)
}

// checkNoServerRunning returns an error if a server of the snapshot's cluster is reachable. Otherwise the restore
// would take over the nodes of the live cluster.
func (a *Agent) checkNoServerRunning(ctx context.Context, m *trust.Member, backup *state.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, discoverTimeout)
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
			c, err := newPeerTLS(m).dial(ctx, a.network.Dial, addr, true)
			if err != nil {
				return nil
			}
			closeQuietly(c)
			return fmt.Errorf("--restore: server %s of this cluster is running at %s; run `drover operator snapshot "+
				"restore` or `drover operator recover` on it, or stop its agent if it has lost its Raft log",
				member.Name,
				addr)
		})
	}
	return all.Wait()
}

// forgetFormerMembers keeps a passive cluster from contacting the members that a used data directory lists.
func (a *Agent) forgetFormerMembers(backup *state.Snapshot) error {
	if !backup.Passive() {
		return nil
	}

	if known := a.sites.known.Load(); known != nil {
		a.sites.known.Store(&savedSite{Location: known.Location})
	}
	return errors.Join(a.saveSite(), writeMembers(a.self.dir.Path(membersFile), savedMembers{}))
}

// passive reports whether this agent is a server of a passive cluster.
func (a *Agent) passive() bool {
	return a.opened.Load() && a.server != nil && a.server.Store().Snapshot().Passive()
}

// restoredNodes returns the probable gossip addresses of the missing nodes of a restored cluster. They may not know
// this server's address.
func (m *members) restoredNodes() (addrs []string) {
	if m.a.server == nil || m.a.server.Store().Snapshot().Generation() == 0 {
		return nil
	}

	for n := range m.a.server.Store().Snapshot().Nodes() {
		expected := n.Status != state.NodeStatusDown && n.HostIP != "" && n.Site == m.a.cfg.Site
		if expected && !m.Alive(n.ID) && len(addrs) < maxSavedMembers {
			addrs = append(addrs, net.JoinHostPort(n.HostIP, strconv.Itoa(m.a.cfg.Ports.Serf)))
		}
	}
	return addrs
}
