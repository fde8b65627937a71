package logsend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// Interval is the time between rounds, and the timeout of a request.
	Interval = 2 * time.Second
	// slowRequest is the duration of a request from which the budget is halved, so that a slow link is mostly idle.
	slowRequest = Interval / 4
	// minBudget and maxBudget limit the bytes of new output in a round. As many again may fill gaps.
	minBudget, maxBudget = 32 << 10, 1 << 20
	// maxEncoded is the size from which a request takes no more tasks. Only very short lines reach it.
	maxEncoded = 3 << 20
	// maxRetryDelay limits how long a task waits after a server has rejected it.
	maxRetryDelay = 10 * time.Minute
)

// Logs reads the logs of a node. See runtime.Runner.
type Logs interface {
	TaskLogs() []tasklog.Info
	ReadTaskLogUntil(allocID, task string, from, until tasklog.Offsets, budget int) (tasklog.Batch, error)
	// PreviousRun delimits the output of the run before the last restart. Both are zero if it is unknown.
	PreviousRun(allocID, task string) (start, end tasklog.Offsets)
	SetLogServer(id, name string) error
	RebootedLogs(serverID string) []tasklog.Info
	RestoreLog(serverID, allocID, task string, lines []byte) error
}

// Config configures a Sender.
type Config struct {
	Logs    Logs
	Servers func() []api.Member // the servers on other machines, in order of preference
	// Store identifies the node in a request, and sends it.
	Store func(ctx context.Context, addr string, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error)
	// IdleInterval returns how often a node without new output checks that its server still has the copies.
	IdleInterval func() time.Duration
}

// Sender copies a node's logs to a server.
type Sender struct {
	cfg            Config
	tasks          map[[2]string]*task
	server         *api.Member // nil if none is chosen
	storeID        string
	lastRequest    time.Time
	budget, credit int64 // see plan
	diskErr        error // what failed on the node's disk in the last round

	recorded string                    // the ID that SetLogServer has saved
	crashed  bool                      // some log has been through a reboot
	rebooted map[string][]tasklog.Info // the logs to restore, by server
	restored map[[3]string]error       // the results of RestoreLog, by server, allocation and task
}

// task is a log and what the current server has of it.
type task struct {
	tasklog.Info
	listed time.Time // when it was last found on the node

	sent     tasklog.Offsets
	partial  tasklog.Offsets // the size of an unterminated line at the end of sent
	sentRun  tasklog.Offsets // the RunStart that the server knows
	gapSince time.Time       // zero unless recent output was skipped

	retryAt    time.Time
	retryDelay time.Duration
}

// New returns a Sender that has sent nothing.
func New(cfg Config) *Sender {
	return &Sender{
		cfg: cfg, tasks: map[[2]string]*task{}, budget: maxBudget / 4,
		crashed:  len(cfg.Logs.RebootedLogs("")) > 0,
		rebooted: map[string][]tasklog.Info{}, restored: map[[3]string]error{},
	}
}

// Round sends what the server lacks, and changes to another server if that fails. Having no other live server is not an
// error: either the cluster has only one, or their failure is reported elsewhere.
func (s *Sender) Round(ctx context.Context) error {
	defer s.Restore(ctx)
	s.listTasks()
	if len(s.tasks) == 0 {
		return nil
	}

	var failures []error
	try := func(m api.Member) bool {
		s.server = &m
		err := s.send(ctx)
		if err != nil {
			s.server = nil
			failures = append(failures, fmt.Errorf("server %s: %w", m.Name, err))
		}
		return err == nil
	}

	last := s.server
	if last != nil && try(*last) {
		return s.diskErr
	}
	anyAlive := false
	for _, m := range s.cfg.Servers() {
		anyAlive = anyAlive || m.Status == api.MemberAlive
		if last != nil && m.PeerAddr == last.PeerAddr {
			continue
		}
		s.lastRequest = time.Time{}
		if try(m) {
			return s.diskErr
		}
	}

	if !anyAlive {
		return nil
	}
	return failures[0]
}

