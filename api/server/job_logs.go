package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

const (
	// maxLogged bounds the allocations whose logs are read together at the beginning.
	maxLogged = 200
	// maxNews bounds the lines that wait for their reader.
	maxNews = 256
	// nodePatience is how long a node may be silent. It sends heartbeats.
	nodePatience = 3 * beatEvery
	// askAgain is how long after a node did not answer it is asked again.
	askAgain = 5 * time.Second
)

// jobLogs merges what the nodes send of a job's allocations: what there is by time, then what comes as it comes. A node
// that cannot be reached only ends its part.
type jobLogs struct {
	req   *api.JobLogsRequest
	state State
	nodes *api.Client // of any agent's peer listener
	out   *logLines

	known  map[string]logName // allocations that are read, were, or are not asked for
	seen   map[stream]int64   // offsets up to which lines were sent
	silent map[string]bool    // nodes of which the reader knows that they do not answer
	again  []*nodeLogs        // that ended too early
	parts  int                // that are read
	tick   *time.Ticker       // when to try these again, and to send a heartbeat
	news   chan logNews
	wg     sync.WaitGroup
}

// logName is what an allocation's lines are called by.
type logName struct {
	alloc   string
	several bool // tasks: their names stand behind it
}

// stream is one of the two streams of a task.
type stream struct{ alloc, task, kind string }

// nodeLogs are the logs of some allocations on one node.
type nodeLogs struct {
	node   *state.Node
	allocs []string
	whole  bool             // they began while others were followed: all that they write is wanted
	since  int64            // time of the newest line that was sent
	past   chan api.LogLine // what there was at the beginning; closed behind it
}

// logNews is a line as it comes, or the end of a part.
type logNews struct {
	part  *nodeLogs
	line  api.LogLine
	old   bool // it was there when the part began; perhaps it was sent before
	ended bool
	err   error
}

func (j *jobLogs) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer j.wg.Wait()
	defer cancel()
	j.tick = time.NewTicker(askAgain)
	defer j.tick.Stop()
	err := j.sendPast(ctx, j.open(ctx, true))
	if err == nil && j.req.Follow {
		err = j.out.add(api.LogLine{})
	}
	if err == nil {
		err = j.out.send()
	}
	for err == nil && j.parts > 0 && !j.req.Follow {
		err = j.take(<-j.news) // how the parts ended
	}
	for err == nil && j.req.Follow && ctx.Err() == nil && !j.over() {
		err = j.follow(ctx)
	}
	if err == nil {
		err = j.out.send()
	}
	return err
}

// over reports whether nothing more will be written.
func (j *jobLogs) over() bool {
	if j.parts > 0 || len(j.again) > 0 {
		return false
	}
	snap := j.state.Snapshot()
	for _, id := range j.req.Allocs {
		if a := snap.Alloc(id); a != nil && !a.TerminalClient() {
			return false
		}
	}
	job := snap.Job(j.req.Namespace, j.req.JobID)
	return job == nil || len(j.req.Allocs) > 0 || snap.JobStatus(job) == state.JobStatusDead
}

// open begins to read the logs of allocations that are not read yet, node by node.
func (j *jobLogs) open(ctx context.Context, first bool) (parts []*nodeLogs) {
	snap := j.state.Snapshot()
	byNode := map[string]*nodeLogs{}
	for _, a := range j.choose(snap, first) {
		p := byNode[a.NodeID]
		if p == nil {
			p = &nodeLogs{node: snap.Node(a.NodeID), whole: !first, past: make(chan api.LogLine)}
			if p.node == nil {
				p.node = &state.Node{ID: a.NodeID, Name: a.NodeName, Status: state.NodeStatusDown}
			}
			byNode[a.NodeID], parts = p, append(parts, p)
		}
		p.allocs = append(p.allocs, a.ID)
	}
	for _, p := range parts {
		j.start(ctx, p, first)
	}
	return parts
}

// choose selects allocations that are not known yet. All new ones are included, however short they live.
func (j *jobLogs) choose(snap *state.Snapshot, first bool) (chosen []*state.Alloc) {
	for a := range snap.AllocsByJob(j.req.Namespace, j.req.JobID) {
		if _, known := j.known[a.ID]; known || a.TaskStates.Len() == 0 {
			continue
		}
		wanted := a.DesiredStatus == state.DesiredRun && !a.TerminalClient() || !first || j.req.All
		if len(j.req.Allocs) > 0 {
			wanted = slices.Contains(j.req.Allocs, a.ID)
		}
		if !wanted || j.req.Group != "" && a.TaskGroup != j.req.Group {
			j.known[a.ID] = logName{}
			continue
		}
		j.known[a.ID] = logName{fmt.Sprintf("%s[%d]", a.TaskGroup, a.Index), a.TaskStates.Len() > 1}
		chosen = append(chosen, a)
	}
	slices.SortFunc(chosen, func(a, b *state.Alloc) int {
		return cmp.Or(cmp.Compare(a.TaskGroup, b.TaskGroup), cmp.Compare(a.Index, b.Index), cmp.Compare(a.ID, b.ID))
	})
	if len(chosen) > maxLogged {
		_ = j.out.add(api.LogLine{Note: fmt.Sprintf("only %d of %d allocations are read: name a group or some of them",
			maxLogged, len(chosen))}) // a reader that has gone is noticed soon
		chosen = chosen[:maxLogged]
	}
	return chosen
}

