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

// handOverWithin bounds how long a leader without room on its disk tries to hand over.
const handOverWithin = 2 * time.Second

// makeRoom lets a command in when this server's disk has room for it. A leader whose disk is nearly full hands over to
// a server that has room, where the caller asks again. Where none has, what stores something new is refused, and what
// ends or removes something is not: the space that is kept free is for that.
func (s *Server) makeRoom(ctx context.Context, t *term, grows bool) error {
	full := s.agent.Writable()
	if full == nil {
		return nil
	}
	if t.handOver(ctx, full) {
		return api.ErrNotLeader
	}
	if !grows {
		return nil
	}
	others := s.fullServers()
	if others != "" {
		others = "; so are the disks of " + others
	}
	return api.NewError(api.CodeUnavailable, "free space there; until then jobs can be stopped and garbage collected",
		"server %s leads and stores nothing new: %s%s", s.cfg.Name, full, others)
}

// handOver gives leadership to a server with room on its disk, and reports whether this one leads no more.
func (t *term) handOver(ctx context.Context, full error) bool {
	if !t.leaving.TryLock() {
		return true // another call is about it
	}
	defer t.leaving.Unlock()
	ctx, cancel := context.WithTimeout(ctx, handOverWithin)
	defer cancel()
	heirs := slices.DeleteFunc(t.s.members.AliveServers(), func(m gossip.Member) bool {
		return m.Tags.ID == t.s.cfg.NodeID || m.Tags.Full != ""
	})
	slices.SortStableFunc(heirs, func(a, b gossip.Member) int { // who has to catch up first takes longer
		return boolToInt(t.s.raft.CaughtUp(b.Tags.ID)) - boolToInt(t.s.raft.CaughtUp(a.Tags.ID))
	})
	for _, m := range heirs {
		if err := t.s.raft.Transfer(ctx, m.Tags.ID); err != nil {
			t.log.Debug("cannot hand over leadership", "server", m.Tags.Name, "error", err)
			continue
		}
		t.log.Warn("leadership handed over: this server's disk is nearly full", "to", m.Tags.Name, "reason", full)
		return true
	}
	t.remark("full disk", "this server's disk is nearly full, and no other server can take over", "reason", full)
	return false
}

// keepRoom has a leader whose disk is nearly full hand over before somebody wants to write.
func (t *term) keepRoom(ctx context.Context) {
	if full := t.s.agent.Writable(); full != nil {
		t.handOver(ctx, full)
	}
}

// fullServers names the other servers whose disks are nearly full, with the directory; "" when there is none.
func (s *Server) fullServers() string {
	var names []string
	for _, m := range s.members.AliveServers() {
		if m.Tags.Full != "" && m.Tags.ID != s.cfg.NodeID {
			names = append(names, fmt.Sprintf("%s (%s)", m.Tags.Name, m.Tags.Full))
		}
	}
	return strings.Join(names, ", ")
}

// unwritten says which disks may keep an entry from being committed, and what to do; "" when it is not that.
func (s *Server) unwritten() string {
	var out []string
	if err := s.raft.StoreError(); err != nil {
		out = append(out, fmt.Sprintf("server %s cannot write its log (%s): free space in %s", s.cfg.Name, err,
			s.path("raft")))
	}
	if others := s.fullServers(); others != "" {
		out = append(out, "the disks of these servers are nearly full, free space there: "+others)
	}
	return strings.Join(out, "; ")
}

// grows reports whether a user's command stores something new. Tokens do not count: who makes room must log in.
func grows(cmd state.Command) bool {
	switch c := cmd.(type) {
	case state.By:
		return grows(c.Command)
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
