package apiserver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/logs"
	"github.com/drover-io/drover/state"
)

const (
	// logPingTimeout is how long a reader of logs waits for a sign of life from an agent, and downPingTimeout from one
	// that is considered down.
	logPingTimeout, downPingTimeout = 2 * time.Second, 500 * time.Millisecond
	// copyReadTimeout is how long a live server may take to return its copies.
	copyReadTimeout = 10 * time.Second
	// maxCopyBytes limits the output that one request reads from copies, and maxCopyMemory that of all requests.
	maxCopyBytes, maxCopyMemory = 8 << 20, 256 << 20
	// outageDeleted is why a copy is read although the node responds.
	outageDeleted = "has garbage collected an allocation"
)

func errKeepsNoLogs() error {
	return api.NewError(api.CodeUnavailable, "send the request to a server", "this agent keeps no copies of logs")
}

// storeLogs does not use the codec limiter of the other peer routes, where a large body would delay leases.
func storeLogs(c *call) (*api.StoreLogsResponse, error) {
	var err error
	req := new(api.StoreLogsRequest)
	c.s.logCodec.do(func() { err = decodeLenient(c.body, req) })
	if err := errs.First(err, c.checkSender(req.NodeID)); err != nil {
		return nil, err
	}

	if c.s.b.StoreLogs == nil {
		return nil, errKeepsNoLogs()
	}
	return c.s.b.StoreLogs(c.ctx, req)
}

func readLogCopies(c *call, req *api.LogCopiesRequest) (*api.LogCopiesResponse, error) {
	if c.s.b.LogCopies == nil {
		return nil, errKeepsNoLogs()
	}
	return c.s.b.LogCopies(c.ctx, req)
}

func listDeletedLogs(c *call, req *api.DeletedLogs) (*api.DeletedLogs, error) {
	if c.s.b.Owner != nil {
		req.Allocs = slices.DeleteFunc(req.Allocs, c.s.b.Owner.Owns)
	}
	return req, nil
}

// mayBeDeleted reports whether a node may have deleted logs of which the servers have a copy.
func mayBeDeleted(snap *state.Snapshot, a *state.Alloc) bool {
	n := snap.Node(a.NodeID)
	copies := n != nil && n.Status != state.NodeStatusDown
	return copies && !a.IsToRun() && a.HasStarted()
}

// deletedLogs returns the allocations that a node no longer has, or none if it does not respond; see nodeOutage.
func (s *Server) deletedLogs(ctx context.Context, n *state.Node, allocs ...string) []string {
	if !s.responds(ctx, n.ID, n.PeerAddr, false) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, logPingTimeout)
	defer cancel()

	client, err := s.nodes.At("http://" + n.PeerAddr)
	if err != nil {
		return nil
	}
	resp, err := client.DeletedLogs(ctx, &api.DeletedLogs{Allocs: allocs})
	if err != nil {
		return nil
	}
	return resp.Allocs
}

