package api

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// UpgradeOrder is the state that the leader wants an agent to have. Without an ID, it only requests an UpgradeReport.
type UpgradeOrder struct {
	NodeID string // of the agent; another one may have taken its address

	ID, Origin string `json:",omitempty"` // see state.Upgrade
	// Generation and Index identify the state that the order derives from. An agent ignores older orders.
	Generation, Index uint64 `json:",omitempty"`

	Files        []state.UpgradeFile `json:",omitempty"`
	Servers      []string            `json:",omitempty"` // peer addresses from which to download the files
	Level        int                 `json:",omitempty"` // the feature level that the binary must support
	ReadyTimeout time.Duration       `json:",omitempty"`
	Rollback     bool                `json:",omitempty"`

	Step UpgradeStep `json:",omitempty"`
	// EndLeaseExtension means that the leader no longer extends the leases of the node's singletons.
	EndLeaseExtension bool `json:",omitempty"`
}

// UpgradeStep is how far an agent may proceed with an UpgradeOrder. With "", it starts nothing.
type UpgradeStep string

// Values of UpgradeStep.
const (
	UpgradeStepVerify  UpgradeStep = "verify"  // download the files, and have the binary validate the configuration
	UpgradeStepRestart UpgradeStep = "restart" // also install the binary, and restart with it
	UpgradeStepClean   UpgradeStep = "clean"   // delete the files and the previous binary
)

// UpgradeReport describes an agent and its progress.
type UpgradeReport struct {
	Version string
	Digest  string // of the running binary
	Size    int64  // of the running binary
	Arch    string
	Format  string `json:",omitempty"` // of the package that the binary belongs to
	// Refusal is why the agent must be upgraded by hand.
	Refusal string `json:",omitempty"`
	// DataFree and InstallFree are the usable bytes in the data directory and in the directory of the binary.
	DataFree, InstallFree int64

	// ID is that of the UpgradeOrder that Status refers to, or "" if the agent has no files of an upgrade.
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
func (r *UpgradeReport) Runs(files []state.UpgradeFile) bool {
	return slices.ContainsFunc(files, func(f state.UpgradeFile) bool { return f.Digest == r.Digest })
}

// Needs returns the files that an agent installs: the binary, and the package if it was installed from one.
func (r *UpgradeReport) Needs(files []state.UpgradeFile) ([]state.UpgradeFile, error) {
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
func (r *UpgradeReport) CheckSpace(files []state.UpgradeFile) error {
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

// NodeUpgrade gives another agent an order, and returns its progress.
func (c *Client) NodeUpgrade(ctx context.Context, order *UpgradeOrder) (*UpgradeReport, error) {
	return callInto[UpgradeReport](ctx, c, apiCall{route: "node-protocol.upgrade", body: order})
}

// NodeUpgradeFile downloads a file from a server. The caller must close the reader.
func (c *Client) NodeUpgradeFile(ctx context.Context, digest string) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "node-protocol.upgrade.file", id: digest})
}
