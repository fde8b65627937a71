package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// RegionSilence is how long a list waits for a region's next response.
	RegionSilence = 3 * time.Second
	// maxRegionList limits a list in a region that keeps responding.
	maxRegionList = time.Minute
	// maxReportedPeers limits the peers that are named because one region reports them.
	maxReportedPeers = 32
)

// RegionResult is the outcome of a task in one region.
type RegionResult[T any] struct {
	Region string
	Value  T
	Err    error

	out, errOut lockedText
	message     string   // Err, formatted
	peers       []string // as reported by the region
}

// RegionResults holds the result of each region, sorted by name.
type RegionResults[T any] []*RegionResult[T]

// EachRegion calls do concurrently with a copy of a for each region of the group, or for the only region if there is no
// group. Unless silence is 0, a region that sends no response for that long fails. A peer for which the user has no
// credentials has a failed result. The output of the copies is kept until Report.
func EachRegion[T any](
	ctx context.Context, a *App, silence time.Duration, do func(context.Context, *App) (T, error),
) (RegionResults[T], error) {
	names, err := a.RegionNames()
	if err == nil && len(names) == 0 {
		names, err = a.onlyRegion(ctx, silence)
	}
	if err != nil {
		return nil, err
	}

	var results RegionResults[T]
	var wg sync.WaitGroup
	for _, name := range names {
		r := &RegionResult[T]{Region: name}
		results = append(results, r)
		wg.Go(func() { r.run(ctx, a, silence, do) })
	}
	wg.Wait()

	for _, r := range results {
		for _, peer := range r.peers {
			if !slices.Contains(names, peer) {
				names = append(names, peer)
				text := "you have no credentials for this peer of region " + r.Region + "\n  " + a.MissingRegionHint()
				results = append(results, &RegionResult[T]{Region: peer, Err: errors.New(text), message: text})
			}
		}
	}
	slices.SortFunc(results, func(x, y *RegionResult[T]) int { return strings.Compare(x.Region, y.Region) })
	return results, nil
}

// onlyRegion returns the region of the agent, for a user without a group.
func (a *App) onlyRegion(ctx context.Context, silence time.Duration) ([]string, error) {
	c, err := a.Client()
	if err != nil {
		return nil, err
	}
	if silence > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, silence)
		defer cancel()
	}

	ui, err := c.UIConfig(ctx)
	if err == nil && (ui.Name == "" || ui.Name == allRegions) {
		err = errors.New("the agent does not report its region")
	}
	return []string{ui.Name}, err
}

// run fills in the result of one region.
func (r *RegionResult[T]) run(
	ctx context.Context, all *App, silence time.Duration, do func(context.Context, *App) (T, error),
) {
	a, err := all.InRegion(r.Region)
	if err != nil {
		r.Err, r.message = err, err.Error()
		return
	}
	a.Out, a.Err = &r.out, &r.errOut

	if silence > 0 {
		var stop func()
		ctx, stop = a.limitSilence(ctx, silence)
		defer stop()
	}

	leaderless := false
	c, err := a.Client()
	if err == nil {
		defer func() { go c.Close() }() // ends when the probes of silent servers have timed out

		var wg sync.WaitGroup
		wg.Go(func() { r.peers, leaderless = peersOf(ctx, c) })
		r.Value, err = do(ctx, a)
		wg.Wait()
	}

	if err != nil && !isExitCode(err) && ctx.Err() != nil {
		err = context.Cause(ctx)
		if leaderless && !errors.Is(err, context.Canceled) {
			err = errors.New("its servers have no leader")
		}
	}
	r.Err = err
	if err != nil && !isExitCode(err) {
		r.message = FormatError(a, err)
	}
}

// limitSilence returns a context that is canceled when the client of a has received no response for the given time.
func (a *App) limitSilence(ctx context.Context, silence time.Duration) (_ context.Context, stop func()) {
	ctx, stopDeadline := context.WithTimeoutCause(ctx, maxRegionList,
		fmt.Errorf("no complete response within %s", maxRegionList))
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(silence, func() { cancel(fmt.Errorf("no response within %s", silence)) })
	a.responded = func() { timer.Reset(silence) }

	return ctx, func() {
		timer.Stop()
		cancel(nil)
		stopDeadline()
	}
}

// peersOf returns the peers that a region reports, and whether the responding server knows no leader. It returns
// neither if the region does not tell this user.
func peersOf(ctx context.Context, c *api.Client) (names []string, leaderless bool) {
	v, meta, err := c.Region(ctx, api.QueryOptions{Stale: true})
	if err != nil || v == nil {
		return nil, false
	}

	names = Names(v.Peers[:min(len(v.Peers), maxReportedPeers)], func(p api.PeerView) string { return p.Name })
	return names, !meta.KnownLeader
}

func isExitCode(err error) bool { return errors.As(err, new(ExitCode)) }

// Report writes the warnings and errors of each region to w, and returns the regions that failed.
func (results RegionResults[T]) Report(w io.Writer) (failed []string) {
	for _, r := range results {
		writePrefixed(w, r.Region, r.errOut.String())
		if r.message != "" {
			fmt.Fprintf(w, "Error: region %s: %s\n", OneLine(r.Region), strings.Join(indented(r.message), "\n"))
		}
		if r.Err != nil {
			failed = append(failed, OneLine(r.Region))
		}
	}
	return failed
}

// Finish reports the results of a write, and returns an error unless it succeeded in all regions.
func (results RegionResults[T]) Finish(a *App) error {
	failed := results.Report(a.Err)
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("the command failed in %d of %s: %s", len(failed), Plural(len(results), "region"),
		JoinNames(failed))
}

// indented splits text into lines, and indents all but the first, so that none passes for another region's message.
func indented(text string) []string {
	lines := strings.Split(text, "\n")
	for i := 1; i < len(lines); i++ {
		lines[i] = "  " + strings.TrimPrefix(lines[i], "  ")
	}
	return lines
}

// writePrefixed writes the lines of text that are not empty, each after the name of its region.
func writePrefixed(w io.Writer, region, text string) {
	for line := range strings.SplitSeq(text, "\n") {
		if line != "" {
			fmt.Fprintf(w, "%s: %s\n", OneLine(region), line)
		}
	}
}

// lockedText is a buffer for a region's output. Transports write warnings from their own goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *lockedText) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

func (t *lockedText) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