// responds reports whether the agent with the given ID responds promptly at addr.
func (s *Server) responds(ctx context.Context, id, addr string, down bool) bool {
	if id == s.self().NodeID {
		return true
	}
	timeout := logPingTimeout
	if down {
		timeout = downPingTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	client, err := s.nodes.At("http://" + addr)
	if err != nil {
		return false
	}
	resp, err := client.Ping(ctx)
	return err == nil && resp.NodeID == id
}

// nodeOutage returns why logs cannot be read on a node, such as "is down", or "" if they can.
func (s *Server) nodeOutage(ctx context.Context, nodeID string) string {
	switch n := s.b.State.Snapshot().Node(nodeID); {
	case n == nil:
		return "was removed"
	case s.responds(ctx, n.ID, n.PeerAddr, n.Status == state.NodeStatusDown):
		return ""
	case n.Status == state.NodeStatusDown:
		return "is down"
	}
	return "is unreachable"
}

// foundCopies is the result of a search for the copies of one node's logs.
type foundCopies struct {
	copies []api.LogCopy
	note   string // where they are from and how recent they are, or why there are none
	memory limit.Claim
}

// findCopies returns the newest copy of each task. It queries all servers, because a node may have changed between
// them. The caller must release the result's memory.
func (c *call) findCopies(ctx context.Context, nodeID string, req *api.LogCopiesRequest) *foundCopies {
	found := &foundCopies{memory: limit.Claim{Pool: &c.s.copyMemory, Group: c.sender.team}}
	snap := c.s.b.State.Snapshot()
	if !snap.RetainsLogs() {
		found.note = "its logs are missing, because log retention is off"
		return found
	}
	if found.memory.Grow(ctx, int(req.Limit)*len(req.Allocs), copyReadTimeout) != nil {
		found.note = "its logs are missing, because too many clients are reading the servers' copies"
		return found
	}

	servers := slices.DeleteFunc(slices.Clone(c.s.b.Cluster.Members()), func(m api.Member) bool {
		return !m.Server || m.ID == nodeID || m.Status == api.MemberLeft
	})
	responses := make([]*api.LogCopiesResponse, len(servers))
	var wg sync.WaitGroup
	for i, m := range servers {
		wg.Go(func() {
			err := panics.FromContext(ctx).Do(panics.API, func() (err error) {
				responses[i], err = c.s.copiesOn(ctx, m, req)
				return err
			})
			if err != nil {
				c.s.log.Debug("cannot read copies of logs", "server", m.Name, "error", err)
			}
		})
	}
	wg.Wait()

	found.copies, found.note = newestCopies(servers, responses)
	return found
}

func (s *Server) copiesOn(
	ctx context.Context, m api.Member, req *api.LogCopiesRequest,
) (*api.LogCopiesResponse, error) {
	if !s.responds(ctx, m.ID, m.PeerAddr, m.Status == api.MemberFailed) {
		return nil, api.ErrUnreachable
	}
	ctx, cancel := context.WithTimeout(ctx, copyReadTimeout)
	defer cancel()

	client, err := s.servers.At("http://" + m.PeerAddr) // also for this server, whose disk may hang
	if err != nil {
		return nil, err
	}
	return client.LogCopies(ctx, req)
}

// newestCopies selects from the responses of the servers, which are nil for those that have failed.
func newestCopies(servers []api.Member, responses []*api.LogCopiesResponse) (copies []api.LogCopy, note string) {
	newest, holders := map[string]api.LogCopy{}, map[string]string{}
	var failed []string
	for i, resp := range responses {
		if resp == nil {
			failed = append(failed, servers[i].Name)
			continue
		}
		for _, c := range resp.Copies {
			if key := c.AllocID + "/" + c.Task; c.Time > newest[key].Time {
				newest[key], holders[key] = c, servers[i].Name
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(newest)) {
		copies = append(copies, newest[key])
	}

	note = "its logs are missing, and no copy was found on the servers"
	if len(copies) > 0 {
		last := slices.MaxFunc(copies, func(a, b api.LogCopy) int { return cmp.Compare(a.Time, b.Time) })
		note = fmt.Sprintf("showing the copy of its logs on server %s, up to %s",
			strings.Join(slices.Compact(slices.Sorted(maps.Values(holders))), " and "),
			time.Unix(0, last.Time).UTC().Format(time.RFC3339))
	}
	if len(failed) > 0 {
		note += "; cannot read the copies on server " + strings.Join(failed, " or ")
	}
	return copies, note
}

// orLogCopy returns this server instead of t for an authorized request for a log that its node cannot serve. It
// refuses every request to the node of a purged allocation.
func (s *Server) orLogCopy(c *call, t target) target {
	forNode := t.final || t.local || t.err != nil
	if c.rt.Where != api.AtOwner || s.b.State == nil || !forNode {
		return t
	}
	snap := s.b.State.Snapshot()
	a := snap.Alloc(c.id())
	switch {
	case a != nil && isPurged(snap, a):
		return target{err: errPurged(a.ID)}
	case a == nil, t.local, c.rt.Name != "alloc.logs":
		return t
	}

	c.outage = s.nodeOutage(c.ctx, a.NodeID)
	if c.outage == "" && mayBeDeleted(snap, a) && len(s.deletedLogs(c.ctx, snap.Node(a.NodeID), a.ID)) > 0 {
		c.outage = outageDeleted
	}
	if c.outage == "" {
		return t
	}
	return target{local: true}
}

// readLogCopy serves alloc.logs from a server's copy.
func readLogCopy(c *call, req api.LogsRequest, plain bool) error {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	if a == nil {
		return errAllocNotFound(req.AllocID)
	}
	if names := a.TaskStates.Names(); req.Task == "" && len(names) > 1 {
		return api.NewError(api.CodeInvalid, "select a task with task=", "allocation %s has %d tasks: %s",
			a.ID, len(names), strings.Join(names, ", "))
	}

	found := c.findCopies(c.ctx, a.NodeID,
		&api.LogCopiesRequest{Allocs: []string{a.ID}, Task: req.Task, Limit: maxCopyBytes})
	defer found.memory.Release()
	note := fmt.Sprintf("node %s %s: %s", a.NodeName, c.outage, found.note)
	unreachable := api.NewError(api.CodeUnreachable, "see `drover node status`", "%s", note)
	if len(found.copies) == 0 && c.outage == outageDeleted {
		return api.NewError(api.CodeNotFound, "", "%s", note)
	}
	if len(found.copies) == 0 {
		return unreachable
	}

	c.w.Header().Set(api.HeaderLogCopy, note)
	c.w.WriteHeader(http.StatusOK)
	buffer := bufio.NewWriterSize(flushWriter{c.w}, maxUnsent)
	out := frameWriter{w: buffer, plain: plain}
	_ = out.emit(api.StreamFrame{Note: note}) // Flush returns the error
	for e := range (logs.Query{LogsRequest: req, Now: time.Now()}).Select(found.copies) {
		if err := out.emit(frameOf(e)); err != nil {
			return err
		}
	}

	if err := buffer.Flush(); err != nil || !req.Follow || req.Previous || !snap.Holds(a) {
		return err
	}
	return unreachable // the task may still be running, so the stream must not end as if it had exited
}

func frameOf(e logs.Entry) api.StreamFrame {
	if e.Missing > 0 {
		return api.StreamFrame{Note: e.Note()}
	}
	return api.StreamFrame{Offset: e.End, File: e.Stream.String(), Data: append(e.Text, e.Terminator()...)}
}

// errCopySent ends a part of a job's logs whose node does not respond. The client has been told why.
var errCopySent = errors.New("the logs were read from a server's copy")

// readCopy passes on the servers' copies of a part.
func (j *jobLogs) readCopy(ctx context.Context, p *nodeLogs, outage string, emit func(api.LogLine) error) error {
	req := j.requestFor(p)
	match, err := req.Matcher()
	if err != nil {
		return err
	}
	found := j.call.findCopies(ctx, p.node.ID,
		&api.LogCopiesRequest{Allocs: p.allocs, Task: req.Task, Limit: p.copyLimit})
	defer found.memory.Release()

	note := fmt.Sprintf("node %s %s: %s", p.node.Name, outage, found.note)
	copied := len(found.copies) > 0
	if err := emit(api.LogLine{Note: note, Copied: copied, Incomplete: !copied}); err != nil {
		return err
	}
	for e := range (logs.Query{LogsRequest: req.LogsRequest, Match: match, Now: time.Now()}).Select(found.copies) {
		line := api.LogLine{
			Time: e.Time, Alloc: e.Copy.AllocID, Task: e.Copy.Task, Stream: e.Stream.String(), Line: string(e.Text),
			Offset: e.End, Approximate: e.Approximate, Raw: e.Raw(),
		}
		if e.Missing > 0 {
			line = api.LogLine{Time: e.Time, Note: e.Note()}
		}
		if err := emit(line); err != nil {
			return err
		}
	}
	return nil
}

// readDeleted passes on the servers' copies of those allocations of a part that its node no longer has.
func (j *jobLogs) readDeleted(ctx context.Context, p *nodeLogs, emit func(api.LogLine) error) error {
	if p.allocs = j.call.s.deletedLogs(ctx, p.node, p.allocs...); len(p.allocs) == 0 {
		return nil
	}
	return j.readCopy(ctx, p, outageDeleted, emit)
}
