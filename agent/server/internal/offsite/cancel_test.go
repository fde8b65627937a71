package offsite

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestRunningBackupCanBeEnded(t *testing.T) {
	for want, end := range map[string]func(*Service, context.Context) error{
		"canceled with": (*Service).Cancel, "settings were changed": (*Service).Disable,
	} {
		c := newStubbedCluster(t)
		c.edit(func(s *state.BackupSettings) { s.Every = time.Hour })
		c.elapsed.Add(int64(time.Hour))
		c.fails(c.Cancel(t.Context()), "no backup is running")

		ended := make(chan error, 1)
		c.fails(c.perform(t.Context(), opBackup, func(ctx context.Context, _ *location) error {
			go func() { ended <- end(c.Service, t.Context()) }() // ends after the operation
			<-ctx.Done()
			return ctx.Err()
		}), want)
		c.ok(<-ended)

		c.wantHealth()
		if next := c.next(); !next.IsZero() && next.Sub(c.cfg.Clock()) != time.Hour {
			t.Errorf("the next backup is at %s, want it in an hour", next)
		}
	}
}
