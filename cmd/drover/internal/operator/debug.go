package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// debugOptions are the flags of `operator debug`.
type debugOptions struct {
	output   string
	duration time.Duration
	level    string
	agents   []string
	profiles bool
	jobs     bool
}

const (
	// debugMost bounds --duration: agents profile no longer than this.
	debugMost = 30 * time.Second
	// debugStep bounds one request to an agent, in addition to --duration.
	debugStep = 15 * time.Second
)

func newOperatorDebug(a *cli.App) *cobra.Command {
	var o debugOptions
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Collect an archive for troubleshooting",
		Long: `Collect the state of the cluster and, from every reachable agent, its health,
metrics, profiles and log into one archive (tar.gz). errors.txt in it lists what
could not be collected.

Environment variables and values whose names suggest a secret are redacted.`,
		Example: `  drover operator debug
  drover operator debug --duration 30s --log-level debug --output /tmp
  drover operator debug --agent m1 --no-profiles`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.duration < time.Second || o.duration > debugMost {
				return fmt.Errorf("--duration must be 1s to %[2]s, not %[1]s", o.duration, debugMost)
			}
			skip, err := cmd.Flags().GetBool("no-profiles")
			if err != nil {
				return err
			}
			o.profiles = !skip
			return o.run(cmd.Context(), a)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.output, "output", ".", "directory, or `file` ending in .tar.gz, to write to")
	fs.DurationVar(&o.duration, "duration", 5*time.Second, "how long to record logs and CPU profiles, 1s to 30s")
	fs.StringVar(&o.level, "log-level", "debug", "minimum `level` of log lines")
	fs.StringArrayVar(&o.agents, "agent", nil, "only this `agent` (repeatable)")
	fs.Bool("no-profiles", false, "leave out profiles")
	fs.BoolVar(&o.jobs, "jobs", true, "include job specifications")
	return cmd
}

func (o debugOptions) run(ctx context.Context, a *cli.App) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	if _, err := c.AgentSelf(ctx); err != nil {
		return err // there is nobody to ask
	}
	started := time.Now()
	name := "drover-debug-" + started.UTC().Format("2006-01-02T150405Z")
	path := o.output
	if filepath.Ext(path) != ".gz" {
		path = filepath.Join(path, name+".tar.gz")
	}
	b, err := newBundle(path, name, started)
	if err != nil {
		return err
	}
	g := &gatherer{debugOptions: o, a: a, c: c, b: b, started: started}
	g.gather(ctx)
	if ctx.Err() != nil {
		return errors.Join(ctx.Err(), b.discard())
	}
	size, err := b.close()
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	fmt.Fprintf(a.Out, "Wrote %s (%d KiB): %s from %s.\n", path, (size+1023)/1024, humanize.Plural(b.files, "file"),
		humanize.Plural(g.reached, "agent"))
	if n := len(b.errs); n > 0 {
		fmt.Fprintf(a.Out, "%s could not be collected, see errors.txt in the archive. The first: %s\n",
			humanize.Plural(n, "item"), cli.FirstLine(b.errs[0]))
	}
	return nil
}

// putJSON adds an API response, redacted.
func (g *gatherer) putJSON(name string, v any, err error) {
	if err == nil {
		var data []byte
		if data, err = redactedJSON(v); err == nil {
			err = g.b.put(name, data)
		}
	}
	g.b.note(name, err)
}

// putStream adds a stream, up to the size limit.
func (g *gatherer) putStream(name string, r io.ReadCloser, err error) {
	if err != nil {
		g.b.note(name, err)
		return
	}
	data, err := io.ReadAll(io.LimitReader(r, maxBundleFile))
	_ = r.Close() // read as far as wanted
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil // a log that was read for as long as wanted
	}
	if len(data) > 0 || err == nil {
		g.b.note(name, g.b.put(name, data))
	}
	g.b.note(name, err)
}

func (g *gatherer) step(format string, args ...any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fmt.Fprintf(g.a.Err, "  %5.1fs  %s\n", time.Since(g.started).Seconds(), fmt.Sprintf(format, args...))
}

// all reads all pages of a list from any server.
func all[T any](ctx context.Context, list cli.Pager[T], namespace string) ([]T, error) {
	out, _, err := api.All(ctx, list, api.QueryOptions{Namespace: namespace, Stale: true})
	return out, err
}
