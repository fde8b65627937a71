package alloc

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// maxClockSkew is the assumed maximum difference between the clocks of two nodes.
	maxClockSkew = 10 * time.Second
	// timestampLayout is RFC 3339 with a fixed width.
	timestampLayout = "2006-01-02T15:04:05.000Z07:00"
)

// LinePrinter prints log lines in the order in which they were written.
type LinePrinter struct {
	Request api.JobLogsRequest
	Warning string // most recent warning about logs that were not read
	Copied  bool   // a server's copy was read in place of a node

	merger           *logMerger
	label            func(api.LogLine) string // "" for no prefix
	timestamps, json bool
	until            int64           // Unix nanoseconds; 0 for no limit
	announced        map[string]bool // allocations that the user knows of; nil if new ones are not announced
	unbuffered       string          // the allocation whose bytes also arrive as frames
	retryTimeout     time.Duration   // 0 to reconnect forever

	// Agents apply Request.Tail to each stream. To apply it to both together, the existing lines are held back.
	holding bool
	held    []api.LogLine

	prefixes     map[string]string    // by label
	offsets      map[[3]string]int64  // offset printed so far, by allocation, task and stream
	heardAt      time.Time            // when the last line or heartbeat arrived
	replaying    bool                 // incoming lines may already have been printed
	newest       int64                // timestamp of the newest line printed
	resumedAt    int64                // newest at the last reconnection
	unfinished   map[string][3]string // the stream whose last line lacks a newline, by stdout or stderr
	incomplete   bool                 // a node has failed
	approximated bool                 // the user has been told about approximate times
}

// LinePrinter returns a printer for the lines of a job that the flags select. It prefixes them with their allocation.
func (o *LogOptions) LinePrinter(a *cli.App, namespace, jobID string) *LinePrinter {
	req := api.JobLogsRequest{LogsRequest: o.request("", o.task, ""), Namespace: namespace, JobID: jobID}
	if kinds := o.streams(); len(kinds) == 1 {
		req.Type = kinds[0]
	}

	var until int64
	if o.hasUntil() {
		until = max(1, cmp.Or(o.until.At, time.Now().Add(-o.until.Ago)).UnixNano())
	}
	return &LinePrinter{
		Request: req, merger: newLogMerger(a), label: allocLabel, timestamps: o.timestamps, json: o.json, until: until,
		prefixes: map[string]string{}, offsets: map[[3]string]int64{}, unfinished: map[string][3]string{},
		holding: req.Tail > 0 && o.interleaves(a),
	}
}

// followJob makes the printer continue with the allocations that start after the current ones.
func (p *LinePrinter) followJob(current []api.AllocListItem, after uint64) {
	p.Request.After, p.announced = after, map[string]bool{}
	for _, x := range current {
		p.announced[x.ID] = true
	}

	ending := func(x api.AllocListItem) bool { return IsTerminal(x) || x.DesiredStatus != state.DesiredRun }
	if !slices.ContainsFunc(current, ending) {
		p.Request.Allocs = nil // they are the default
	}
}

func allocLabel(line api.LogLine) string {
	name, task, _ := strings.Cut(line.Name, " ")
	return strings.TrimSpace(name + " " + cli.ShortID(line.Alloc, false) + " " + task)
}

// Printed reports whether any line has been printed.
func (p *LinePrinter) Printed() bool { return len(p.offsets) > 0 }

// Run prints the logs until they end. In follow mode it reconnects after a lost connection and resumes where it
// stopped.
func (p *LinePrinter) Run(ctx context.Context, c *api.Client) error {
	req := p.Request
	for start := time.Now(); ; {
		err := c.JobLogs(ctx, &req, p.receive)
		err = errs.First(p.printTail(), err)
		switch {
		case req.Follow && ctx.Err() != nil:
			return nil // an interrupt is the normal way to stop following
		case err == nil, !req.Follow, p.heardAt.IsZero(), !cli.IsTemporary(err):
			return err
		case p.retryTimeout > 0 && time.Since(p.heardAt) > p.retryTimeout:
			return fmt.Errorf("lost the connection while reading the logs: %w", err)
		}

		req.Tail, req.Offset, req.Ago = 0, 0, 0
		req.Origin = api.LogFromStart
		req.Since = time.Unix(0, cmp.Or(p.newest, start.UnixNano())).Add(-maxClockSkew)
		p.replaying, p.resumedAt = true, p.newest
		if pause.For(ctx, cli.RetryInterval) != nil {
			return nil
		}
	}
}

