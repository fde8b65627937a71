package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// diskTransferTimeout limits how long a leader with a nearly full disk tries to transfer leadership.
const diskTransferTimeout = 2 * time.Second

// checkDiskSpace returns nil if a command may be committed. A leader whose disk is nearly full transfers leadership to
// a server with free space, where the caller retries. If there is none, commands that add data are rejected, while
// those that stop or delete something may use the reserved space.
func (s *Server) checkDiskSpace(ctx context.Context, t *term, needsSpace bool) error {
	diskErr := s.agent.Writable()
	if diskErr == nil {
		return nil
	}
	if t.transferForDiskSpace(ctx, diskErr) {
		return api.ErrNotLeader
	}
	if !needsSpace {
		return nil
	}
	others := s.fullServers()
	if others != "" {
		others = "; also nearly full: " + others
	}
	return api.NewError(api.CodeUnavailable,
		"free up disk space; until then you can still stop jobs and run garbage collection",
		"the leader %s is not accepting new data: %s%s", s.cfg.Name, diskErr, others)
}

// transferForDiskSpace transfers leadership to a server with free disk space. It reports whether a transfer succeeded
// or is in progress.
func (t *term) transferForDiskSpace(ctx context.Context, diskErr error) bool {
	if !t.transferMu.TryLock() {
		return true // another transfer is in progress
	}
	defer t.transferMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, diskTransferTimeout)
	defer cancel()
	candidates := slices.DeleteFunc(t.s.members.AliveServers(), func(m gossip.Member) bool {
		return m.Tags.ID == t.s.cfg.NodeID || m.Tags.Full != "" || t.s.voterPoll.Load().diskFails(m.Tags.ID)
	})
	slices.SortStableFunc(candidates, func(a, b gossip.Member) int { // prefer servers that are caught up
		return boolToInt(t.s.raft.CaughtUp(b.Tags.ID)) - boolToInt(t.s.raft.CaughtUp(a.Tags.ID))
	})
	for _, m := range candidates {
		if err := t.s.raft.Transfer(ctx, m.Tags.ID); err != nil {
			t.log.Debug("cannot transfer leadership", "server", m.Tags.Name, "error", err)
			continue
		}
		t.log.Warn("transferred leadership because this server's disk is nearly full", "to", m.Tags.Name, "reason",
			diskErr)
		return true
	}
	t.warnOnce("full disk", "this server's disk is nearly full, and no other server can take over", "reason", diskErr)
	return false
}

// transferIfDiskFull transfers leadership before the next write if this server's disk is nearly full.
func (t *term) transferIfDiskFull(ctx context.Context) {
	if diskErr := t.s.agent.Writable(); diskErr != nil {
		t.transferForDiskSpace(ctx, diskErr)
	}
}

// fullServers lists the other servers whose disks are nearly full, with their directories, or returns "".
func (s *Server) fullServers() string {
	var names []string
	for _, m := range s.members.AliveServers() {
		if m.Tags.Full != "" && m.Tags.ID != s.cfg.NodeID {
			names = append(names, fmt.Sprintf("%s (%s)", m.Tags.Name, m.Tags.Full))
		}
	}
	return strings.Join(names, ", ")
}

// diskProblems describes disk problems that may prevent commits and how to fix them, or returns "".
func (s *Server) diskProblems() string {
	var out []string
	if err := s.raft.StoreError(); err != nil {
		out = append(out, fmt.Sprintf("server %s cannot write its Raft log (%s): free up space in %s", s.cfg.Name, err,
			s.path("raft")))
	}
	if others := s.fullServers(); others != "" {
		out = append(out, "free up space on these servers, whose disks are nearly full: "+others)
	}
	return strings.Join(out, "; ")
}

// addsData reports whether a user's command stores new data. Tokens are exempt, because an operator must be able to log
// in to free up space.
func addsData(cmd state.Command) bool {
	switch c := cmd.(type) {
	case state.By:
		return addsData(c.Command)
	case state.ApplyJobs:
		return len(c.Jobs) > 0
	case state.RegisterJob, state.DispatchJob, state.UpsertNodePool, state.PutVariable, state.PutNamespace,
		state.PutACLPolicy, state.PutACLRole, state.CreateVolume:
		return true
	}
	return false
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
