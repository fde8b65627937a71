package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// MaxProposal is the maximum size of a command in bytes. Larger commands are rejected before they are proposed, because
// an entry that is slow to replicate delays all later entries.
const MaxProposal = 1 << 20

// FSM is the state machine to which the log is applied. Every server applies the same entries in the same order.
type FSM interface {
	// Apply applies committed entries in order and returns the result of each, which may be an error value. Servers may
	// batch the same entries differently. Apply must not retain or modify their data.
	Apply(entries []Committed) []any
	// Snapshot returns a function that writes the state as of the call. The call must be cheap and may come from any
	// goroutine. The returned function may run for a long time, concurrently with Apply.
	Snapshot() (save func(io.Writer) error)
	// Restore replaces the state with the snapshot in r. If it fails, the state is unchanged.
	Restore(r io.Reader) error
}

// Committed is a committed command. Earlier versions put several commands into one log entry. Such commands share an
// index and are passed consecutively to a single call of FSM.Apply, so that their effects become visible atomically.
type Committed struct {
	Index uint64
	Term  uint64
	Data  []byte
}

// Config configures a Raft server. All servers of a cluster must use the same durations.
type Config struct {
	NodeID    string           // stable ID of this server, independent of its address
	Dir       string           // directory for the log and snapshots; created with mode 0700 if missing
	Transport raft.StreamLayer // accepts and dials connections to other servers; closed by Close
	Address   string           // advertised host:port of Transport; defaults to Transport.Addr()
	FSM       FSM

	// AddressOf returns the current address of a server, typically from gossip. If it is nil or does not know the
	// server, the possibly stale address in the Raft configuration is used.
	AddressOf func(id string) (addr string, ok bool)

	// Vanished reports whether a quorum of voters finds a server's host unreachable. It may block for half of
	// HeartbeatTimeout. If it is nil, failover after the loss of the leader's host takes longer.
	Vanished func(ctx context.Context, id string) bool
	// AcceptNonMember reports whether to handle the requests of a server that is not in this server's configuration.
	// It may have joined while this server was down, or have been left out of a recovery. nil accepts all of them.
	AcceptNonMember func(id string) bool

	HeartbeatTimeout time.Duration // time without contact after which a follower starts an election
	// ElectionTimeout is the time after which a candidate starts a new election. It is at least HeartbeatTimeout.
	ElectionTimeout time.Duration
	// LeaderLease is the time without a quorum after which the leader steps down. It is at most HeartbeatTimeout.
	LeaderLease    time.Duration
	CommitTimeout  time.Duration // how often followers are sent the commit index when the log is idle
	RPCTimeout     time.Duration // timeout of one RPC; scaled up with the size of a snapshot
	ProposeTimeout time.Duration // timeout of Propose, VerifyLeader and membership changes
	LockTimeout    time.Duration // how long Open waits for another process to unlock the log

	SnapshotInterval time.Duration // how often to check whether a snapshot is due
	// SnapshotBytes is the log growth that triggers a snapshot. Each command counts as its size plus 512 bytes.
	SnapshotBytes int64
	// SnapshotAfter reports whether a command makes a snapshot due, however little the log has grown. It is called for
	// every command that is applied, and may be nil.
	SnapshotAfter func(command []byte) bool
	TrailingLogs  uint64 // maximum number of entries retained after a snapshot, for lagging followers
	TrailingBytes int    // maximum total size of those entries
	SnapshotsKept int    // number of snapshot files to retain

	// StallAfter is how long a write to the log may block before the server stops participating.
	StallAfter time.Duration
	// OnStall is called once, after the transport is closed, if a write has stalled (ErrStalled) or the server could
	// not persist its term or vote. The process must exit, because it can be neither leader nor follower. If
	// OnStall is nil, the server only disconnects from its peers until the write has succeeded.
	OnStall func(error)

	// CheckSnapshot validates a snapshot before it is restored. Without it, a corrupt file crashes every server,
	// because Raft cannot reject a snapshot once the restore has started.
	CheckSnapshot func(io.Reader) error

	// NoSync disables fsync of the log. It is for tests only: a power failure then loses acknowledged writes.
	NoSync bool

	Logger hclog.Logger

	maxAppend   int                     // maximum entries in one write or AppendEntries request
	compactFrom int64                   // minimum file size at which Open compacts the log
	wrapStore   func(logStore) logStore // lets tests inject disk failures
}

