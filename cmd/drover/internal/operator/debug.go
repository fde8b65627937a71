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
)

// debugOptions holds the flags of `operator debug`.
type debugOptions struct {
	output   string
	duration time.Duration
	level    string
	agents   []string
	profiles bool
	jobs     bool
}

const (
	// maxDebugDuration is the limit for --duration. Agents do not record longer profiles.
	maxDebugDuration = 30 * time.Second
	// debugRequestTimeout limits one request to an agent, in addition to --duration.
	debugRequestTimeout = 15 * time.Second
)

func newOperatorDebug(a *cli.App) *cobra.Command {
	var o debugOptions
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Collect an archive for troubleshooting",
		Long: `Collect the cluster state and the health, metrics, profiles and log of every
reachable agent into one tar.gz archive. The file errors.txt in the archive lists
anything that could not be collected.

Environment variables and values whose names suggest a secret are redacted.`,
		Example: `  drover operator debug
  drover operator debug --duration 30s --log-level debug --output /tmp
  drover operator debug --agent m1 --no-profiles`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.duration < time.Second || o.duration > maxDebugDuration {
				return fmt.Errorf("--duration must be between 1s and %[2]s, not %[1]s", o.duration, maxDebugDuration)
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
	fs.StringVar(&o.output, "output", ".", "output directory, or a `file` name that ends in .tar.gz")
	fs.DurationVar(&o.duration, "duration", 5*time.Second, "how long to record logs and CPU profiles, 1s to 30s")
	fs.StringVar(&o.level, "log-level", "debug", "minimum `level` of log lines")
	fs.StringArrayVar(&o.agents, "agent", nil, "collect only from this `agent` (repeatable)")
	fs.Bool("no-profiles", false, "do not collect profiles")
	fs.BoolVar(&o.jobs, "jobs", true, "include job specifications")
	return cmd
}

func (o debugOptions) run(ctx context.Context, a *cli.App) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	if _, err := c.AgentSelf(ctx); err != nil {
		return err // the agent is unreachable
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
	g := &bundleCollector{debugOptions: o, app: a, client: c, bundle: b, started: started}
	g.collect(ctx)
	if ctx.Err() != nil {
		return errors.Join(ctx.Err(), b.discard())
	}
	size, err := b.close()
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	fmt.Fprintf(a.Out, "Wrote %s (%d KiB): %s from %s.\n", path, (size+1023)/1024, cli.Plural(b.files, "file"),
		cli.Plural(g.reached, "agent"))
	if n := len(b.errs); n > 0 {
		fmt.Fprintf(a.Out, "%s could not be collected, see errors.txt in the archive. First error: %s\n",
			cli.Plural(n, "item"), cli.FirstLine(b.errs[0]))
	}
	return nil
}

// putJSON adds a redacted API response to the bundle, or records err.
func (g *bundleCollector) putJSON(name string, v any, err error) {
	if err == nil {
		var data []byte
		if data, err = redactedJSON(v); err == nil {
			err = g.bundle.put(name, data)
		}
	}
	g.bundle.recordError(name, err)
}

// putStream adds a stream to the bundle, truncated to the size limit, or records err.
func (g *bundleCollector) putStream(name string, r io.ReadCloser, err error) {
	if err != nil {
		g.bundle.recordError(name, err)
		return
	}
	data, err := io.ReadAll(io.LimitReader(r, maxBundleFile))
	_ = r.Close() // read-only
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil // the log was read for the full duration
	}
	if len(data) > 0 || err == nil {
		g.bundle.recordError(name, g.bundle.put(name, data))
	}
	g.bundle.recordError(name, err)
}

func (g *bundleCollector) logProgress(format string, args ...any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fmt.Fprintf(g.app.Err, "  %5.1fs  %s\n", time.Since(g.started).Seconds(), fmt.Sprintf(format, args...))
}

// listAll reads all pages of a list, allowing stale reads.
func listAll[T any](ctx context.Context, list cli.Pager[T], namespace string) ([]T, error) {
	out, _, err := api.All(ctx, list, api.QueryOptions{Namespace: namespace, Stale: true})
	return out, err
}
