package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// eventsRetry is the pause before a broken stream is opened again.
const eventsRetry = time.Second

// eventOptions are the flags of `events`.
type eventOptions struct {
	follow, json bool
	topics       []string
	index        uint64
}

// NewEventsCommand returns the `events` command.
func NewEventsCommand(a *cli.App) *cobra.Command {
	var o eventOptions
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show or follow the events of the cluster",
		Long: `Show what changed in the cluster, one line per object. Without -f, these are the
events that the server still has (up to 10,000). With -f, new events follow until
interrupted, starting at --index if you pass one; a broken connection resumes
where it stopped.

A topic may name one object: Job:web, Node:m2, or Allocation:web for the
allocations of a job. Topics: ` + strings.Join(state.Topics(), ", ") + `.`,
		Example: `  drover events
  drover events -f --topic Job:web --topic Allocation:web
  drover events -f --json | jq .`,
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return showEvents(ctx, a, c, o)
		}),
	}
	fs := cmd.Flags()
	fs.BoolVarP(&o.follow, "follow", "f", false, "follow new events until interrupted")
	fs.StringArrayVar(&o.topics, "topic", nil, "only this `topic` or topic:name (repeatable)")
	fs.Uint64Var(&o.index, "index", 0, "start at this Raft `index`")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per log entry")
	cli.CompleteFlag(cmd, "topic", state.Topics())
	return cmd
}

// showEvents prints events. With --follow it reconnects when the stream breaks.
func showEvents(ctx context.Context, a *cli.App, c *api.Client, o eventOptions) error {
	for {
		next, err := readEvents(ctx, a, c, o)
		switch {
		case ctx.Err() != nil:
			return nil // interrupted: that is how following ends
		case err == nil, !o.follow, next == 0:
			return err
		}
		fmt.Fprintf(a.Err, "Warning: %s; reconnecting at index %d\n", err, next)
		o.index = next
		if pause.For(ctx, eventsRetry) != nil {
			return nil
		}
	}
}

// readEvents prints one stream. next is the index to continue from, or 0 if the stream was refused.
func readEvents(ctx context.Context, a *cli.App, c *api.Client, o eventOptions) (next uint64, err error) {
	s, err := c.Events(ctx, api.EventsRequest{Topics: o.topics, Index: o.index, Follow: o.follow})
	if err != nil {
		var refused *api.Error
		if errors.As(err, &refused) && refused.Status() < 500 {
			return 0, err // asking again would be refused again
		}
		return o.index, err
	}
	defer func() { _ = s.Close() }() // read to its end, or given up
	next = max(o.index, s.Meta.Index+1)
	if o.index > 0 {
		next = o.index
	}
	for {
		line, err := s.Next()
		if errors.Is(err, io.EOF) && !o.follow {
			return next, nil
		}
		if errors.Is(err, io.EOF) {
			return next, errors.New("the event stream ended")
		}
		if err != nil {
			return next, err
		}
		if err := printEvents(a, o, line); err != nil {
			return 0, err
		}
		next = line.Index + 1
	}
}

func printEvents(a *cli.App, o eventOptions, line api.EventLine) error {
	if o.json {
		data, err := json.Marshal(line)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.Out, "%s\n", data)
		return err
	}
	if line.Gap != nil {
		fmt.Fprintf(a.Err, "Warning: missed the events from index %d to %d: %s\n",
			line.Gap.From, line.Gap.To, line.Gap.Reason)
		return nil
	}
	for _, e := range line.Events {
		if _, err := fmt.Fprintf(a.Out, "%s  #%-7d %-29s %s\n",
			humanize.Time(line.Time), e.Index, e.Type, api.EventWords(&e)); err != nil {
			return err
		}
	}
	return nil
}