// start begins to read a part. first says that its past is merged with that of others.
func (j *jobLogs) start(ctx context.Context, p *nodeLogs, first bool) {
	if p.node.Status == state.NodeStatusDown {
		if first {
			close(p.past)
		}
		_ = j.lose(p, "is down") // a reader that has gone is noticed soon
		return
	}
	j.parts++
	j.wg.Go(func() {
		err := panics.FromContext(ctx).Do(panics.API, func() error { return j.read(ctx, p, first) })
		select {
		case j.news <- logNews{part: p, ended: true, err: err}:
		case <-ctx.Done():
		}
	})
}

// read passes on what a node sends until it ends.
func (j *jobLogs) read(ctx context.Context, p *nodeLogs, first bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(nodePatience, cancel)
	defer silence.Stop()
	caughtUp := sync.OnceFunc(func() {
		if first {
			close(p.past)
		}
	})
	defer caughtUp()
	client, err := j.nodes.At("http://" + p.node.PeerAddr)
	if err != nil {
		return err
	}
	old := true
	return client.NodeLogs(ctx, j.ask(p), func(line api.LogLine) error {
		silence.Stop() // a reader may take its time
		defer silence.Reset(nodePatience)
		if line == (api.LogLine{}) {
			old = false
			caughtUp()
			return nil
		}
		to, past := j.news, chan api.LogLine(nil)
		if first && old {
			to, past = nil, p.past
		}
		select {
		case to <- logNews{part: p, line: line, old: old}:
		case past <- line:
		case <-ctx.Done():
			return ctx.Err()
		}
		return nil
	})
}

// ask is the request for a part: what is asked for, or what is missing.
func (j *jobLogs) ask(p *nodeLogs) *api.JobLogsRequest {
	req := *j.req
	req.Allocs = p.allocs
	if p.whole || p.since > 0 {
		req.Tail = 0
		req.Offset = 0
		req.Origin = api.LogFromStart
		req.Ago = 0
		req.Since = time.Time{}
	}
	if p.since > 0 {
		req.Since = time.Unix(0, p.since)
	}
	return &req
}

// sendPast sends what there is, by time.
func (j *jobLogs) sendPast(ctx context.Context, parts []*nodeLogs) error {
	heads := make([]*api.LogLine, len(parts))
	ended := make([]bool, len(parts))
	for {
		next := -1
		for i, p := range parts {
			if heads[i] == nil && !ended[i] {
				select {
				case line, more := <-p.past:
					ended[i] = !more
					if more {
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

// follow sends what comes until there may be other allocations to read.
func (j *jobLogs) follow(ctx context.Context) error {
	w := j.state.Watch(state.KeyJobAllocs(j.req.Namespace, j.req.JobID), state.KeyJob(j.req.Namespace, j.req.JobID))
	defer w.Stop()
	j.open(ctx, false)
	for {
		if len(j.news) == 0 {
			if err := j.out.send(); err != nil {
				return err
			}
		}
		select {
		case n := <-j.news:
			if err := j.take(n); err != nil || n.ended {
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

// take sends a line, or notes how a part has ended.
func (j *jobLogs) take(n logNews) error {
	switch {
	case !n.ended && n.old && n.line.Offset <= j.seen[streamOf(&n.line)]:
		return nil
	case !n.ended:
		return j.send(n.part, n.line)
	}
	j.parts--
	if n.err == nil {
		return nil
	}
	why := "does not answer"
	if e := (*api.Error)(nil); errors.As(n.err, &e) && !errors.Is(e, api.ErrUnreachable) {
		why = "refuses: " + e.Message
	}
	return j.lose(n.part, why)
}

func streamOf(l *api.LogLine) stream { return stream{l.Alloc, l.Task, l.Stream} }

func (j *jobLogs) send(p *nodeLogs, line api.LogLine) error {
	j.seen[streamOf(&line)], p.since = line.Offset, line.Time
	delete(j.silent, p.node.ID)
	name := j.known[line.Alloc]
	line.Name = name.alloc
	if name.several {
		line.Name += " " + line.Task
	}
	return j.out.add(line)
}

// lose says once that a node's part is missing, and keeps it for another try.
func (j *jobLogs) lose(p *nodeLogs, why string) error {
	j.again = append(j.again, p)
	if j.silent[p.node.ID] {
		return nil
	}
	j.silent[p.node.ID] = true
	return j.out.add(api.LogLine{Note: fmt.Sprintf("node %s %s: its part of the logs is missing", p.node.Name, why)})
}

// retry reads on where nodes did not answer, as far as their allocations are still wanted.
func (j *jobLogs) retry(ctx context.Context) {
	snap, parts := j.state.Snapshot(), j.again
	j.again = nil
	for _, p := range parts {
		p.allocs = slices.DeleteFunc(p.allocs, func(id string) bool {
			a := snap.Alloc(id)
			return a == nil || a.TerminalDesired() || a.TerminalClient()
		})
		if n := snap.Node(p.node.ID); n != nil {
			p.node = n
		}
		if len(p.allocs) > 0 {
			j.start(ctx, p, false)
		}
	}
}
