package upgrade

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Limits and defaults of an upgrade.
const (
	MaxFiles            = 16
	MaxBatchSize        = 500
	MinReadyTimeout     = 20 * time.Second
	MaxReadyTimeout     = 30 * time.Minute
	DefaultReadyTimeout = 2 * time.Minute
	// MinReadyTime is how long a new agent must stay ready before it counts as upgraded.
	MinReadyTime = 10 * time.Second
	// InstallTimeout limits the work of a package manager, including the wait for its lock.
	InstallTimeout = time.Minute
	// MaxLeaseExtension limits how much one renewal extends a singleton's lease. A restored cluster may wait that long.
	MaxLeaseExtension = 4 * time.Minute
)

// ErrRestart is the error with which an agent stops, so that its process can continue with another binary.
var ErrRestart = errors.New("the agent restarts for an upgrade")

// Installer replaces the binary of an agent's process.
type Installer interface {
	// Run carries out orders until ctx is canceled, or until it returns ErrRestart.
	Run(ctx context.Context, agent Agent) error
	// Sync replaces the order, unless that has no ID, and returns without waiting for it.
	Sync(ctx context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error)
}

// Agent is what an Installer needs from the running agent.
type Agent struct {
	Server bool
	// Ready returns why the agent is not working normally, or nil.
	Ready func() error
	// Failing returns the agent's conditions that a faulty binary could cause.
	Failing func() []state.Condition
	// Download stores a file in the agent's Files.
	Download func(ctx context.Context, f state.UpgradeFile, servers []string) error
	// SaveSnapshot saves the cluster's state on a server.
	SaveSnapshot func() error
}
