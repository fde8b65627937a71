package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

var _ apiserver.Recovery = (*Server)(nil)

const (
	// surveyTimeout limits one request to another server.
	surveyTimeout = 2 * time.Second
	// maxInDoubt is how many possibly uncommitted commands are described.
	maxInDoubt = 20
	// maxInDoubtRead limits how many entries are read to count those commands.
	maxInDoubtRead = 100_000
)

// Survey reports the surviving servers, the state of this server's log, and the risks of recovering the cluster from
// it.
func (s *Server) Survey(ctx context.Context) (*api.RecoveryView, error) {
	pos, record := s.raft.Standing(), s.lastCommitRecord()
	_, leader := s.raft.Leader()
	v := &api.RecoveryView{
		NodeID: s.cfg.NodeID, Name: s.cfg.Name, ClusterID: s.agent.ClusterID(), Leader: leader,
		LastIndex: pos.LastIndex, LastTerm: pos.LastTerm,
		CommitIndex: min(max(pos.Commit, pos.Snapshot, record.Commit), pos.LastIndex),
		InTouch:     record.At, Led: record.Leader == s.cfg.NodeID,
	}
	if leader != "" {
		v.InTouch, v.Led = time.Now().UnixNano(), s.raft.IsLeader()
	}
	entries, err := s.raft.Entries(v.CommitIndex, maxInDoubtRead)
	if err != nil {
		return nil, err
	}
	// appended concurrently
	entries = slices.DeleteFunc(entries, func(e consensus.Entry) bool { return e.Index > v.LastIndex })
	v.InDoubtAll = len(entries)
	for _, e := range entries[max(0, len(entries)-maxInDoubt):] {
		v.InDoubt = append(v.InDoubt, api.InDoubt{Index: e.Index, Description: state.Describe(e.Data)})
	}
	v.Servers = s.surveyServers(ctx, pos)
	v.Refusals = recoveryBlockers(v)
	v.Risks = risks(v, time.Now())
	return v, nil
}

// surveyServers queries the log position of every server in the Raft configuration or in gossip.
func (s *Server) surveyServers(ctx context.Context, own consensus.Standing) []api.RecoveryServer {
	var out []api.RecoveryServer
	have := map[string]bool{}
	for _, p := range s.raft.Peers() {
		have[p.ID] = true
		out = append(out, api.RecoveryServer{ID: p.ID, Name: s.members.NameOf(p.ID), Address: p.Addr, Voter: p.Voter,
			State: api.ServerSilent})
	}
	for _, m := range s.members.AliveServers() {
		if !have[m.Tags.ID] {
			out = append(out, api.RecoveryServer{ID: m.Tags.ID, Name: m.Tags.Name, Address: m.Tags.PeerAddr,
				State: api.ServerWaiting})
		}
	}
	var wg sync.WaitGroup
	for i := range out {
		p := &out[i]
		if p.ID == s.cfg.NodeID {
			p.Name = s.cfg.Name
			p.State = api.ServerSelf
			p.LastIndex = own.LastIndex
			p.LastTerm = own.LastTerm
			continue
		}
		wg.Go(func() {
			defer panics.FromContext(ctx).Recover(panics.API)
			ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
			defer cancel()
			if r, err := s.peers.Server(p.Address).Progress(ctx); err == nil {
				s.classifyServer(p, r, own)
			}
		})
	}
	wg.Wait()
	return out
}

// classifyServer sets the state of p from the response that its address returned.
func (s *Server) classifyServer(p *api.RecoveryServer, r *api.ProgressResponse, own consensus.Standing) {
	sameCluster := r.ClusterID == "" || r.ClusterID == s.agent.ClusterID()
	switch {
	case r.NodeID != p.ID || !sameCluster:
		p.State = api.ServerOther
	case r.HasLog:
		p.LastIndex, p.LastTerm = r.LastIndex, r.LastLogTerm
		p.Newer = r.LastLogTerm > own.LastTerm || r.LastLogTerm == own.LastTerm && r.LastIndex > own.LastIndex
		if p.State != api.ServerWaiting {
			p.State = api.ServerAnswers
		}
	case p.State != api.ServerWaiting:
		p.State = api.ServerWiped
	}
}

// recoveryBlockers returns the reasons not to recover from this server.
func recoveryBlockers(v *api.RecoveryView) []string {
	var out []string
	voters, alive, self := 0, 0, false
	for _, p := range v.Servers {
		switch {
		case p.Newer:
			out = append(out,
				fmt.Sprintf("server %s has a newer log (entry %d of term %d; this server has entry %d of term %d): "+
					"run the recovery on that server",
					nameOrID(p), p.LastIndex, p.LastTerm, v.LastIndex, v.LastTerm))
		case !p.Voter:
			continue
		}
		if !p.Voter {
			continue
		}
		voters++
		self = self || p.State == api.ServerSelf
		if p.State == api.ServerSelf || p.State == api.ServerAnswers {
			alive++
		}
	}
	switch {
	case v.Leader != "":
		out = append(out, "the cluster has a leader at "+v.Leader+": nothing to recover")
	case voters == 0:
		out = append(out, "this server has no Raft log: recover from a server that has one")
	case !self:
		out = append(out, "this server is not a voter: its log may lack many acknowledged writes")
	case alive > voters/2:
		out = append(out,
			fmt.Sprintf("%d of %d servers are reachable and have their Raft logs, so they should elect a leader "+
				"within seconds; if they do not, check their agent logs", alive, voters))
	}
	return out
}

func nameOrID(p api.RecoveryServer) string {
	if p.Name != "" {
		return p.Name
	}
	return p.ID
}

