package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// pollInterval is how often the progress is read.
	pollInterval = 500 * time.Millisecond
	// readTimeout limits a read. It exceeds the time for which an agent looks for a leader.
	readTimeout = 10 * time.Second
	// outageNotice is how long reads fail before that is reported. Restarts and elections are usually shorter.
	outageNotice = 10 * time.Second
	// outageTimeout is how long reads may fail in addition to the ready timeout, after which a node restarts again.
	outageTimeout = 5 * time.Minute
)

// follower prints the progress of the upgrade or rollback that the command has started.
type follower struct {
	app      *cli.App
	client   *api.Client
	rollback bool

	last  state.Upgrade     // as last read
	lines map[string]string // the last line about each node, by ID
}

// run returns when the upgrade is no longer active, or at once with detach.
func (f *follower) run(ctx context.Context, detach bool) error {
	out, what := f.app.Out, noun(f.rollback)
	if detach {
		fmt.Fprintf(out, "Started the %s. Follow it with `drover upgrade status --watch`.\n", what)
		return nil
	}

	fmt.Fprintf(out, "Started the %s. It continues if you press Ctrl-C.\n", what)
	f.lines = map[string]string{}
	for {
		u, err := f.read(ctx)
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(f.app.Err, "Stopped following. The %s continues: see `drover upgrade status`.\n", what)
			return cli.ExitCode(cli.ExitInterrupted)
		case err != nil:
			return fmt.Errorf("cannot follow the %s, which may still be in progress (see `drover upgrade status`): %w",
				what, err)
		}
		if err := f.checkReplaced(u); err != nil {
			return err
		}

		f.print(u)
		f.last = *u
		if !u.Active() {
			return f.finish(u)
		}
		_ = pause.For(ctx, pollInterval) // the next read reports an interrupt
	}
}

// read retries until the leader responds. Another server may not know of this upgrade yet.
func (f *follower) read(ctx context.Context) (*state.Upgrade, error) {
	var failingSince time.Time
	var notified bool
	for {
		readCtx, cancel := context.WithTimeout(ctx, readTimeout)
		u, _, err := f.client.Upgrade(readCtx, api.QueryOptions{})
		cancel()
		if err == nil {
			return u, nil
		}

		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		limit := cli.RetryTimeout // an agent that is starting may not know the token yet
		if cli.IsTemporary(err) {
			limit = f.last.ReadyTimeout + outageTimeout
		}
		if time.Since(failingSince) > limit || pause.For(ctx, pollInterval) != nil {
			return nil, err
		}

		if !notified && time.Since(failingSince) > outageNotice {
			notified = true
			fmt.Fprintf(f.app.Err, "Warning: %s; retrying\n", cli.OneLine(cli.BriefError(err)))
		}
	}
}

func (f *follower) checkReplaced(u *state.Upgrade) error {
	const hint = "\n  See `drover upgrade status`"
	sameID := f.last.ID == "" || f.last.ID == u.ID
	switch {
	case sameID && u.Rollback == f.rollback:
		return nil
	case u.Rollback && !f.rollback:
		return errors.New("another user has started a rollback of the upgrade" + hint)
	}
	return fmt.Errorf("another user has replaced the %s with a new %s%s", noun(f.rollback), noun(u.Rollback), hint)
}

// print writes a line for each node that has changed, and the reason for which the upgrade waits.
func (f *follower) print(u *state.Upgrade) {
	say := func(text string) {
		fmt.Fprintf(f.app.Out, "%s  %s\n", time.Now().Format(time.TimeOnly), cli.OneLine(text))
	}

	for _, n := range sortedNodes(u, func(n state.UpgradeNode) int64 { return n.Since }) {
		line := nodeStatus(n)
		switch {
		case n.Status == state.UpgradeNodePending && !n.Unreachable && f.lines[n.ID] == "":
			continue
		case n.Status == state.UpgradeNodeDone && n.Version != "":
			line += ", runs " + n.Version
		case n.Reason != "":
			line += ": " + n.Reason
		}

		if f.lines[n.ID] != line {
			f.lines[n.ID] = line
			say(n.Name + ": " + line)
		}
	}

	if u.Active() && u.Reason != "" && u.Reason != f.last.Reason {
		say(cli.UpperFirst(u.Reason))
	}
}

func (f *follower) finish(u *state.Upgrade) error {
	if u.Status == state.UpgradeFailed {
		return fmt.Errorf("the %s failed: %s\n  %s", noun(u.Rollback), cli.OneLine(u.Reason), nextSteps(u))
	}

	fmt.Fprintf(f.app.Out, "\nThe %s is complete.\n", noun(u.Rollback))
	writeRemaining(f.app.Out, u)
	if len(manualNodes(u)) > 0 {
		return cli.ExitCode(exitPartial)
	}
	return nil
}
