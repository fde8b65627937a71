package server

import (
	"cmp"
	"context"
	"io"
	"os"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/upgrade/upgradeleader"
)

// uploadLifetime is how long a server keeps an uploaded file that no upgrade uses.
const uploadLifetime = time.Hour

func (t *term) newUpgrades() *upgradeleader.Controller {
	s := t.s
	return upgradeleader.New(upgradeleader.Config{
		Term: t.number, Snapshot: s.store.Snapshot, Now: t.clock.Now, Servers: s.upgradeServers, Peer: s.peers.To,
		VerifyLeader: s.VerifyLeader, Files: upgrade.FilesOf(s.cfg.DataDir),
		Commit: func(ctx context.Context, cmd state.Command) error {
			_, _, err := s.commit(ctx, cmd)
			return err
		},
	})
}

// manageUpgrades carries out the cluster's upgrade until ctx is canceled.
func (t *term) manageUpgrades(ctx context.Context) error {
	for pause.Aligned(ctx, upgradeleader.Interval) == nil {
		t.observe(ctx, "continue the upgrade", t.upgrades.Pass(ctx))
	}
	return ctx.Err()
}

// upgradeServers returns the servers in the Raft configuration, as the leader sees them.
func (s *Server) upgradeServers() (servers []upgradeleader.Machine) {
	versions := map[string]string{}
	for _, m := range s.members.AliveServers() {
		versions[m.Tags.ID] = m.Tags.Version
	}

	for _, p := range s.raft.Peers() {
		isLeader := p.ID == s.cfg.NodeID
		caughtUp := isLeader || s.raft.CaughtUp(p.ID)
		servers = append(servers, upgradeleader.Machine{
			ID: p.ID, Name: cmp.Or(s.members.NameOf(p.ID), p.ID), Addr: p.Addr, Version: versions[p.ID],
			Server: true, Voter: p.Voter, Leader: isLeader, CaughtUp: caughtUp,
			Down: !caughtUp && !s.members.Alive(p.ID) && p.LastContact > deadAfter,
		})
	}
	return servers
}

// Upgrades returns the API's access to upgrades.
func (s *Server) Upgrades() apiserver.Upgrades { return serverUpgrades{s} }

type serverUpgrades struct{ s *Server }

// Plan implements apiserver.Upgrades.
func (u serverUpgrades) Plan(ctx context.Context, req *api.UpgradeRequest) (*api.UpgradePlan, error) {
	t, err := u.s.leaderTerm()
	if err != nil {
		return nil, err
	}
	return t.upgrades.Plan(ctx, req), nil
}

// Prepare implements apiserver.Upgrades.
func (u serverUpgrades) Prepare(ctx context.Context, req *api.UpgradeRequest) (*state.Upgrade, error) {
	t, err := u.s.leaderTerm()
	if err != nil {
		return nil, err
	}
	return t.upgrades.Prepare(ctx, req)
}

// Store implements apiserver.Upgrades.
func (u serverUpgrades) Store(digest string, content io.Reader) error {
	var used []state.UpgradeFile
	if current := u.s.store.Snapshot().Upgrade(); current != nil {
		used = current.Files
	}

	files := upgrade.FilesOf(u.s.cfg.DataDir)
	if err := errs.First(files.Prune(time.Now().Add(-uploadLifetime), used), u.s.agent.Writable()); err != nil {
		return err
	}
	return files.Put(digest, content)
}

// Open implements apiserver.Upgrades.
func (u serverUpgrades) Open(digest string) (*os.File, error) {
	return os.Open(upgrade.FilesOf(u.s.cfg.DataDir).Path(digest))
}
