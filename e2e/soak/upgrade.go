package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func (c *cluster) Upgrade(ctx context.Context, node int, rollBack bool) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()

	n := c.bed.Nodes[node]
	binary, err := os.ReadFile(n.Binary)
	previous, next := filepath.Join(c.bed.Dir, "drover-previous"), filepath.Join(c.bed.Dir, "drover-next")
	// A trailing byte changes the digest, but not the program.
	err = errors.Join(err, os.WriteFile(previous, binary, 0o755), os.WriteFile(next, append(binary, 0), 0o755))
	if err != nil {
		return err
	}

	end, want := "finalize", next
	if rollBack {
		end, want = "rollback", previous
	}
	if err := n.Do(ctx, "upgrade", "--from", next, "--yes"); err != nil {
		return err
	}
	if err := n.Do(ctx, "upgrade", end, "--yes"); err != nil {
		return err
	}

	// A remaining watchdog would restart the agents that later faults kill.
	_, err = waitfor.Poll(ctx, time.Minute, time.Second, c.bed.CheckUpgradeCleaned)
	return errors.Join(err, c.bed.CheckBinary(want))
}
