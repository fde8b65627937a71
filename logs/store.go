package logs

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
)

const (
	// maxRate is the number of bytes per second, from all nodes, above which they are told to send less.
	maxRate = 8 << 20
	// replayTime is how long a restarted server may take to reach the state that it had before.
	replayTime = 10 * time.Minute
)

// Store holds a server's copies of task logs.
type Store struct {
	snapshot func() *state.Snapshot
	capacity func() (int64, error)
	opened   time.Time
	rate     *rate.Limiter
	reading  *semaphore.Weighted // limits readers to one core

	lock    *semaphore.Weighted // unlike a mutex, lets requests time out while the disk hangs
	id      string
	files   *files
	current map[string]int64 // the last api.StoreLogsRequest.Time of each node
	marked  time.Time        // see markOutcomes
}

// NewStore returns a store in dir, without any I/O. capacity returns how many bytes it may use, or why it must not
// grow.
func NewStore(dir string, snapshot func() *state.Snapshot, capacity func() (int64, error)) *Store {
	return &Store{
		snapshot: snapshot, capacity: capacity, opened: time.Now(), rate: rate.NewLimiter(maxRate, 2*maxRate),
		reading: semaphore.NewWeighted(1), lock: semaphore.NewWeighted(1),
		id: rand.Text(), files: &files{dir: dir}, current: map[string]int64{},
	}
}

// locked calls f with the lock held and the files listed.
func (s *Store) locked(ctx context.Context, f func(*state.Snapshot) error) error {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.lock.Release(1)

	if err := s.files.load(); err != nil {
		return err
	}
	return f(s.snapshot())
}

// retained returns an allocation if its logs may be kept, or nil. An allocation can outlive its purged job.
func retained(snap *state.Snapshot, allocID string) *state.Alloc {
	a := snap.Alloc(allocID)
	if a == nil || !snap.RetainsLogs() {
		return nil
	}
	job := snap.Job(a.Namespace, a.JobID)
	if job == nil || job.Purge || a.CreateIndex < max(job.CreateIndex, job.PurgeIndex) {
		return nil
	}
	return a
}

// loggingTasks returns the names of an allocation's tasks that have logs.
func loggingTasks(snap *state.Snapshot, a *state.Alloc) (names []string) {
	job := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if job == nil || job.Group(a.TaskGroup) == nil {
		return nil
	}
	for _, t := range job.Group(a.TaskGroup).Tasks {
		if !t.LogConfig.Disabled {
			names = append(names, t.Name)
		}
	}
	return names
}

// Add stores the copies of a request whose NodeID has been authenticated.
func (s *Store) Add(ctx context.Context, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
	resp := &api.StoreLogsResponse{}
	return resp, s.locked(ctx, func(snap *state.Snapshot) error {
		resp.StoreID = s.id
		capacity, err := s.capacity()
		if err != nil || req.StoreID != s.id {
			return err
		}

		if s.files.cost+int64(len(req.Copies))*minCost > capacity/2 {
			s.markOutcomes(snap)
		}

		size := 0
		for i, c := range req.Copies {
			size += len(c.Lines)
			a := retained(snap, c.AllocID)
			if a == nil || a.NodeID != req.NodeID || !slices.Contains(loggingTasks(snap, a), c.Task) {
				resp.Rejected = append(resp.Rejected, i)
				continue
			}

			f := s.files.open(keyOf(a.ID, c.Task), a.Namespace, snap.Index())
			if err := errors.Join(s.files.add(f, c), s.files.shrink(capacity)); err != nil {
				return err
			}
		}

		resp.Busy = !s.rate.AllowN(time.Now(), size)
		if req.Time != 0 && len(resp.Rejected) == 0 {
			s.current[req.NodeID] = req.Time
		}
		return nil
	})
}

// Read returns the copies that a request selects.
func (s *Store) Read(ctx context.Context, req *api.LogCopiesRequest) (*api.LogCopiesResponse, error) {
	resp, snap := &api.LogCopiesResponse{}, s.snapshot()
	for _, id := range req.Allocs {
		a := retained(snap, id)
		if a == nil {
			continue
		}

		unwanted := func(task string) bool { return req.Task != "" && task != req.Task }
		tasks := slices.DeleteFunc(loggingTasks(snap, a), unwanted)
		for _, task := range tasks {
			c, err := s.readTask(ctx, a, task, min(req.Limit/int64(len(tasks)), tasklog.CopyWindow))
			if err != nil {
				return nil, err
			}
			if len(c.Lines) > 0 {
				resp.Copies = append(resp.Copies, c)
			}
		}
	}
	return resp, nil
}

// ReadLost returns the lines beyond req.After, if they are from the authenticated req.NodeID.
func (s *Store) ReadLost(ctx context.Context, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
	var a *state.Alloc
	err := s.locked(ctx, func(snap *state.Snapshot) error {
		a = retained(snap, req.After.AllocID)
		f := s.files.byKey[keyOf(req.After.AllocID, req.After.Task)]
		if a == nil && f != nil && snap.Index() < f.index { // the node would take an empty response as final
			return errors.New("the server's state is still older than its copies of logs")
		}
		return nil
	})
	if a == nil || a.NodeID != req.NodeID {
		return &api.StoreLogsResponse{}, err
	}

	c, err := s.readTask(ctx, a, req.After.Task, tasklog.CopyWindow)
	onNode := func(l tasklog.CopiedLine) bool { return l.End <= req.After.Offsets[l.Stream] }
	lost := slices.DeleteFunc(slices.Collect(tasklog.DecodeCopy(c.Lines)), onNode)
	return &api.StoreLogsResponse{Lines: tasklog.EncodeCopy(lost)}, err
}

func (s *Store) readTask(ctx context.Context, a *state.Alloc, task string, limit int64) (c api.LogCopy, err error) {
	if err := s.reading.Acquire(ctx, 1); err != nil {
		return c, err
	}
	defer s.reading.Release(1)

	var path string
	var current int64
	err = s.locked(ctx, func(*state.Snapshot) error {
		if f := s.files.byKey[keyOf(a.ID, task)]; f != nil {
			path, current = s.files.path(f), s.current[a.NodeID]
		}
		return nil
	})
	if path == "" {
		return c, err
	}

	c, err = readFile(path, limit)
	c.AllocID, c.Task, c.Time = a.ID, task, max(c.Time, current)
	return c, err
}

// Collect deletes the copies that may no longer be kept.
func (s *Store) Collect(ctx context.Context) error {
	return s.locked(ctx, func(snap *state.Snapshot) (err error) {
		maps.DeleteFunc(s.current, func(nodeID string, _ int64) bool { return snap.Node(nodeID) == nil })

		// A state that is older than a file is still being replayed, or was restored from a backup.
		restored := snap.Index() > 0 && time.Since(s.opened) > replayTime
		for _, f := range s.files.byKey {
			known := restored || snap.Index() >= f.index
			if !known || retained(snap, f.allocID) != nil {
				continue
			}
			if removeErr := s.files.remove(f); removeErr != nil {
				err = removeErr
			}
			if !snap.RetainsLogs() {
				s.id = rand.Text() // for a node that never sees that retention was off
			}
		}
		return err
	})
}
