package apiserver

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// Upgrades prepares upgrades of the cluster's agents. Errors that the caller should see are of type *api.Error.
type Upgrades interface {
	// Plan inspects every agent. It is only used on the leader.
	Plan(ctx context.Context, req *api.UpgradeRequest) (*api.UpgradePlan, error)
	// Prepare checks the servers and the uploaded files, and returns the row to store. It is only used on the leader.
	Prepare(ctx context.Context, req *api.UpgradeRequest) (*state.Upgrade, error)
	// Store stores a file, or returns upgrade.ErrDigest.
	Store(digest string, content io.Reader) error
	// Open opens a stored file.
	Open(digest string) (*os.File, error)
}

// maxUpgradeSource limits the length of api.UpgradeRequest.Source.
const maxUpgradeSource = 2048

func upgradeHandlers() handlers {
	return handlers{
		"upgrade.read":               read(readUpgrade, nil),
		"upgrade.plan":               requireUpgrades(withBody(planUpgrade)),
		"upgrade.upload":             requireUpgrades(respond(uploadUpgradeFile)),
		"upgrade.start":              requireUpgrades(withBody(startUpgrade)),
		"upgrade.finalize":           requireUpgrades(respond(finalizeUpgrade)),
		"upgrade.rollback":           requireUpgrades(respond(rollBackUpgrade)),
		"node-protocol.upgrade":      withPeerBody(syncUpgrade),
		"node-protocol.upgrade.file": requireUpgrades(sendUpgradeFile),
	}
}

func requireUpgrades(next handler) handler {
	return func(c *call) error {
		if c.s.b.Upgrades == nil {
			return api.NewError(api.CodeUnavailable, "use a server", "this agent does not manage upgrades")
		}
		return next(c)
	}
}

func readUpgrade(_ *call, snap *state.Snapshot) (*state.Upgrade, error) {
	if snap.Upgrade() == nil {
		return nil, api.NewError(api.CodeNotFound, "start one with `drover upgrade --from`",
			"the cluster has had no upgrade")
	}

	u := *snap.Upgrade()
	u.StartedAt, u.UpdatedAt = snap.Date(u.StartedAt), snap.Date(u.UpdatedAt)
	u.Nodes = slices.Clone(u.Nodes)
	for i := range u.Nodes {
		n := &u.Nodes[i]
		n.Since, n.LeasesUntil = snap.Date(n.Since), snap.Date(n.LeasesUntil)
	}
	return &u, nil
}

func planUpgrade(c *call, req *api.UpgradeRequest) (*api.UpgradePlan, error) {
	if err := checkUpgradeRequest(req); err != nil {
		return nil, err
	}
	return c.s.b.Upgrades.Plan(c.ctx, req)
}

// checkUpgradeRequest validates a request and fills in its timeout.
func checkUpgradeRequest(req *api.UpgradeRequest) error {
	if req.ReadyTimeout == 0 {
		req.ReadyTimeout = upgrade.DefaultReadyTimeout
	}

	switch {
	case len(req.Files) == 0 || len(req.Files) > upgrade.MaxFiles:
		return api.NewError(api.CodeInvalid, "", "an upgrade needs 1 to %d files", upgrade.MaxFiles)
	case len(req.Source) > maxUpgradeSource:
		return api.NewError(api.CodeInvalid, "", "the source exceeds %d bytes", maxUpgradeSource)
	case req.BatchSize < 0 || req.BatchSize > upgrade.MaxBatchSize:
		return api.NewError(api.CodeInvalid, "", "the batch size must be from 1 to %d", upgrade.MaxBatchSize)
	case req.ReadyTimeout < upgrade.MinReadyTimeout || req.ReadyTimeout > upgrade.MaxReadyTimeout:
		return api.NewError(api.CodeInvalid, "", "the ready timeout must be from %s to %s", upgrade.MinReadyTimeout,
			upgrade.MaxReadyTimeout)
	}

	for i, f := range req.Files {
		sameKind := func(o state.UpgradeFile) bool { return o.Arch == f.Arch && o.Format == f.Format }
		switch {
		case !state.ValidDigest(f.Digest):
			return api.NewError(api.CodeInvalid, "", "file %d: %.100q is not a SHA-256 digest", i+1, f.Digest)
		case f.Size <= 0 || f.Size > api.MaxUpgradeFileBytes:
			return api.NewError(api.CodeInvalid, "", "file %d must have 1 to %d bytes", i+1, api.MaxUpgradeFileBytes)
		case f.Arch == "" || len(f.Arch) > 16 || !slices.Contains([]string{"", "deb", "rpm"}, f.Format):
			return api.NewError(api.CodeInvalid, "", `file %d needs an Arch, and the Format "deb", "rpm" or none`, i+1)
		case slices.ContainsFunc(req.Files[:i], sameKind):
			return api.NewError(api.CodeInvalid, "", "file %d has the Arch and Format of an earlier one", i+1)
		}
	}
	return nil
}

