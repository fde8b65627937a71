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

// auditPollInterval is the delay between two polls of `audit --follow`.
const auditPollInterval = time.Second

// auditOptions holds the flags of `audit`.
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
		Short: "Show the audit log",
		Long: `Show the audit log of all servers, including denied requests, with the newest entry
last. Each server stores its log under audit/ in its data directory, and keeps
the newest 1.3 GiB.`,
		Example: "  drover audit --since 24h\n  drover audit --actor alice --json | jq .\n  drover audit -f",
		Args:    cli.RangeArgs(0, 0),
		RunE:    a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error { return o.show(ctx, a, c) }),
	}
	fs := cmd.Flags()
	fs.StringVar(&o.actor, "actor", "", "show only actors whose `name` contains this text: alice, anonymous, root@m1")
	fs.Var(&o.since, "since", "show only entries since a `time` or duration: 24h or 2026-01-02T15:04:05")
	fs.IntVarP(&o.tail, "tail", "n", 100, "number of recent `lines` to show, at most 10000")
	fs.BoolVar(&o.json, "json", false, "print JSON; with -f, one object per line")
	fs.BoolVarP(&o.follow, "follow", "f", false, "stream new entries until interrupted")
	return cli.SuggestFor(cmd, "auditlog", "whodid")
}

func (o *auditOptions) show(ctx context.Context, a *cli.App, c *api.Client) error {
	if o.tail < 1 || o.tail > api.MaxAuditLines {
		return fmt.Errorf("--tail must be between 1 and %d, not %d; use --since and --actor to narrow the results",
			api.MaxAuditLines,
			o.tail)
	}
	req := api.AuditRequest{Actor: o.actor, Tail: o.tail}
	if ago := o.since.Duration(); ago > 0 {
		req.Since = time.Now().Add(-ago)
	}
	resp, err := c.Audit(ctx, req)
	if err != nil {
		return err
	}
	if len(resp.Silent) > 0 {
		fmt.Fprintf(a.Err, "Warning: no response from %s: entries that only those servers recorded are missing.\n",
			strings.Join(resp.Silent, ", "))
	}
	if o.json && !o.follow {
		return cli.WriteJSON(a.Out, resp.Lines)
	}
	if len(resp.Lines) == 0 && !o.follow {
		fmt.Fprintln(a.Out, "No matching audit entries.")
	}
	seen, err := o.printNew(a, resp.Lines, nil)
	for o.follow && err == nil {
		if pause.For(ctx, auditPollInterval) != nil {
			return nil // an interrupt is the normal way to stop following
		}
		req = nextAuditRequest(req, resp.Lines)
		resp, err = pollAudit(ctx, c.Audit, req, resp.Date, seen)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			seen, err = o.printNew(a, resp.Lines, seen)
		}
	}
	return err
}

// pollAudit sends a request. If the cluster's date is before its start, it also reads the entries from that date on,
// and adds those to seen that were written before the clock was set back.
func pollAudit(ctx context.Context, read func(context.Context, api.AuditRequest) (*api.AuditLog, error),
	req api.AuditRequest, date int64, seen map[api.AuditLine]bool,
) (*api.AuditLog, error) {
	start := req.Since
	if at := time.Unix(0, date); date != 0 && at.Before(start) {
		req.Since = at.Add(-time.Minute)
	}
	resp, err := read(ctx, req)
	if err != nil {
		return nil, err
	}

	for _, line := range resp.Lines {
		if line.Time.Before(start) && line.Time.After(time.Unix(0, resp.Date).Add(time.Minute)) {
			seen[line] = true
		}
	}
	return resp, nil
}

// nextAuditRequest returns the request for the entries after lines. It overlaps with lines by up to a minute, because
// the clocks of servers differ. It never starts in the future, where a wrong clock may have dated entries.
func nextAuditRequest(req api.AuditRequest, lines []api.AuditLine) api.AuditRequest {
	if n := len(lines); n > 0 {
		req.Since = lines[n-1].Time.Add(-time.Minute)
		if truncated := n == req.Tail; truncated && lines[0].Time.After(req.Since) {
			req.Since = lines[0].Time
		}
	}
	if now := time.Now(); req.Since.After(now) {
		req.Since = now.Add(-time.Minute)
	}
	req.Tail = api.MaxAuditLines
	return req
}

// printNew prints the lines that are not in seen, and returns the set of all lines for the next poll.
func (o *auditOptions) printNew(a *cli.App, lines []api.AuditLine, seen map[api.AuditLine]bool) (
	map[api.AuditLine]bool, error,
) {
	current := map[api.AuditLine]bool{}
	for _, line := range lines {
		current[line] = true
		if seen[line] {
			continue
		}
		if err := o.print(a, line); err != nil {
			return nil, err
		}
	}
	return current, nil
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
