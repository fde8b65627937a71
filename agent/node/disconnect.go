package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/watchdog"
)

const (
	// disconnectCheckInterval is how often the time since the last server contact is checked.
	disconnectCheckInterval = time.Second
	// disconnectGrace is how long a newly started agent may try to reach the servers before it stops any allocation.
	disconnectGrace = 3 * time.Second
)

// contact records when the node last heard from the servers. It is stored so that stop_on_client_after keeps counting
// across an agent restart. The time is the kernel's uptime, which wall clock changes do not affect.
//
// The record is neither valid nor needed after a reboot: no task survives a reboot, and no task starts before a server
// confirms it. For the same reason the file is not synced.
type contact struct {
	BootID string
	Uptime time.Duration
}

// disconnectLoop stops allocations whose stop_on_client_after has elapsed. It runs until ctx is canceled.
func (c *Client) disconnectLoop(ctx context.Context) error {
	uptime := watchdog.Now
	if c.cfg.Simulated != nil {
		uptime = func() time.Duration { return time.Duration(time.Now().UnixNano()) }
	}
	file := &contactFile{path: filepath.Join(c.cfg.DataDir, "client", "contact.json")}
	started := uptime()
	last := contact{BootID: c.cfg.BootID, Uptime: started}
	if err := file.read(); err != nil {
		c.log.Warn("cannot read the time of the last server contact; stop_on_client_after counts from now", "error",
			err)
	} else if s := file.stored; s != nil && s.BootID == last.BootID {
		last.Uptime = min(s.Uptime, started)
	}
	var seen time.Time
	for failed := false; pause.Aligned(ctx, disconnectCheckInterval) == nil; {
		if polled := c.lastPollTime(); !polled.Equal(seen) {
			seen, last.Uptime = polled, uptime()-time.Since(polled)
		}
		err := file.update(last, c.runner.NeedsContact())
		if err != nil && !failed {
			// No condition: DiskFailing covers the data directory.
			c.log.Warn("cannot store the time of the last contact with the servers", "error", err)
		}
		failed = err != nil
		if now := uptime(); now-started >= disconnectGrace {
			c.runner.CutOff(now - last.Uptime)
		}
	}
	return ctx.Err()
}

// contactFile stores a contact.
type contactFile struct {
	path   string
	stored *contact // nil if there is no file
}

func (f *contactFile) read() error {
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.stored = new(contact)
	if err != nil || len(data) == 0 { // empty after a power failure
		return err
	}
	return json.Unmarshal(data, f.stored)
}

// update stores the contact if an allocation needs it. Otherwise it removes the file, which avoids periodic disk
// writes.
func (f *contactFile) update(last contact, needed bool) error {
	switch {
	case !needed && f.stored != nil:
		f.stored = nil
		return os.RemoveAll(f.path)
	case !needed, f.stored != nil && *f.stored == last:
		return nil
	}
	data, err := json.Marshal(last)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(f.path, data, atomicfile.Options{}); err != nil {
		return err
	}
	f.stored = &last
	return nil
}