// Restore takes the output that was lost in a crash from the live servers, any of which may have the newest copy.
// It reports whether there is nothing left to wait for.
func (s *Sender) Restore(ctx context.Context) (done bool) {
	if !s.crashed {
		return true
	}

	var results []error // every round tries again, and send reports the errors
	for _, m := range s.cfg.Servers() {
		if m.Status == api.MemberAlive {
			results = append(results, s.restoreFrom(ctx, m))
		}
	}
	return len(results) > 0 && errors.Join(results...) == nil
}

// restoreFrom takes the lost output from one server. It must succeed before that server's copies are overwritten.
func (s *Sender) restoreFrom(ctx context.Context, m api.Member) error {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()

	if _, listed := s.rebooted[m.ID]; !listed {
		s.rebooted[m.ID] = s.cfg.Logs.RebootedLogs(m.ID)
	}
	for _, log := range s.rebooted[m.ID] {
		key := [3]string{m.ID, log.AllocID, log.Task}
		if err, tried := s.restored[key]; tried && (err == nil || errors.Is(err, runtime.ErrNotFound)) {
			continue
		}

		end := &api.LogEnd{AllocID: log.AllocID, Task: log.Task, Offsets: log.Sizes}
		resp, err := s.cfg.Store(ctx, m.PeerAddr, &api.StoreLogsRequest{After: end})
		if err != nil {
			return err
		}
		s.restored[key] = s.cfg.Logs.RestoreLog(m.ID, log.AllocID, log.Task, resp.Lines)
	}
	return nil
}

// listTasks updates s.tasks to the logs that have output.
func (s *Sender) listTasks() {
	now := time.Now()
	for _, info := range s.cfg.Logs.TaskLogs() {
		if info.Sizes == (tasklog.Offsets{}) {
			continue
		}
		key := [2]string{info.AllocID, info.Task}
		if s.tasks[key] == nil {
			s.tasks[key] = &task{}
		}

		t := s.tasks[key]
		t.Info, t.listed = info, now
		for stream, size := range t.Sizes {
			if size > t.sent[stream] { // an unterminated line has grown, so it is sent again
				t.sent[stream], t.partial[stream] = t.sent[stream]-t.partial[stream], 0
			}
		}
	}
	maps.DeleteFunc(s.tasks, func(_ [2]string, t *task) bool { return !t.listed.Equal(now) })
}

// send brings the current server up to date.
func (s *Sender) send(ctx context.Context) error {
	if s.lastRequest.IsZero() { // find out cheaply whether a new server works, and what it has
		if err := s.restoreFrom(ctx, *s.server); err != nil {
			return err
		}
		if _, err := s.request(ctx, &api.StoreLogsRequest{}); err != nil {
			return err
		}
		s.listTasks() // the previous server may have taken long to fail
	}

	req, updates := s.read()
	s.diskErr = errors.Join(s.diskErr, s.recordServer()) // a full disk must not stop the copies
	if len(updates) == 0 && time.Since(s.lastRequest) < s.cfg.IdleInterval() {
		return nil
	}
	resp, err := s.request(ctx, req)
	if err != nil || resp.Busy || time.Since(s.lastRequest) > slowRequest {
		s.budget = max(s.budget/2, minBudget)
	} else {
		s.budget = min(s.budget*3/2, maxBudget)
	}
	if err != nil || resp.StoreID != req.StoreID {
		return err
	}

	for i, u := range updates {
		u.apply(slices.Contains(resp.Rejected, i))
	}
	return nil
}

// recordServer saves which server has the copies, if that has changed.
func (s *Sender) recordServer() error {
	if s.recorded == s.server.ID {
		return nil
	}
	if err := s.cfg.Logs.SetLogServer(s.server.ID, s.server.Name); err != nil {
		return fmt.Errorf("record which server has the copies: %w", err)
	}
	s.recorded = s.server.ID
	return nil
}

// request sends a request, and starts over if the server does not have what was sent before.
func (s *Sender) request(ctx context.Context, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()

	req.StoreID, s.lastRequest = s.storeID, time.Now()
	resp, err := s.cfg.Store(ctx, s.server.PeerAddr, req)
	if err == nil && resp.StoreID != s.storeID {
		s.storeID = resp.StoreID
		clear(s.tasks)
	}
	return resp, err
}

// update is a transfer that has been read up to next.
type update struct {
	transfer
	next, nextPartial tasklog.Offsets
}

