package consensus

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// firstCandidateDelay is how long the first-ranked voter waits before it starts an election. Each following voter
	// waits candidateStagger longer, to avoid a split vote.
	firstCandidateDelay = 50 * time.Millisecond
	candidateStagger    = 150 * time.Millisecond
	// deadLeaderChecks is how often a server checks that a leader that appears dead has stopped sending.
	deadLeaderChecks = 5
	// bootstrapDelay is how long a newly bootstrapped server waits for a leader before it requests pre-votes.
	bootstrapDelay = 200 * time.Millisecond
	// probeTimeout limits a connection attempt or a round of pre-votes.
	probeTimeout = 250 * time.Millisecond
	// maxPooledConns limits the idle connections to each peer.
	maxPooledConns = 3
)

// fastElection starts an election before the heartbeat timeout when it is certain that the cluster has no leader.
//
// Raft detects a failed leader only by that timeout, which must be long enough for a busy host; see DefaultConfig. But
// if the leader's process has exited, its kernel closes its connections and refuses new ones. And a server that was
// just bootstrapped, or is the only voter, need not wait for a leader that a quorum does not know of. In both cases
// fastElection sends this server a TimeoutNow request, as a leadership transfer does. It is only an optimization: the
// heartbeat timeout covers every other case.
type fastElection struct {
	c          *Consensus
	peerClosed chan struct{} // signaled when a peer closes an inbound connection
}

// startFastElection starts the goroutines of fastElection, which run until Close is called.
func (c *Consensus) startFastElection() {
	e := &fastElection{c: c, peerClosed: c.trans.streams.peerClosed}
	c.wg.Go(e.run)
	c.wg.Go(e.watchLeaderHost)
}

