package apiserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

const (
	// maxLogAllocs limits the allocations whose logs are opened together.
	maxLogAllocs = 200
	// maxPendingLogEvents limits the lines that are buffered for the client.
	maxPendingLogEvents = 256
	// nodeLogTimeout is how long a node may go without sending a line or a heartbeat.
	nodeLogTimeout = 3 * heartbeatInterval
	// logRetryInterval is how often an unreachable node is retried.
	logRetryInterval = 5 * time.Second
	// maxLastRetries limits the attempts to read the rest of an allocation that stopped during an outage.
	maxLastRetries = 12
)

// jobLogs merges the logs of a job's allocations from all nodes. It sends the existing lines in time order, then new
// lines as they arrive. A node that fails interrupts only its own part of the logs, and one that does not respond at
// the start is replaced by a server's copy.
type jobLogs struct {
	call  *call
	req   *api.JobLogsRequest
	scope logScope
	state State
	nodes *api.Client // client for the peer listener of any agent
	out   *logWriter

	known       map[string]logName // allocations that have been opened or skipped
	offsets     map[stream]int64   // offsets up to which lines have been sent
	unreachable map[string]bool    // nodes that have been reported to the client as unreachable
	failed      []*nodeLogs        // parts to retry
	parts       int                // number of parts being read
	tick        *time.Ticker       // triggers retries and heartbeats
	events      chan logEvent
	wg          sync.WaitGroup
}

// logName is the label of an allocation's lines.
type logName struct {
	alloc     string
	job       string
	multiTask bool // the allocation has several tasks, so the task name is appended
}

// stream identifies the stdout or stderr of a task.
type stream struct{ alloc, task, kind string }

// nodeLogs is the part of a job's logs that comes from one node.
type nodeLogs struct {
	node      *state.Node
	allocs    []string
	fromStart bool             // the allocations started while following, so their logs are read from the start
	since     int64            // time of the newest line sent
	backlog   chan api.LogLine // the lines that existed at the start; closed after the last
	copyLimit int64            // bytes of each allocation to read from a server's copy
	retried   bool             // only the node can have more lines
	retries   int              // since the last line
	deleted   bool             // it reads only the copies of what the node has deleted
}

// logEvent is a line from a node, or the end of that node's part.
type logEvent struct {
	part    *nodeLogs
	line    api.LogLine
	backlog bool // the line existed when the part was opened and may already have been sent
	done    bool
	err     error
}

func (j *jobLogs) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer j.wg.Wait()
	defer cancel()
	j.tick = time.NewTicker(logRetryInterval)
	defer j.tick.Stop()
	err := j.sendBacklog(ctx, j.open(ctx, true))
	if err == nil && j.req.Follow {
		err = j.out.add(api.LogLine{})
	}
	if err == nil {
		err = j.out.flush()
	}
	for err == nil && j.parts > 0 && !j.req.Follow {
		select {
		case n := <-j.events: // collect the results of the parts
			err = j.handle(n)
		case <-ctx.Done():
			return nil
		}
	}
	for err == nil && j.req.Follow && ctx.Err() == nil && !j.finished() {
		err = j.follow(ctx)
	}
	if err == nil {
		err = j.out.flush()
	}
	return err
}

// fixed reports whether only the allocations that the request lists are read.
func (j *jobLogs) fixed() bool { return len(j.req.Allocs) > 0 && j.req.After == 0 }

// finished reports whether no more lines can arrive.
func (j *jobLogs) finished() bool {
	if j.parts > 0 || len(j.failed) > 0 || j.scope.merges() {
		return false
	}
	snap := j.state.Snapshot()
	for _, id := range j.req.Allocs {
		if a := snap.Alloc(id); a != nil && a.TaskStates.Get(j.req.Task).State == state.TaskDead {
			continue
		}
		if a := snap.Alloc(id); a != nil && snap.Holds(a) {
			return false
		}
	}
	job := snap.Job(j.req.Namespace, j.req.JobID)
	return job == nil || j.fixed() || snap.JobStatus(job) == state.JobStatusDead
}

// open starts reading the logs of new allocations, with one part per node, and one for what it may have deleted.
func (j *jobLogs) open(ctx context.Context, first bool) (parts []*nodeLogs) {
	snap := j.state.Snapshot()
	byNode := map[bool]map[string]*nodeLogs{false: {}, true: {}}
	add := func(a *state.Alloc, deleted bool) {
		p := byNode[deleted][a.NodeID]
		if p == nil {
			p = &nodeLogs{node: snap.Node(a.NodeID), fromStart: !first, backlog: make(chan api.LogLine)}
			if p.node == nil {
				p.node = &state.Node{ID: a.NodeID, Name: a.NodeName, Status: state.NodeStatusDown}
			}
			p.deleted, byNode[deleted][a.NodeID] = deleted, p
			parts = append(parts, p)
		}
		p.allocs = append(p.allocs, a.ID)
	}

	chosen := j.choose(snap, first)
	for _, a := range chosen {
		add(a, false)
		if first && mayBeDeleted(snap, a) {
			add(a, true)
		}
	}
	for _, p := range parts {
		p.copyLimit = maxCopyBytes / int64(len(chosen))
		j.start(ctx, p, first)
	}
	return parts
}

