package access

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
)

// auditEvery is the pause between two looks of `audit --follow`.
const auditEvery = time.Second

// auditOptions are the flags of `audit`.
type auditOptions struct {
	actor        string
	since        cli.SinceFlag
	tail         int
	json, follow bool
}

// NewAuditCommand returns the `audit` command.
func NewAuditCommand(a *cli.App) *cobra.Command {
	var o auditOptions
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show who did what",
		Long: `Show who did what, and who was refused, newest last: what all servers have noted in
their data directories, in audit. Each keeps it for 90 days, and at most 1 GiB.`,
		Example: "  drover audit --since 24h\n  drover audit --actor alice --json | jq .\n  drover audit -f",
		Args:    cli.RangeArgs(0, 0),
		RunE:    a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error { return o.show(ctx, a, c) }),
	}
	fs := cmd.Flags()
	fs.StringVar(&o.actor, "actor", "", "only who has this in the `name`: alice, anonymous, root@m1")
	fs.Var(&o.since, "since", "only since a `time` or duration: 24h or 2026-01-02T15:04:05")
	fs.IntVarP(&o.tail, "tail", "n", 100, "newest `lines` to show, at most 10000")
	fs.BoolVar(&o.json, "json", false, "print JSON; with -f one object per line")
	fs.BoolVarP(&o.follow, "follow", "f", false, "follow what comes, until interrupted")
	return cli.SuggestFor(cmd, "auditlog", "whodid")
}

func (o *auditOptions) show(ctx context.Context, a *cli.App, c *api.Client) error {
	if o.tail < 1 || o.tail > api.MaxAuditLines {
		return fmt.Errorf("--tail must be 1 to %d, not %d; --since and --actor choose among more", api.MaxAuditLines,
			o.tail)
	}
	req := api.AuditRequest{Actor: o.actor, Tail: o.tail}
	if ago := o.since.Duration(); ago > 0 {
		req.Since = time.Now().Add(-ago)
	}
	got, err := c.Audit(ctx, req)
	if err != nil {
		return err
	}
	if len(got.Silent) > 0 {
		fmt.Fprintf(a.Err, "Warning: no answer from %s: what they alone noted is missing.\n",
			strings.Join(got.Silent, ", "))
	}
	if o.json && !o.follow {
		return cli.WriteJSON(a.Out, got.Lines)
	}
	if len(got.Lines) == 0 && !o.follow {
		fmt.Fprintln(a.Out, "Nothing like that was noted.")
	}
	seen, err := o.printNew(a, got.Lines, nil)
	for o.follow && err == nil {
		if pause.For(ctx, auditEvery) != nil {
			return nil // interrupted: that is how following ends
		}
		req = following(req, got.Lines)
		got, err = c.Audit(ctx, req)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			seen, err = o.printNew(a, got.Lines, seen)
		}
	}
	return err
}

// following asks for what comes after some lines, and for the last of them again: the clocks of servers differ.
func following(req api.AuditRequest, lines []api.AuditLine) api.AuditRequest {
	if n := len(lines); n > 0 {
		if req.Since = lines[n-1].Time.Add(-time.Minute); n == req.Tail && lines[0].Time.After(req.Since) {
			req.Since = lines[0].Time
		}
	}
	req.Tail = api.MaxAuditLines
	return req
}

// printNew prints the lines that the look before did not have, and returns those of this one.
func (o *auditOptions) printNew(a *cli.App, lines []api.AuditLine, seen map[api.AuditLine]bool) (
	map[api.AuditLine]bool, error,
) {
	now := map[api.AuditLine]bool{}
	for _, line := range lines {
		now[line] = true
		if seen[line] {
			continue
		}
		if err := o.print(a, line); err != nil {
			return nil, err
		}
	}
	return now, nil
}

func (o *auditOptions) print(a *cli.App, line api.AuditLine) error {
	if o.json {
		data, err := json.Marshal(line)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(a.Out, "%s\n", data)
		return err
	}
	text := strings.Join(strings.Fields(line.Actor+"  "+line.Action+"  "+line.Object), " ")
	if line.Error != "" {
		text += ": " + line.Error
	}
	_, err := fmt.Fprintf(a.Out, "%s  %s\n", line.Time.Local().Format(time.RFC3339), cli.OneLine(text))
	return err
}