func uploadUpgradeFile(c *call) (*api.WriteResponse, error) {
	if !state.ValidDigest(c.id()) {
		return nil, api.NewError(api.CodeInvalid, "", "%.100q is not a SHA-256 digest", c.id())
	}

	body := &bodyReader{r: c.in}
	switch err := c.s.b.Upgrades.Store(c.id(), body); {
	case body.err != nil:
		return nil, c.bodyError(body.err)
	case errors.Is(err, upgrade.ErrDigest):
		return nil, api.NewError(api.CodeInvalid, "download it again", "%s", err)
	case err != nil:
		return nil, api.NewError(api.CodeUnavailable, "", "the leader cannot store the file: %s", err)
	}

	c.audit("file "+c.id(), nil)
	return &api.WriteResponse{}, nil
}

func startUpgrade(c *call, req *api.UpgradeRequest) (*api.WriteResponse, error) {
	if err := checkUpgradeRequest(req); err != nil {
		return nil, err
	}

	// A retry must reach the log, which has its first result, although the servers are restarting by now.
	u := &state.Upgrade{Source: req.Source}
	if current := c.s.b.State.Snapshot().Upgrade(); current == nil || !current.Active() {
		var err error
		if u, err = c.s.b.Upgrades.Prepare(c.ctx, req); err != nil {
			return nil, err
		}
	}

	u.ID = api.NewRequestID()
	return c.commit(state.StartUpgrade{RequestID: c.requestID, Upgrade: *u, Time: c.s.b.Now()})
}

// finalizeWait ends before a forwarded write times out. A server that is down can hold the level back for longer.
const finalizeWait = api.LeaderWait - time.Second

// finalizeUpgrade waits for the feature level to rise, so that the caller's next request follows the new rules.
func finalizeUpgrade(c *call) (*api.WriteResponse, error) {
	out, err := c.commit(state.EndUpgrade{RequestID: c.requestID, Time: c.s.b.Now()})
	if err == nil {
		c.awaitMaxLevel(finalizeWait - time.Since(c.start))
	}
	return out, err
}

// awaitMaxLevel waits until the cluster has the feature level of this build, for at most timeout.
func (c *call) awaitMaxLevel(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()

	for reached := false; !reached && ctx.Err() == nil; {
		w := c.s.b.State.Watch(state.KeyIndex())
		if reached = c.s.b.State.Snapshot().Level() >= state.MaxLevel; !reached {
			select {
			case <-w.C():
			case <-ctx.Done():
			}
		}
		w.Stop()
	}
}

func rollBackUpgrade(c *call) (*api.WriteResponse, error) {
	return c.commit(state.EndUpgrade{RequestID: c.requestID, RollbackID: api.NewRequestID(), Time: c.s.b.Now()})
}

func syncUpgrade(c *call, order *api.UpgradeOrder) (*api.UpgradeReport, error) {
	if c.s.b.SyncUpgrade == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent cannot be upgraded")
	}
	for _, f := range order.Files {
		if !state.ValidDigest(f.Digest) { // it names a file
			return nil, api.NewError(api.CodeInvalid, "", "%.100q is not a SHA-256 digest", f.Digest)
		}
	}
	return c.s.b.SyncUpgrade(c.ctx, *order)
}

func sendUpgradeFile(c *call) error {
	if !state.ValidDigest(c.id()) {
		return api.NewError(api.CodeInvalid, "", "%.100q is not a SHA-256 digest", c.id())
	}
	f, err := c.s.b.Upgrades.Open(c.id())
	if err != nil {
		return api.NewError(api.CodeNotFound, "", "this server does not have the file: %s", err)
	}
	defer f.Close()

	c.w.Header().Set("Content-Type", "application/octet-stream")
	c.setHeaders(c.w.Header())
	_, _ = io.Copy(c.w, f) // the receiver verifies the digest
	return nil
}
