// Package consensus implements the replicated log with hashicorp/raft. The log is a bbolt file behind a write-ahead
// log, snapshots are plain files, and the caller provides the connections.
//
// The package manages the Raft directory, server membership and leadership. It also monitors its disk: if a write
// blocks for more than five seconds, it disconnects from the other servers (see Config.OnStall), because a leader with
// a stalled disk would otherwise keep sending heartbeats and never be replaced.
//
// It does not interpret commands, discover servers (see Config.AddressOf), decide who should be a member, or open
// sockets.
//
// Package agent/server decides who is a member, by the rows in state/store_wanted_servers.go and the members of package
// gossip. The handlers are apiserver/operator.go and apiserver/recovery.go, and the `drover operator raft` commands are
// in cmd/drover/internal/operator.
//
// For a write, the leader passes an encoded command to Propose. Once a majority has stored it, every server calls
// FSM.Apply, and Propose returns the leader's result.
//
// All methods of Consensus are safe for concurrent use. FSM.Apply and FSM.Restore are called from one goroutine at a
// time. FSM.Snapshot may be called concurrently with them and must be cheap. The callbacks in Config run on Raft's
// goroutines: they must return promptly and must not call Consensus.
//
// The error of a write determines whether it can be retried:
//
//	nil                  committed and applied; Result holds the FSM's result
//	ErrNotLeader,        not proposed; safe to retry on the leader
//	ErrBusy, ErrTooLarge
//	ErrUnknownOutcome    may or may not be committed (wrapped by ErrTimeout and ErrLeadershipLost)
//
// WhileLeader represents leadership as a context. It compares terms, so even if leadership is lost and regained between
// two checks, the work of the first term stops before that of the second starts.
package consensus
