package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// cutOffEvery is how often the time without contact to the servers is checked.
	cutOffEvery = time.Second
	// cutOffGrace is how long an agent that has just started may try to reach the servers before it stops anything.
	cutOffGrace = 3 * time.Second
)

// contact is when the node last heard from the servers. It is stored so that stop_on_client_after keeps counting
// across a restart of the agent. The time is the kernel's uptime, which changes of the wall clock do not affect.
//
// A reboot makes it meaningless and unnecessary: no task survives one, and none starts before a server confirms it.
// For the same reason the file is not synced.
type contact struct {
	BootID string
	Uptime time.Duration
}

// kernelUptime includes the time that the machine was suspended.
func kernelUptime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // every supported kernel has this clock
	return time.Duration(ts.Nano())
}

// endCutOff stops the allocations whose stop_on_client_after has passed, until ctx ends.
func (c *Client) endCutOff(ctx context.Context) error {
	uptime := kernelUptime
	if c.cfg.Simulated != nil {
		uptime = func() time.Duration { return time.Duration(time.Now().UnixNano()) }
	}
	file := &contactFile{path: filepath.Join(c.cfg.DataDir, "client", "contact.json")}
	started := uptime()
	last := contact{BootID: c.cfg.BootID, Uptime: started}
	if err := file.read(); err != nil {
		c.log.Warn("cannot read the time of the last contact; stop_on_client_after counts from now", "error", err)
	} else if s := file.stored; s != nil && s.BootID == last.BootID {
		last.Uptime = min(s.Uptime, started)
	}
	var seen time.Time
	for failed := false; pause.For(ctx, cutOffEvery) == nil; {
		if heard := c.lastOrders(); !heard.Equal(seen) {
			seen, last.Uptime = heard, uptime()-time.Since(heard)
		}
		err := file.update(last, c.runner.NeedsContact())
		if err != nil && !failed {
			c.log.Warn("cannot store the time of the last contact with the servers", "error", err)
		}
		failed = err != nil
		if now := uptime(); now-started >= cutOffGrace {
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

// update stores the contact while an allocation needs it. Otherwise there is no file, and the disk is left alone.
func (f *contactFile) update(last contact, needed bool) error {
	switch {
	case !needed && f.stored != nil:
		f.stored = nil
		return os.RemoveAll(f.path)
	case !needed, f.stored != nil && *f.stored == last:
		return nil
	}
	data, err := json.Marshal(last)
	if err == nil {
		err = os.WriteFile(f.path+".new", data, 0o600)
	}
	if err == nil {
		err = os.Rename(f.path+".new", f.path)
	}
	if err == nil {
		f.stored = &last
	}
	return err
}
