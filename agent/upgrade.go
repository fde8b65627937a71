package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/upgrade"
)

// downloadStallTimeout is how long the download of an upgrade's file may make no progress.
const downloadStallTimeout = 20 * time.Second

// runInstaller carries out the leader's orders for an upgrade until ctx is canceled or the agent must restart.
func (a *Agent) runInstaller(ctx context.Context) error {
	return a.opts.Installer.Run(ctx, upgrade.Agent{
		Server: a.server != nil, Ready: a.checkReady, Failing: a.failingSubsystems,
		Download: a.downloadUpgradeFile, SaveSnapshot: a.saveUpgradeSnapshot,
	})
}

// syncUpgrade passes an order to the installer, unless this node refuses upgrades.
func (a *Agent) syncUpgrade(ctx context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error) {
	if order.NodeID != a.NodeID() {
		return nil, api.NewError(api.CodeConflict, "", "the order is for node %.40s, not this one", order.NodeID)
	}

	refusal := a.Config().RefusesUpgrades(a.Secured())
	if refusal != "" && order.Step != api.UpgradeStepClean {
		order.Step = ""
	}

	report := &api.UpgradeReport{Refusal: "the agent is part of another program"}
	if a.opts.Installer != nil {
		var err error
		if report, err = a.opts.Installer.Sync(ctx, order); err != nil {
			return nil, api.NewError(api.CodeUnavailable, "", "%s", err)
		}
	}

	report.Version, report.HasFiles = a.opts.Version, !upgrade.FilesOf(a.cfg.DataDir).Empty()
	if refusal != "" {
		report.Refusal = refusal
	}
	if a.client != nil {
		report.LeasesExtended = a.client.LeasesExtended(order.EndLeaseExtension)
	}
	return report, nil
}

// checkReady returns why a role of this agent does not take part in the cluster.
func (a *Agent) checkReady() error {
	health := a.Health()
	for _, role := range []*api.RoleHealth{health.Server, health.Client} {
		if role != nil && !role.OK {
			return errors.New(role.Message)
		}
	}

	if a.server != nil && !a.server.Replicating() {
		return errors.New("the server has not received the Raft log")
	}
	return nil
}

// failingSubsystems returns the conditions that depend on this node alone, such as those of its drivers and network.
func (a *Agent) failingSubsystems() []state.Condition {
	return slices.DeleteFunc(a.conditions.List(), func(c state.Condition) bool {
		return !condition.KindOf(c.Code).InFingerprint && c.Code != state.ConditionStateDiverged
	})
}

// downloadUpgradeFile stores a file from the first server that has it.
func (a *Agent) downloadUpgradeFile(ctx context.Context, f state.UpgradeFile, servers []string) error {
	err := errors.New("no other server is reachable")
	for _, addr := range servers {
		if err = a.downloadFrom(ctx, addr, f.Digest); err == nil {
			return nil
		}
	}
	return fmt.Errorf("download the file %.19s: %w", f.Digest, err)
}

func (a *Agent) downloadFrom(ctx context.Context, addr, digest string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(downloadStallTimeout, func() { cancel(fmt.Errorf("the download from %s stalled", addr)) })
	defer stall.Stop()

	body, err := a.peers.Server(addr).NodeUpgradeFile(ctx, digest)
	if err != nil {
		return err
	}
	defer body.Close()
	return upgrade.FilesOf(a.cfg.DataDir).Put(digest, io.TeeReader(body, timerResetter{stall}))
}

// timerResetter postpones the timer of a stalled download with each write.
type timerResetter struct{ *time.Timer }

func (t timerResetter) Write(p []byte) (int, error) {
	t.Reset(downloadStallTimeout)
	return len(p), nil
}

func (a *Agent) saveUpgradeSnapshot() error {
	if err := a.checkReady(); err != nil {
		return err
	}
	path := filepath.Join(a.cfg.DataDir, upgrade.SnapshotFile)
	return atomicfile.WriteFunc(path, atomicfile.Options{Sync: true}, a.server.Store().Snapshot().Backup)
}