// DefaultConfig returns settings for a cluster on a local network. Failover takes about 0.2 s if the leader's process
// exits, about 2 s if its host is lost, and 1.5 to 4 s if it becomes unresponsive in another way.
//
// The leader lease equals the heartbeat timeout, and both are long, so that a leader on a busy host does not lose
// leadership to scheduling delays. See fastElection for why a dead leader is replaced sooner.
func DefaultConfig() Config {
	return Config{
		HeartbeatTimeout: 1500 * time.Millisecond,
		ElectionTimeout:  1500 * time.Millisecond,
		LeaderLease:      1500 * time.Millisecond,
		CommitTimeout:    20 * time.Millisecond, // each tick wakes an idle leader
		RPCTimeout:       5 * time.Second,
		ProposeTimeout:   5 * time.Second,
		LockTimeout:      2 * time.Second,
		SnapshotInterval: 5 * time.Second, // the check is cheap
		SnapshotBytes:    32 << 20,
		TrailingLogs:     10240,
		TrailingBytes:    64 << 20,
		SnapshotsKept:    2,
		StallAfter:       5 * time.Second,
		maxAppend:        64,
		compactFrom:      64 << 20,
		Logger:           hclog.NewNullLogger(),
	}
}

// Validate returns an error for missing or inconsistent settings.
func (c Config) Validate() error {
	var errs []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	need(c.NodeID != "", "NodeID is empty")
	need(c.Dir != "", "Dir is empty")
	need(c.Transport != nil, "Transport is nil")
	need(c.FSM != nil, "FSM is nil")
	need(c.Logger != nil, "Logger is nil; start from DefaultConfig")
	need(c.ElectionTimeout >= c.HeartbeatTimeout, "ElectionTimeout %s is below HeartbeatTimeout %s", c.ElectionTimeout,
		c.HeartbeatTimeout)
	need(c.LeaderLease <= c.HeartbeatTimeout, "LeaderLease %s is above HeartbeatTimeout %s", c.LeaderLease,
		c.HeartbeatTimeout)
	for name, d := range map[string]time.Duration{
		"HeartbeatTimeout": c.HeartbeatTimeout, "LeaderLease": c.LeaderLease, "CommitTimeout": c.CommitTimeout,
		"RPCTimeout":     c.RPCTimeout,
		"ProposeTimeout": c.ProposeTimeout, "LockTimeout": c.LockTimeout, "SnapshotInterval": c.SnapshotInterval,
		"StallAfter": c.StallAfter,
	} {
		need(d > 0, "%s must be greater than 0", name)
	}
	need(c.SnapshotBytes > 0, "SnapshotBytes must be greater than 0")
	need(c.SnapshotsKept > 0, "SnapshotsKept must be greater than 0")
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check consensus configuration: %w", err)
	}
	return nil
}

// raftConfig translates c into the configuration of hashicorp/raft.
func (c Config) raftConfig() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.NodeID)
	rc.HeartbeatTimeout = c.HeartbeatTimeout
	rc.ElectionTimeout = c.ElectionTimeout
	rc.LeaderLeaseTimeout = c.LeaderLease
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotInterval = 24 * time.Hour
	rc.SnapshotThreshold = math.MaxUint64 // runSnapshots triggers snapshots instead
	rc.TrailingLogs = c.TrailingLogs
	// This limits how many proposals share one disk write and one request to each follower. Larger batches leave the
	// followers idle while the leader writes.
	rc.MaxAppendEntries = c.maxAppend
	// Buffer proposals, so that those that arrive during a write share the next one. Otherwise each proposal is written
	// separately.
	rc.BatchApplyCh = true
	// A removed server keeps running; its agent decides what to do.
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	rc.Logger = raftLogger{c.Logger}
	return rc
}
