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
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// eventsRetryDelay is the delay before reconnecting to a broken event stream.
const eventsRetryDelay = time.Second

// eventOptions holds the flags of `events`.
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
		Short: "Show or stream cluster events",
		Long: `Show changes in the cluster, one line per object. Without -f, the command prints
the events that the server has retained (up to 10,000). With -f, it streams new
events until interrupted, starting at --index if that is set. After a lost
connection, the stream resumes where it stopped.

A topic can select one object, as in Job:web or Node:m2. Allocation:web selects
the allocations of job web.

Topics: ` + strings.Join(state.Topics(), ", ") + `.`,
		Example: `  drover events
  drover events -f --topic Job:web --topic Allocation:web
  drover events -f --json | jq .`,
		Args: cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return showEvents(ctx, a, c, o)
		}),
	}
	fs := cmd.Flags()
	fs.BoolVarP(&o.follow, "follow", "f", false, "stream new events until interrupted")
	fs.StringArrayVar(&o.topics, "topic", nil, "show only this `topic` or topic:name (repeatable)")
	fs.Uint64Var(&o.index, "index", 0, "start at this Raft `index`")
	fs.BoolVar(&o.json, "json", false, "print one JSON object per Raft log entry")
	cli.CompleteFlag(cmd, "topic", state.Topics())
	return cmd
}

// showEvents prints events. With --follow it reconnects when the stream breaks.
func showEvents(ctx context.Context, a *cli.App, c *api.Client, o eventOptions) error {
	for {
		next, err := readEvents(ctx, a, c, o)
		switch {
		case ctx.Err() != nil:
			return nil // an interrupt is the normal way to stop following
		case err == nil, !o.follow, next == 0:
			return err
		}
		fmt.Fprintf(a.Err, "Warning: %s; reconnecting at index %d\n", err, next)
		o.index = next
		if pause.For(ctx, eventsRetryDelay) != nil {
			return nil
		}
	}
}

// readEvents opens an event stream and prints it. It returns the index at which to resume, or 0 if the caller should
// not reconnect.
func readEvents(ctx context.Context, a *cli.App, c *api.Client, o eventOptions) (next uint64, err error) {
	s, err := c.Events(ctx, api.EventsRequest{Topics: o.topics, Index: o.index, Follow: o.follow})
	if err != nil {
		var apiErr *api.Error
		if errors.As(err, &apiErr) && apiErr.Status() < 500 {
			return 0, err // a retry would also be rejected
		}
		return o.index, err
	}
	defer func() { _ = s.Close() }() // read-only, so the error is irrelevant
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
			return next, errors.New("the event stream was closed")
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
			cli.Time(line.Time), e.Index, e.Type, alloc.SimplifyCheckNames(api.EventWords(&e))); err != nil {
			return err
		}
	}
	return nil
}