func (e *fastElection) run() {
	ctx := e.c.closing
	if _, voters := e.rank(""); voters == 1 { // with more voters, the others may already have a leader
		e.electIfLeaderless(ctx)
	}
	for {
		select {
		case <-e.peerClosed:
			if e.leader() == "" && !e.c.raft().LastContact().IsZero() {
				e.electIfLeaderless(ctx) // another candidate has already started an election and may lose it
			} else {
				dead := e.leader()
				e.replaceDeadLeader(ctx, dead, func() bool { return e.connectionRefused(ctx, dead) })
			}
		case <-e.c.bootstrapped:
			e.electIfLeaderless(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// electIfLeaderless starts an election if a quorum grants pre-votes, which means that there is no leader.
func (e *fastElection) electIfLeaderless(ctx context.Context) {
	rank, voters := e.rank("")
	if rank < 0 || voters > 1 && pause.For(ctx, bootstrapDelay+time.Duration(rank)*candidateStagger) != nil {
		return
	}
	if e.leader() != "" || e.c.raft().State() != raft.Follower {
		return
	}
	if granted, _ := e.requestPreVotes(ctx, ""); granted {
		e.startElection("no leader")
	}
}

// replaceDeadLeader starts an election if isGone is true twice and the leader has sent nothing in between. Requests
// that the leader sent before it died may still be in flight, so the check is repeated.
func (e *fastElection) replaceDeadLeader(ctx context.Context, dead string, isGone func() bool) {
	if dead == "" || dead == e.c.cfg.NodeID {
		return
	}
	rank, _ := e.rank(dead)
	wait := firstCandidateDelay + time.Duration(max(0, rank))*candidateStagger
	for range deadLeaderChecks {
		gone, since := isGone(), time.Now()
		if pause.For(ctx, wait) != nil || !gone || rank < 0 {
			return
		}
		leader, term := e.leader(), e.c.Term()
		if e.c.raft().State() != raft.Follower || leader != dead && leader != "" {
			return // another server has started an election
		}
		if !e.c.raft().LastContact().Before(since) || !isGone() {
			continue
		}
		// Two simultaneous candidates split the vote and must wait for the election timeout. With slow disks, a
		// higher-ranked voter may already be a candidate although its vote request has not arrived. Its term is then
		// newer.
		granted, latestTerm := e.requestPreVotes(ctx, dead)
		if max(latestTerm, e.c.Term()) == term && (granted || leader == dead) {
			e.startElection("the leader is down")
			return
		}
	}
}

// leader returns the ID of the leader known to this server.
func (e *fastElection) leader() string {
	_, id := e.c.raft().LeaderWithID()
	return string(id)
}

// rank returns this server's position among the voters sorted by ID, or -1 if it is not a voter, and the number of
// voters. The server exclude is not counted.
func (e *fastElection) rank(exclude string) (rank, voters int) {
	var ids []string
	for _, m := range e.c.servers() {
		if m.Suffrage == raft.Voter && string(m.ID) != exclude {
			ids = append(ids, string(m.ID))
		}
	}
	slices.Sort(ids)
	return slices.Index(ids, e.c.cfg.NodeID), len(ids)
}

// connectionRefused reports whether a server's host refuses connections to its Raft address.
func (e *fastElection) connectionRefused(ctx context.Context, id string) bool {
	d, ok := e.c.trans.streams.StreamLayer.(ContextDialer)
	if !ok {
		return false
	}
	addr, err := e.c.trans.ServerAddr(raft.ServerID(id))
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := d.DialContext(ctx, addr)
	if err == nil {
		_ = conn.Close() // the connection was only a probe
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// requestPreVotes requests pre-votes from all other voters except dead. A voter refuses if it knows of a leader or has
// a more recent log. granted reports whether a quorum agreed, and latestTerm is the highest term in the responses.
//
// The requests also flush stale pooled connections. Raft sends a vote request only once, and it would be lost on a
// connection to a process that has since restarted.
func (e *fastElection) requestPreVotes(ctx context.Context, dead string) (granted bool, latestTerm uint64) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	st := e.c.Standing()
	req := &raft.RequestPreVoteRequest{RPCHeader: e.header(), Term: st.Term, LastLogIndex: st.LastIndex,
		LastLogTerm: st.LastTerm}
	members := e.c.servers()
	responses := make(chan raft.RequestPreVoteResponse, len(members))
	voters, pending := 0, 0
	for _, m := range members {
		if m.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(m.ID) == e.c.cfg.NodeID || string(m.ID) == dead {
			continue
		}
		pending++
		if e.c.spawn(&e.c.ops, func() { responses <- e.preVote(ctx, m, req) }) != nil {
			return false, 0
		}
	}
	votes := 1
	for ; votes <= voters/2 && pending > 0; pending-- {
		select {
		case resp := <-responses:
			latestTerm = max(latestTerm, resp.Term)
			if resp.Granted {
				votes++
			}
		case <-ctx.Done():
			return false, latestTerm
		}
	}
	return votes > voters/2, latestTerm
}

// preVote requests one server's pre-vote. An unreachable server counts as a refusal.
func (e *fastElection) preVote(
	ctx context.Context, m raft.Server, req *raft.RequestPreVoteRequest,
) (resp raft.RequestPreVoteResponse) {
	err := e.c.trans.RequestPreVote(m.ID, m.Address, req, &resp)
	for i := 0; err != nil && i < maxPooledConns && ctx.Err() == nil; i++ {
		// The pooled connection may have belonged to a process that has exited.
		err = e.c.trans.RequestPreVote(m.ID, m.Address, req, &resp)
	}
	if err != nil {
		return raft.RequestPreVoteResponse{}
	}
	return resp
}

// startElection makes Raft start an election immediately.
func (e *fastElection) startElection(reason string) {
	e.c.log.Info("starting an election early", "because", reason, "term", e.c.Term())
	self := raft.ServerID(e.c.cfg.NodeID)
	addr := raft.ServerAddress(e.c.trans.streams.Addr().String())
	if err := e.c.trans.TimeoutNow(self, addr, &raft.TimeoutNowRequest{RPCHeader: e.header()},
		&raft.TimeoutNowResponse{}); err != nil {
		e.c.log.Debug("cannot connect to this server's own raft address; waiting for the heartbeat timeout", "error",
			err)
	}
}

func (e *fastElection) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(e.c.cfg.NodeID),
		Addr:            e.c.trans.EncodePeer(raft.ServerID(e.c.cfg.NodeID), e.c.trans.LocalAddr()),
	}
}

// acceptedStream is an inbound connection. It signals peerClosed when the peer disconnects.
type acceptedStream struct {
	*stream
	peerClosed chan<- struct{}
}

// Read implements net.Conn.
func (a *acceptedStream) Read(b []byte) (int, error) {
	n, err := a.stream.Read(b)
	a.signalIfClosed(err)
	return n, err
}

// Write implements net.Conn.
func (a *acceptedStream) Write(b []byte) (int, error) {
	n, err := a.stream.Write(b)
	a.signalIfClosed(err)
	return n, err
}

func (a *acceptedStream) signalIfClosed(err error) {
	if err == nil || errors.Is(err, net.ErrClosed) {
		return
	}
	select {
	case a.peerClosed <- struct{}{}:
	default:
	}
}

// watchLeaderHost shortens failover when the leader's host is lost.
//
// Raft checks for the heartbeat timeout only periodically, and a quorum must detect it, which takes up to three
// timeouts. If a quorum cannot reach the leader's host either, the first-ranked voter starts an election after exactly
// one timeout. A leader whose host responds is assumed to be busy, and Raft's own timing applies.
func (e *fastElection) watchLeaderHost() {
	ctx, timeout := e.c.closing, e.c.cfg.HeartbeatTimeout
	if e.c.cfg.Vanished == nil {
		return
	}
	for wait := timeout; pause.For(ctx, wait) == nil; {
		leader, lastContact := e.leader(), e.c.raft().LastContact()
		if wait = timeout/2 - time.Since(lastContact); wait > 0 {
			continue
		}
		wait = timeout / 2
		if leader == "" || e.c.raft().State() != raft.Follower || !e.c.cfg.Vanished(ctx, leader) {
			continue
		}
		if pause.For(ctx, timeout-time.Since(lastContact)) != nil {
			return
		}
		if e.c.raft().LastContact().Equal(lastContact) {
			e.replaceDeadLeader(ctx, leader, func() bool { return true })
		}
	}
}