// choose selects the allocations that have not been seen yet. While following, it includes every new allocation,
// however short-lived.
func (j *jobLogs) choose(snap *state.Snapshot, first bool) (chosen []*state.Alloc) {
	allocs, last := j.scope.allocs(snap, first)
	for _, a := range allocs {
		if _, known := j.known[a.ID]; known || a.TaskStates.Len() == 0 {
			continue
		}
		wanted := j.wants(snap, a, first) || (last[a.ID] && !j.fixed())
		if !wanted || isPurged(snap, a) || j.req.Group != "" && a.TaskGroup != j.req.Group {
			j.known[a.ID] = logName{}
			continue
		}
		j.known[a.ID] = logName{fmt.Sprintf("%s[%d]", a.TaskGroup, a.Index), a.JobID, a.TaskStates.Len() > 1}
		chosen = append(chosen, a)
	}
	slices.SortFunc(chosen, func(a, b *state.Alloc) int {
		return cmp.Or(cmp.Compare(a.TaskGroup, b.TaskGroup), cmp.Compare(a.Index, b.Index), cmp.Compare(a.ID, b.ID))
	})
	if len(chosen) > maxLogAllocs {
		_ = j.out.add(api.LogLine{Note: fmt.Sprintf("showing only %d of %d allocations: select a group or specific "+
			"allocations",
			maxLogAllocs, len(chosen))}) // a later write detects a disconnected client
		chosen = chosen[:maxLogAllocs]
	}
	return chosen
}

func (j *jobLogs) wants(snap *state.Snapshot, a *state.Alloc, first bool) bool {
	if listed := slices.Contains(j.req.Allocs, a.ID); listed || j.fixed() {
		return listed
	}
	changed := j.req.After > 0 && a.ModifyIndex > j.req.After
	return a.IsToRun() || awaitsReplacement(snap, a) || !first || j.req.All || changed
}

// awaitsReplacement reports whether an allocation was lost with its node, and nothing has started in its place.
func awaitsReplacement(snap *state.Snapshot, a *state.Alloc) bool {
	job, next := snap.Job(a.Namespace, a.JobID), snap.Alloc(a.NextAllocation)
	replaced := a.NextAllocation != "" && (next == nil || next.HasStarted())
	return job != nil && !job.Stop && !replaced && snap.ClientStatus(a) == state.ClientLost
}

// start starts reading a part. If first is set, its existing lines are merged with those of the other parts.
func (j *jobLogs) start(ctx context.Context, p *nodeLogs, first bool) {
	if p.retried && p.node.Status == state.NodeStatusDown {
		_ = j.markFailed(p, "is down") // a later write detects a disconnected client
		return
	}
	j.parts++
	j.wg.Go(func() {
		err := panics.FromContext(ctx).Do(panics.API, func() error { return j.read(ctx, p, first) })
		select {
		case j.events <- logEvent{part: p, done: true, err: err}:
		case <-ctx.Done():
		}
	})
}

// read forwards a node's lines until its stream is closed.
func (j *jobLogs) read(ctx context.Context, p *nodeLogs, first bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(nodeLogTimeout, cancel)
	defer idle.Stop()
	caughtUp := sync.OnceFunc(func() {
		if first {
			close(p.backlog)
		}
	})
	defer caughtUp()

	inBacklog := true
	emit := func(line api.LogLine) error {
		idle.Stop() // a slow client must not time out the node
		defer idle.Reset(nodeLogTimeout)
		if line == (api.LogLine{}) {
			inBacklog = false
			caughtUp()
			return nil
		}
		to, backlog := j.events, chan api.LogLine(nil)
		if first && inBacklog {
			to, backlog = nil, p.backlog
		}
		select {
		case to <- logEvent{part: p, line: line, backlog: inBacklog}:
		case backlog <- line:
		case <-ctx.Done():
			return ctx.Err()
		}
		return nil
	}

	if p.deleted {
		return j.readDeleted(ctx, p, emit)
	}
	if !p.retried {
		if outage := j.call.s.nodeOutage(ctx, p.node.ID); outage != "" {
			return errs.First(j.readCopy(ctx, p, outage, emit), errCopySent)
		}
	}
	client, err := j.nodes.At("http://" + p.node.PeerAddr)
	if err != nil {
		return err
	}
	return client.NodeLogs(ctx, j.requestFor(p), emit)
}

