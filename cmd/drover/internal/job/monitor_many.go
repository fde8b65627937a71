package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// MonitorAll concurrently monitors jobs that were registered together, and prints their output one job at a time. It
// returns the first error in job order.
func MonitorAll(
	ctx context.Context, a *cli.App, c *api.Client, f *MonitorOptions, jobs []api.JobRegisterResponse,
	started time.Time,
) error {
	type monitor struct {
		out  *deferredWriter
		done chan error
	}
	var all []monitor
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range jobs {
		m := monitor{&deferredWriter{}, make(chan error, 1)}
		all = append(all, m)
		jobApp := *a
		jobApp.Out = m.out
		if s, ok := a.Out.(*cli.Screen); ok {
			screen := *s
			screen.Writer = m.out
			jobApp.Out = &screen
		}
		wg.Go(func() { m.done <- f.Monitor(ctx, &jobApp, c, &jobs[i], started) })
	}
	var firstErr error
	for i, m := range all {
		WriteRegistration(a.Out, &jobs[i])
		m.out.release(a.Out)
		err := <-m.done
		var exitCode cli.ExitCode
		if err != nil && !errors.As(err, &exitCode) {
			err = fmt.Errorf("job %q: %w", jobs[i].ID, err)
		}
		if firstErr == nil {
			firstErr = err
		}
	}

	// The progress of the allocations names the versions of their jobs.
	i := slices.IndexFunc(jobs, func(j api.JobRegisterResponse) bool { return j.Changed && IsRenumbered(&j) })
	if i >= 0 && firstErr == nil {
		fmt.Fprintf(a.Out, "Stack %q is at version %d.\n", jobs[i].Stack, jobs[i].StackVersion)
	}
	return firstErr
}

// deferredWriter buffers writes until release sets its destination.
type deferredWriter struct {
	mu  sync.Mutex
	buf bytes.Buffer
	dst io.Writer
}

func (w *deferredWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dst == nil {
		return w.buf.Write(p)
	}
	return w.dst.Write(p)
}

// release flushes the buffered output to dst and passes all later writes through.
func (w *deferredWriter) release(dst io.Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dst = dst
	_, _ = w.buf.WriteTo(dst) // progress output is best effort
}