func (p *LinePrinter) receive(line api.LogLine) error {
	if p.holding && line != (api.LogLine{}) {
		p.held = append(p.held, line)
		return nil
	}
	return errs.First(p.printTail(), p.print(line))
}

// printTail prints the last held lines of each task, and all notes.
func (p *LinePrinter) printTail() error {
	held := p.held
	p.held, p.holding = nil, false
	left := map[[2]string]int{}
	for _, line := range held {
		left[[2]string{line.Alloc, line.Task}]++
	}

	for _, line := range held {
		task := [2]string{line.Alloc, line.Task}
		left[task]--
		if line.Note == "" && left[task] >= p.Request.Tail {
			p.offsets[streamOf(line)] = line.Offset // a reconnection must not print it either
		} else if err := p.print(line); err != nil {
			return err
		}
	}
	return nil
}

func streamOf(line api.LogLine) [3]string { return [3]string{line.Alloc, line.Task, line.Stream} }

func (p *LinePrinter) print(line api.LogLine) error {
	p.merger.mu.Lock()
	defer p.merger.mu.Unlock()

	p.heardAt = time.Now()
	if line.Note != "" {
		if gap := line.Time != 0; !gap && !line.Copied {
			p.Warning = line.Note
		}
		p.Copied = p.Copied || line.Copied
		p.incomplete = p.incomplete || line.Incomplete
		fmt.Fprintf(p.merger.app.Err, "Warning: %s\n", line.Note)
		return nil
	}
	if line.Alloc == "" {
		p.replaying = false
		return nil
	}

	stream := streamOf(line)
	p.newest = max(p.newest, line.Time)
	if line.Alloc == p.unbuffered {
		return p.writeNew(stream, bytesOf(line), line.Offset)
	}

	replayed := p.replaying || p.resumedAt > 0 && line.Time <= p.resumedAt // a node may catch up late
	if replayed && line.Offset <= p.offsets[stream] {
		return nil
	}
	p.offsets[stream] = line.Offset
	if p.until > 0 && line.Time >= p.until {
		return nil
	}
	return p.write(line)
}

func (p *LinePrinter) write(line api.LogLine) error {
	if p.json {
		return json.NewEncoder(p.merger.out).Encode(struct {
			api.LogLine
			Line string // present even if it is empty
		}{line, line.Line})
	}

	if p.announced != nil && !p.announced[line.Alloc] {
		p.announced[line.Alloc] = true
		name, _, _ := strings.Cut(line.Name, " ")
		fmt.Fprintf(p.merger.app.Err, "Logs of %s (%s.%s):\n", cli.ShortID(line.Alloc, false), p.Request.JobID,
			name)
	}
	if p.timestamps && line.Approximate && !p.approximated {
		p.approximated = true
		fmt.Fprintf(p.merger.app.Err, "Warning: the time %s is approximate: the agent was down or outdated\n",
			timestamp(line))
	}

	stream := streamOf(line)
	return p.writeText(stream, p.format(line, p.unfinished[line.Stream] == stream))
}

// writeText prints text, after ending the unfinished line of any other task.
func (p *LinePrinter) writeText(stream [3]string, text string) error {
	kind := stream[2]
	if open, isOpen := p.unfinished[kind]; isOpen && open != stream {
		text = "\n" + text
	}

	delete(p.unfinished, kind)
	if !strings.HasSuffix(text, "\n") {
		p.unfinished[kind] = stream
	}
	_, err := io.WriteString(p.merger.writer(kind), text)
	return err
}

// format returns the text of a line. continued is set if its first part has been printed.
func (p *LinePrinter) format(line api.LogLine, continued bool) string {
	label := p.label(line)
	if label != "" && p.prefixes[label] == "" {
		p.prefixes[label] = p.merger.prefix(label)
	}
	prefix := p.prefixes[label]
	if p.timestamps {
		prefix = timestamp(line) + " " + prefix
	}

	raw, err := base64.StdEncoding.DecodeString(line.Raw)
	if err == nil && len(raw) > 0 && prefix == "" && !p.merger.app.IsTerminal() {
		return string(raw)
	}
	split := len(line.Line) >= MaxLogLine && (prefix == "" || p.timestamps) // by the node
	if continued {
		prefix = ""
	}
	if split {
		return prefix + line.Line
	}
	return prefix + line.Line + "\n"
}

func timestamp(line api.LogLine) string { return time.Unix(0, line.Time).UTC().Format(timestampLayout) }