// requestFor returns the request for a part: the client's request at first, and the missing lines on a retry.
func (j *jobLogs) requestFor(p *nodeLogs) *api.JobLogsRequest {
	req := *j.req
	req.Allocs = p.allocs
	if p.fromStart || p.since > 0 {
		req.Tail = 0
		req.Offset = 0
		req.Origin = api.LogFromStart
		req.Ago = 0
		req.Since = time.Time{}
	}
	if p.since > 0 {
		req.Since = time.Unix(0, p.since).Add(-time.Second) // another task's older lines may not have been sampled yet
	}
	return &req
}

// sendBacklog merges the existing lines of all parts and sends them in time order.
func (j *jobLogs) sendBacklog(ctx context.Context, parts []*nodeLogs) error {
	heads := make([]*api.LogLine, len(parts))
	ended := make([]bool, len(parts))
	for {
		next := -1
		for i, p := range parts {
			if heads[i] == nil && !ended[i] {
				select {
				case line, ok := <-p.backlog:
					ended[i] = !ok
					if ok {
						heads[i] = &line
					}
				case <-ctx.Done():
					return nil
				}
			}
			if heads[i] != nil && (next < 0 || heads[i].Time < heads[next].Time) {
				next = i
			}
		}
		if next < 0 {
			return nil
		}
		if err := j.send(parts[next], *heads[next]); err != nil {
			return err
		}
		heads[next] = nil
	}
}

// follow sends new lines until the set of allocations may have changed.
func (j *jobLogs) follow(ctx context.Context) error {
	w := j.state.Watch(j.scope.keys(j.state.Snapshot())...)
	defer w.Stop()
	j.open(ctx, false)
	for {
		if len(j.events) == 0 {
			if err := j.out.flush(); err != nil {
				return err
			}
		}
		select {
		case n := <-j.events:
			if err := j.handle(n); err != nil || n.done {
				return err
			}
		case <-j.tick.C:
			j.retry(ctx)
			return j.out.add(api.LogLine{})
		case <-w.C():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// handle sends a line or records the end of a part.
func (j *jobLogs) handle(n logEvent) error {
	switch {
	case !n.done && n.backlog && n.line.Note == "" && n.line.Offset <= j.offsets[streamOf(&n.line)]:
		return nil
	case !n.done:
		return j.send(n.part, n.line)
	}
	j.parts--
	if n.err == nil {
		return nil
	}
	if errors.Is(n.err, errCopySent) {
		j.unreachable[n.part.node.ID] = true
	}
	reason := "is unreachable"
	if e := (*api.Error)(nil); errors.As(n.err, &e) && !errors.Is(e, api.ErrUnreachable) {
		reason = "rejected the request: " + e.Message
	}
	return j.markFailed(n.part, reason)
}

func streamOf(l *api.LogLine) stream { return stream{l.Alloc, l.Task, l.Stream} }

func (j *jobLogs) send(p *nodeLogs, line api.LogLine) error {
	if line.Note != "" {
		return j.out.add(line)
	}

	j.offsets[streamOf(&line)] = line.Offset
	p.since, p.retries = line.Time, 0
	delete(j.unreachable, p.node.ID)
	name := j.known[line.Alloc]
	line.Name = name.alloc
	if name.multiTask {
		line.Name += " " + line.Task
	}
	if j.scope.merges() {
		line.Job = name.job
	}
	return j.out.add(line)
}

// markFailed schedules a part for a retry and tells the client, once, that the node's logs are missing.
func (j *jobLogs) markFailed(p *nodeLogs, reason string) error {
	j.failed = append(j.failed, p)
	if j.unreachable[p.node.ID] {
		return nil
	}
	j.unreachable[p.node.ID] = true
	note := fmt.Sprintf("node %s %s: its logs are missing", p.node.Name, reason)
	return j.out.add(api.LogLine{Note: note, Incomplete: true})
}

// retry reopens the failed parts whose allocations may have more lines.
func (j *jobLogs) retry(ctx context.Context) {
	snap, parts := j.state.Snapshot(), j.failed
	j.failed = nil
	for _, p := range parts {
		p.allocs = slices.DeleteFunc(p.allocs, func(id string) bool {
			a := snap.Alloc(id)
			if a == nil || !a.IsToRun() { // its last lines may be unread
				return a == nil || j.req.After == 0 || p.retries >= maxLastRetries
			}
			return j.fixed() && !snap.Holds(a) // only the follower of a whole job waits for a down node
		})
		if n := snap.Node(p.node.ID); n != nil {
			p.node = n
		}
		if len(p.allocs) > 0 {
			p.retried = true
			p.retries++
			j.start(ctx, p, false)
		}
	}
}
