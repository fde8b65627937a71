package testbed

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

const (
	ioctlShutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
	journalOnly   = 1          // EXT4_GOING_FLAGS_LOGFLUSH
)

// CutPower is like Crash, but also discards the file contents that have not reached the disk. As after a real power
// failure, a new file may exist and be empty. It requires Options.OwnDisks.
func (n *Node) CutPower() error {
	dir, err := n.openDisk()
	if err != nil {
		return err
	}
	return errors.Join(n.saveNodeID(), n.CutLink(), unix.IoctlSetPointerInt(int(dir.Fd()), ioctlShutdown, journalOnly),
		dir.Close(), n.PowerOff())
}

// Shutdown stops the tasks and then the agent, as systemd does, and powers the machine off.
func (n *Node) Shutdown(ctx context.Context) error {
	if _, err := n.Run(ctx, n.bed.Drover, "agent", "shutdown", "--data-dir", n.dataDir()); err != nil {
		return err
	}

	_, err := n.WaitAgentExit(ctx, time.Minute)
	return errors.Join(err, n.saveNodeID(), n.PowerOff())
}