// apply records the server's response. It rejects a task if it is behind, or if the allocation has been deleted.
func (u update) apply(rejected bool) {
	switch {
	case rejected:
		u.retryAt = time.Now().Add(u.retryDelay)
		u.retryDelay = min(max(2*u.retryDelay, Interval/2), maxRetryDelay)
		return
	case u.replaces():
		u.gapSince = time.Time{}
	case u.from != u.sent && u.gapSince.IsZero():
		u.gapSince = time.Now()
	}
	u.sent, u.partial = u.next, u.nextPartial
	u.sentRun, u.retryDelay = u.RunStart, 0
}

// read returns the next request, and an update for each of its copies.
func (s *Sender) read() (req *api.StoreLogsRequest, updates []update) {
	now := time.Now()
	var due []*task
	for _, t := range s.tasks {
		behind := t.sent != t.Sizes || t.sentRun != t.RunStart || !t.gapSince.IsZero()
		if behind && !now.Before(t.retryAt) {
			due = append(due, t)
		}
	}
	var transfers []transfer
	transfers, s.credit = plan(due, s.budget, min(s.credit, 0)+s.budget)

	req, s.diskErr = &api.StoreLogsRequest{Time: now.UnixNano()}, nil
	encoded := 0
	for _, t := range transfers {
		if encoded >= maxEncoded {
			req.Time = 0
			break
		}

		c, u, err := s.readTask(t)
		switch {
		case errors.Is(err, runtime.ErrNotFound): // just collected
		case err != nil:
			req.Time, s.diskErr = 0, fmt.Errorf("read the logs of allocation %s: %w", t.AllocID, err)
		default:
			req.Copies, updates = append(req.Copies, c), append(updates, u)
			encoded += len(c.Lines)
		}
	}
	return req, updates
}

// readTask reads the lines of a transfer.
func (s *Sender) readTask(t transfer) (api.LogCopy, update, error) {
	if err := s.restored[[3]string{s.server.ID, t.AllocID, t.Task}]; err != nil {
		return api.LogCopy{}, update{}, fmt.Errorf("restore the output from before a crash: %w", err)
	}
	batch, err := s.cfg.Logs.ReadTaskLogUntil(t.AllocID, t.Task, t.from, t.Sizes, int(t.size()))
	if err != nil {
		return api.LogCopy{}, update{}, err
	}

	u := update{t, batch.Next, t.partial}
	lines := make([]tasklog.CopiedLine, len(batch.Lines))
	starts := tasklog.Offsets{t.from[0] + batch.Skipped[0], t.from[1] + batch.Skipped[1]}
	for i, l := range batch.Lines {
		lines[i] = tasklog.NewCopiedLine(l, starts[l.Stream])
		starts[l.Stream], u.nextPartial[l.Stream] = l.End, 0
		if lines[i].Terminator() == "" {
			u.nextPartial[l.Stream] = int64(len(l.Text))
		}
	}

	// The server may have lines that a truncation has removed from the node.
	complete := len(lines) > 0 && sum(batch.Skipped[:]) == 0 && batch.Next == t.Sizes
	c := api.LogCopy{
		AllocID: t.AllocID, Task: t.Task, Time: t.listed.UnixNano(),
		Lines: tasklog.EncodeCopy(t.withoutFragments(lines)), Replace: t.replaces() && complete,
	}
	if t.RunStart != (tasklog.Offsets{}) {
		c.PreviousStart, c.PreviousEnd = s.cfg.Logs.PreviousRun(t.AllocID, t.Task)
	}
	return c, u, nil
}

// withoutFragments drops the first line of a stream that may have been entered in the middle of a line, unless it is
// the only one.
func (t transfer) withoutFragments(lines []tasklog.CopiedLine) []tasklog.CopiedLine {
	for stream, from := range t.from {
		inStream := func(l tasklog.CopiedLine) bool { return int(l.Stream) == stream }
		if from == 0 || from == t.sent[stream] {
			continue
		}
		if i := slices.IndexFunc(lines, inStream); slices.ContainsFunc(lines[i+1:], inStream) {
			lines = slices.Delete(lines, i, i+1)
		}
	}
	return lines
}
