package backupnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/livedir"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/mountsafe"
)

const (
	// pauseLimit is when paused tasks are resumed. It leaves a margin, so that no pause exceeds 10 seconds.
	pauseLimit = 9 * time.Second
	// A copy is updated up to maxUpdates times before the pause, until that takes less than shortUpdate.
	maxUpdates  = 3
	shortUpdate = 2 * time.Second
)

var errTooBusy = errors.New("copying the changed files would pause its tasks for more than 10 seconds")

// capture is the state of a unit at one instant. restic does not read the directories during the pause, because that
// is several times slower than a local copy, and would make the tasks wait for the network.
type capture struct {
	*unitBackup
	dir     string
	mirrors map[int]*livedir.Mirror // by position in the request

	snapshots map[string]source
	unmount   func()
}

// saveCaptured copies the directories, completes the copies and takes the snapshots while the writers are paused, and
// saves the result. If it cannot capture the unit, it saves nothing and returns why.
func (u *unitBackup) saveCaptured(ctx context.Context) (saved []api.SavedVolume, whyNot, err error) {
	c := &capture{unitBackup: u, dir: filepath.Join(u.cfg.Dir, "copies"), mirrors: map[int]*livedir.Mirror{},
		unmount: func() {}}
	defer c.release()

	copies := map[int]source{}
	for i, src := range u.directories {
		to := filepath.Join(c.dir, strconv.Itoa(i))
		c.mirrors[i], copies[i] = livedir.NewMirror(src.dir, to), source{dir: to, check: src.check}
	}

	if err := c.take(ctx); err != nil {
		u.m.Log.Warn("cannot capture a directory that is being written to", "volumes", c.keys(), "error", err)
		return nil, err, ctx.Err()
	}
	saved, err = u.saveFrom(ctx, c.snapshots, copies)
	return saved, nil, err
}

func (c *capture) release() {
	c.unmount()
	_ = mountsafe.RemoveAll(c.dir) // the cleanup of the working directory reports what remains
}

// keys returns those of the directories. The writers of pool volumes need no pause.
func (c *capture) keys() (keys []string) {
	for i := range c.mirrors {
		keys = append(keys, c.req.Volumes[i].Volume.Key)
	}
	return keys
}

func (c *capture) take(ctx context.Context) error {
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		return err
	}
	if err := c.catchUp(ctx); err != nil {
		return err
	}

	start := time.Now()
	err := c.cfg.Pause(c.keys(), pauseLimit, func() error { return c.complete(ctx) })
	paused := time.Since(start)
	if err != nil && paused >= pauseLimit {
		return errTooBusy
	}
	if err != nil {
		return err
	}

	c.m.Log.Info("paused the writers of directories for a backup", "volumes", c.keys(), "for", paused)
	return c.eachMirror((*livedir.Mirror).Finish)
}

// catchUp updates the copies while the tasks run. It fails if the last update shows that a pause would be in vain.
func (c *capture) catchUp(ctx context.Context) error {
	var took time.Duration
	var copied int64
	for range maxUpdates {
		took = 0
		for i, m := range c.mirrors {
			plan, err := m.Plan(ctx)
			if err != nil {
				return err
			}

			start := time.Now()
			if err := m.Update(ctx, plan, func(bytes int64) {
				copied += bytes
				c.progress(api.NodeBackupProgress{Key: c.req.Volumes[i].Volume.Key, Total: copied})
			}); err != nil {
				return err
			}
			took += time.Since(start)
		}

		if took < shortUpdate {
			break
		}
	}

	if took > pauseLimit {
		return errTooBusy
	}
	return nil
}

// complete runs while the writers are paused.
func (c *capture) complete(ctx context.Context) error {
	limited, cancel := context.WithTimeoutCause(ctx, pauseLimit, errTooBusy)
	defer cancel()

	err := c.eachMirror(func(m *livedir.Mirror) error { return m.Complete(limited) })
	if err != nil {
		return err
	}

	// The snapshots keep their context until they are unmounted.
	if c.snapshots, c.unmount, err = c.m.mountUnit(ctx, c.req.Volumes); err != nil {
		return fmt.Errorf("take the snapshots of its pool volumes: %w", err)
	}
	return c.eachMirror(func(m *livedir.Mirror) error { return m.Verify(limited) })
}

func (c *capture) eachMirror(do func(*livedir.Mirror) error) (err error) {
	for _, m := range c.mirrors {
		err = errs.First(err, do(m))
	}
	return err
}
