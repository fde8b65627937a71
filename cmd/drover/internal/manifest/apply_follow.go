package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
)

// followAll monitors jobs that were registered together, all at once, and prints one after the other. The error is the
// first job's that has one.
func followAll(
	ctx context.Context, a *cli.App, c *api.Client, f *job.MonitorOptions, jobs []api.JobRegisterResponse,
	started time.Time,
) error {
	type follow struct {
		out  *turn
		done chan error
	}
	var all []follow
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range jobs {
		one := follow{&turn{}, make(chan error, 1)}
		all = append(all, one)
		own := *a
		own.Out = one.out
		if s, ok := a.Out.(*cli.Screen); ok {
			like := *s
			like.Writer, own.Out = one.out, &like
		}
		wg.Go(func() { one.done <- f.Monitor(ctx, &own, c, &jobs[i], started) })
	}
	var first error
	for i, one := range all {
		job.WriteRegistration(a.Out, &jobs[i])
		one.out.begin(a.Out)
		err := <-one.done
		var said cli.ExitCode
		if err != nil && !errors.As(err, &said) {
			err = fmt.Errorf("job %q: %w", jobs[i].ID, err)
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// turn keeps what is written until its turn has come.
type turn struct {
	mu   sync.Mutex
	kept bytes.Buffer
	to   io.Writer
}

func (t *turn) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.to == nil {
		return t.kept.Write(p)
	}
	return t.to.Write(p)
}

// begin writes what was kept, and from now on everything at once.
func (t *turn) begin(w io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.to = w
	_, _ = t.kept.WriteTo(w) // as all progress: who does not read it misses it
}
