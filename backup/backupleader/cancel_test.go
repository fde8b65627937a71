package backupleader

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestRunningOperationCanBeEnded(t *testing.T) {
	for name, tc := range map[string]struct {
		end            func(*Service, context.Context) error
		operation, err string
		age, wait      time.Duration // of the newest backup, and for the next one
	}{
		"due backup":    {(*Service).Cancel, opBackup, "canceled with", time.Hour, time.Hour},
		"manual backup": {(*Service).Cancel, opBackup, "canceled with", time.Minute, 59 * time.Minute},
		"verification":  {(*Service).Cancel, opVerify, "canceled with", time.Hour, 0},
		"disabled":      {(*Service).Disable, opBackup, "settings were changed", 0, 0},
	} {
		c := newStubbedCluster(t)
		c.edit(func(s *state.BackupSettings) { s.Every = time.Hour })
		c.elapsed.Add(int64(tc.age))
		c.fails(c.Cancel(t.Context()), "no backup is running")

		ended := make(chan error, 1)
		c.fails(c.perform(t.Context(), tc.operation, func(ctx context.Context, _ *location) error {
			go func() { ended <- tc.end(c.Service, t.Context()) }() // ends after the operation
			<-ctx.Done()
			return ctx.Err()
		}), tc.err)
		c.ok(<-ended)

		c.wantHealth()
		if wait := max(c.next().Sub(c.cfg.Clock()), 0); wait != tc.wait {
			t.Errorf("%s: the next backup starts in %s, want %s", name, wait, tc.wait)
		}
	}
}
