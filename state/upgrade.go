package state

import (
	"cmp"
	"slices"
	"time"
)

// Upgrade is the cluster's latest upgrade of its agents, or its rollback. From level 5 on.
type Upgrade struct {
	// ID identifies this attempt. A rollback has its own.
	ID string
	// Origin is the ID of the first attempt, if later ones replaced it after a failure. A rollback returns to the
	// binaries from before it.
	Origin string

	Source       string // where the files came from, for display
	Version      string `json:",omitempty"` // of the new binaries; "" until a node has reported it
	Files        []UpgradeFile
	BatchSize    int           // workers that restart at the same time
	ReadyTimeout time.Duration // how long a new agent may take to become ready

	Status   UpgradeStatus
	Rollback bool          `json:",omitempty"` // the nodes return to their previous binaries
	Reason   string        `json:",omitempty"` // why the upgrade has failed or is waiting
	Nodes    []UpgradeNode // ordered by ID

	Level      int    // the cluster's feature level at the start
	Generation uint64 `json:",omitempty"` // the restore generation in which this attempt started
	StartedAt  int64  // cluster time
	UpdatedAt  int64  // cluster time

	CreateIndex uint64
	ModifyIndex uint64
}

// UpgradeStatus is the status of an Upgrade.
type UpgradeStatus string

// Values of UpgradeStatus.
const (
	UpgradePreparing UpgradeStatus = "preparing" // nodes verify the files and their configuration; none restarts
	UpgradeRunning   UpgradeStatus = "running"
	UpgradeComplete  UpgradeStatus = "complete" // only unreachable nodes and those for manual upgrades remain
	UpgradeFailed    UpgradeStatus = "failed"   // no further node restarts
	UpgradeFinalized UpgradeStatus = "finalized"
)

// UpgradeFile is a binary or a package for Linux.
type UpgradeFile struct {
	Arch   string // as in GOARCH
	Format string `json:",omitempty"` // "deb" or "rpm"; "" for a binary
	Digest string // "sha256:" and 64 hexadecimal digits
	Size   int64  // bytes
}

// UpgradeNode is the progress of one agent, which may be a server without the client role.
type UpgradeNode struct {
	ID     string
	Name   string
	Server bool `json:",omitempty"`

	From    string `json:",omitempty"` // the agent's version before this attempt
	Version string `json:",omitempty"` // the version that it last reported

	Status      UpgradeNodeStatus
	Since       int64  `json:",omitempty"` // cluster time at which Status last changed
	Reason      string `json:",omitempty"` // why the status is failed or manual
	Unreachable bool   `json:",omitempty"` // the upgrade does not wait for the node, and includes it when it returns
	Cleaned     bool   `json:",omitempty"` // the node has deleted the files of an upgrade that has ended

	// ExtendLeases makes the leader extend the leases of the node's singletons, up to the cluster time LeasesUntil.
	// The leader fences none of them before that time, which it resets once the node holds no extended lease.
	ExtendLeases bool  `json:",omitempty"`
	LeasesUntil  int64 `json:",omitempty"`
}

// UpgradeNodeStatus is the status of an UpgradeNode.
type UpgradeNodeStatus string

// Values of UpgradeNodeStatus.
const (
	UpgradeNodePending    UpgradeNodeStatus = "pending"
	UpgradeNodeVerified   UpgradeNodeStatus = "verified" // the binary has accepted the node's configuration
	UpgradeNodeRestarting UpgradeNodeStatus = "restarting"
	UpgradeNodeDone       UpgradeNodeStatus = "done"
	UpgradeNodeFailed     UpgradeNodeStatus = "failed"
	UpgradeNodeManual     UpgradeNodeStatus = "manual" // the agent is too old or refuses upgrades
	UpgradeNodeRemoved    UpgradeNodeStatus = "removed"
)

// upgradeKey is the key of the table's single row.
const upgradeKey = "upgrade"

func upgradeTable() tableSpec[Upgrade] {
	return tableSpec[Upgrade]{
		name: "upgrade", key: func(*Upgrade) string { return upgradeKey },
		backup:   backupEncrypted, // a restore must neither install a binary nor forget an extended lease
		indexes:  func(u *Upgrade) (*uint64, *uint64) { return &u.CreateIndex, &u.ModifyIndex },
		times:    func(u *Upgrade) []int64 { return []int64{u.StartedAt, u.UpdatedAt} },
		commands: []commandKind{command[StartUpgrade](), command[UpdateUpgrade](), command[EndUpgrade]()},
	}
}

// Upgrade returns the latest upgrade, or nil.
func (s *Snapshot) Upgrade() *Upgrade { return tableOf[Upgrade](s).get(upgradeKey) }

// UpgradeNode returns the progress of a node in the latest upgrade, or the zero value.
func (s *Snapshot) UpgradeNode(id string) UpgradeNode {
	if u := s.Upgrade(); u != nil {
		if i, found := findUpgradeNode(u.Nodes, id); found {
			return u.Nodes[i]
		}
	}
	return UpgradeNode{}
}

func findUpgradeNode(nodes []UpgradeNode, id string) (int, bool) {
	return slices.BinarySearchFunc(nodes, id, func(n UpgradeNode, id string) int { return cmp.Compare(n.ID, id) })
}

// Active reports whether the upgrade or its rollback is in progress.
func (u *Upgrade) Active() bool { return u.Status == UpgradePreparing || u.Status == UpgradeRunning }

// Ended reports whether the upgrade was finalized or rolled back. Until then, the feature level does not exceed Level.
func (u *Upgrade) Ended() bool {
	return u.Status == UpgradeFinalized || u.Rollback && u.Status == UpgradeComplete
}