// risks describes what a recovery keeps and what it may lose.
func risks(v *api.RecoveryView, now time.Time) []string {
	if v.Leader != "" {
		return []string{"none: the cluster has a leader"}
	}
	out := []string{fmt.Sprintf("kept: everything up to entry %d, which this server knows to be committed",
		v.CommitIndex)}
	if v.InDoubtAll > 0 {
		out = append(out,
			fmt.Sprintf("in doubt: entries %d to %d (%d commands) are in this server's log but not known to be "+
				"committed; they will take effect, including those whose outcome was reported as unknown",
				v.CommitIndex+1, v.LastIndex,
				v.InDoubtAll))
	}
	switch since := now.Sub(time.Unix(0, v.InTouch)).Round(time.Second); {
	case v.InTouch == 0:
		out = append(out,
			"at risk: all writes that the other servers acknowledged and that are not in this server's log; the time "+
				"of its last contact with a leader is unknown")
	case v.Led:
		out = append(out,
			fmt.Sprintf("at risk: this server was the leader until %s ago and has every write acknowledged until "+
				"then; only writes that the other servers acknowledged since, if they still had quorum, are lost",
				since))
	default:
		out = append(out,
			fmt.Sprintf("at risk: this server last heard from the leader %s ago; writes that the other servers "+
				"acknowledged since then without replicating them here are lost", since))
	}
	for _, p := range v.Servers {
		switch {
		case p.Newer && p.LastTerm == v.LastTerm:
			out = append(out, fmt.Sprintf("certainly lost: %d entries that server %s has and this server lacks",
				p.LastIndex-v.LastIndex, nameOrID(p)))
		case p.Newer:
			out = append(out, fmt.Sprintf("certainly lost: the entries of server %s from term %d", nameOrID(p),
				p.LastTerm))
		case p.State == api.ServerSilent:
			out = append(out,
				fmt.Sprintf("server %s is unreachable: it cannot rejoin with its current log; move raft/ out of its "+
					"data directory to join it as a new server", nameOrID(p)))
		case p.State == api.ServerAnswers:
			out = append(out,
				fmt.Sprintf("server %s will be removed from the cluster: move raft/ out of its data directory and "+
					"restart it to join it as a new server", nameOrID(p)))
		}
	}
	return out
}

// Recover makes this server the only server of the cluster. Allocations keep running, because nodes stop nothing until
// they have reported to the new history. Servers without a log join automatically.
func (s *Server) Recover(ctx context.Context, req *api.RecoverRequest) (*api.RecoverResponse, error) {
	v, err := s.Survey(ctx)
	if err != nil {
		return nil, err
	}
	if reason := checkRecovery(v, req); reason != nil {
		return nil, reason
	}
	epoch, err := newEpoch()
	if err != nil {
		return nil, err
	}
	fresh := &recoveryFSM{fsm: &fsm{store: state.NewStore(), onUnsupportedLevel: s.fsm.onUnsupportedLevel},
		epoch: epoch}
	s.log.Warn("recovering the cluster from this server alone", "index", v.LastIndex, "term", v.LastTerm, "committed",
		v.CommitIndex,
		"in_doubt", v.InDoubtAll, "forced", req.Force)
	switch err := s.raft.Recover(ctx, fresh); {
	case errors.Is(err, consensus.ErrHasLeader), errors.Is(err, consensus.ErrBusy):
		return nil, api.NewError(api.CodeConflict, "run `drover operator recover` again to review the current state",
			"%s", err)
	case err != nil:
		s.log.Error("recovery failed; fix the cause and try again", "error", err)
		return nil, api.NewError(api.CodeUnavailable, "check this agent's log, restart the agent and try again",
			"recovery failed: %s", err)
	}
	snap := s.store.Snapshot()
	s.log.Warn("recovered the cluster with this server as its only server", "index", snap.Index(), "generation",
		snap.Generation(),
		"epoch", snap.Epoch())
	return &api.RecoverResponse{Index: snap.Index(), Generation: snap.Generation(), View: v}, nil
}

// checkRecovery returns an error if the requested recovery must not start.
func checkRecovery(v *api.RecoveryView, req *api.RecoverRequest) error {
	switch {
	case v.Leader != "":
		return api.NewError(api.CodeConflict, "to roll back to a snapshot, use `drover operator snapshot restore`",
			"the cluster has a leader at %s: nothing to recover", v.Leader)
	case v.LastIndex == 0:
		return api.NewError(api.CodeConflict, "run the recovery on a server that has one",
			"this server has no Raft log to recover from")
	case req.LastIndex != v.LastIndex || req.LastTerm != v.LastTerm:
		return api.NewError(api.CodeConflict, "run `drover operator recover` again to review the current state",
			"the log ends at entry %d of term %d, not at the confirmed entry %d of term %d",
			v.LastIndex, v.LastTerm, req.LastIndex, req.LastTerm)
	case len(v.Refusals) > 0 && !req.Force:
		return api.NewError(api.CodeConflict,
			"use --force only as a last resort: entries that this server lacks are lost",
			"cannot recover from this server: %s", v.Refusals[0])
	}
	return nil
}

// recoveryFSM is the state machine into which a recovery replays the log. Its snapshot starts the new history.
type recoveryFSM struct {
	*fsm
	epoch string
}

// Snapshot captures the state as the start of a new history.
func (r *recoveryFSM) Snapshot() func(io.Writer) error {
	snap := r.store.Snapshot()
	return snap.Recovered(r.epoch, nextGeneration(time.Now(), snap)).Save
}
