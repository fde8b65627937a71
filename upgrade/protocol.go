package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// Limits and defaults of an upgrade.
const (
	MaxFileBytes        = 1 << 30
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

// Order is the state that the leader wants an agent to have. Without an ID, it only requests a Report.
type Order struct {
	NodeID string // of the agent; another one may have taken its address

	ID, Origin string `json:",omitempty"` // see state.Upgrade
	// Generation and Index identify the state that the order derives from. An agent ignores older orders.
	Generation, Index uint64 `json:",omitempty"`

	Files        []state.UpgradeFile `json:",omitempty"`
	Servers      []string            `json:",omitempty"` // peer addresses from which to download the files
	Level        int                 `json:",omitempty"` // the feature level that the binary must support
	ReadyTimeout time.Duration       `json:",omitempty"`
	Rollback     bool                `json:",omitempty"`

	Step Step `json:",omitempty"`
	// EndLeaseExtension means that the leader no longer extends the leases of the node's singletons.
	EndLeaseExtension bool `json:",omitempty"`
}

// Step is how far an agent may proceed with an Order. With "", it starts nothing.
type Step string

// Values of Step.
const (
	StepVerify  Step = "verify"  // download the files, and have the binary validate the configuration
	StepRestart Step = "restart" // also install the binary, and restart with it
	StepClean   Step = "clean"   // delete the files and the previous binary
)

// Report describes an agent and its progress.
type Report struct {
	Version string
	Digest  string // of the running binary
	Size    int64  // of the running binary
	Arch    string
	Format  string `json:",omitempty"` // of the package that the binary belongs to
	// Refusal is why the agent must be upgraded by hand.
	Refusal string `json:",omitempty"`
	// DataFree and InstallFree are the usable bytes in the data directory and in the directory of the binary.
	DataFree, InstallFree int64

	// ID is that of the Order that Status refers to, or "" if the agent has no files of an upgrade.
	ID         string                  `json:",omitempty"`
	Status     state.UpgradeNodeStatus `json:",omitempty"` // verified, restarting, done or failed
	Reason     string                  `json:",omitempty"` // why it has failed
	NewVersion string                  `json:",omitempty"` // of the binary that was verified

	// LeasesExtended means that the node holds an extended lease of a singleton.
	LeasesExtended bool `json:",omitempty"`
	// HasFiles means that the agent stores a binary or a package. A server may do so without an ID.
	HasFiles bool `json:",omitempty"`
}

// Runs reports whether the agent runs one of the files.
func (r *Report) Runs(files []state.UpgradeFile) bool {
	return slices.ContainsFunc(files, func(f state.UpgradeFile) bool { return f.Digest == r.Digest })
}

// Needs returns the files that an agent installs: the binary, and the package if it was installed from one.
func (r *Report) Needs(files []state.UpgradeFile) ([]state.UpgradeFile, error) {
	var needed []state.UpgradeFile
	for _, format := range slices.Compact([]string{"", r.Format}) {
		i := slices.IndexFunc(files, func(f state.UpgradeFile) bool { return f.Arch == r.Arch && f.Format == format })
		switch {
		case i >= 0:
			needed = append(needed, files[i])
		case format == "":
			return nil, fmt.Errorf("the upgrade has no binary for linux/%s; use a release that has one", r.Arch)
		default:
			return nil, fmt.Errorf("the agent was installed from a package, and the upgrade has no .%s file for %s; "+
				"use a release that has one", format, r.Arch)
		}
	}
	return needed, nil
}

// CheckSpace returns an error unless the agent can store files, a copy of its binary and of its package, and can
// install a binary of their size.
func (r *Report) CheckSpace(files []state.UpgradeFile) error {
	data, install := r.Size, r.Size
	if r.Format != "" {
		data += r.Size
	}
	for _, f := range files {
		data, install = data+f.Size, max(install, f.Size)
	}

	switch {
	case r.DataFree < data+install: // both directories are usually on one disk
		return fmt.Errorf("its data directory needs %d MiB of free space, and has %d MiB", (data+install)>>20+1,
			r.DataFree>>20)
	case r.InstallFree < install:
		return fmt.Errorf("the directory of its binary needs %d MiB of free space, and has %d MiB", install>>20+1,
			r.InstallFree>>20)
	}
	return nil
}

// ErrRestart is the error with which an agent stops, so that its process can continue with another binary.
var ErrRestart = errors.New("the agent restarts for an upgrade")

// Installer replaces the binary of an agent's process.
type Installer interface {
	// Run carries out orders until ctx is canceled, or until it returns ErrRestart.
	Run(ctx context.Context, agent Agent) error
	// Sync replaces the order, unless that has no ID, and returns without waiting for it.
	Sync(ctx context.Context, order Order) (*Report, error)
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
