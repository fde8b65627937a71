package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// LogLine is a line that a task wrote. One with nothing set says that everything was sent that there is; later ones are
// heartbeats.
type LogLine struct {
	// When it was written, after a silence up to 10 s early; its node's wall clock, nanoseconds.
	Time   int64  `json:",omitempty"`
	Alloc  string `json:",omitempty"`
	Name   string `json:",omitempty"` // of the allocation in its job, with the task where it has several: "web[0] proxy"
	Task   string `json:",omitempty"`
	Stream string `json:",omitempty"` // LogStdout or LogStderr
	Line   string `json:",omitempty"`
	Offset int64  `json:",omitempty"` // behind it in its stream: who asks again knows what it has
	Note   string `json:",omitempty"` // instead of a line: what is missing, and why
}

// JobLogsRequest names the logs of a job that are read together.
type JobLogsRequest struct {
	LogsRequest          // of each stream; AllocID means nothing, and Type "" both streams
	Namespace   string   `json:",omitempty"`
	JobID       string   `json:",omitempty"`
	Group       string   `json:",omitempty"` // only of this group
	Allocs      []string `json:",omitempty"` // only these; else those that run and, with Follow, all that start
	All         bool     `json:",omitempty"` // also those that ended or were replaced
	// Text in any case, or a regular expression between slashes. A line has them all.
	Match []string `json:",omitempty"`
}

// maxMatch bounds the bytes of one text to look for.
const maxMatch = 1024

// Matcher reports whether a line has what the request looks for.
func (r *JobLogsRequest) Matcher() (func(line []byte) bool, error) {
	var all []*regexp.Regexp
	for _, m := range r.Match {
		if len(m) > maxMatch {
			return nil, NewError(CodeInvalid, "", "match has %d bytes, the limit is %d", len(m), maxMatch)
		}
		expr := regexp.QuoteMeta(m)
		if len(m) > 2 && strings.HasPrefix(m, "/") && strings.HasSuffix(m, "/") {
			expr = m[1 : len(m)-1]
		}
		re, err := regexp.Compile("(?i)" + expr)
		if err != nil {
			return nil, NewError(CodeInvalid, "write text without slashes around it, or mend the expression",
				"match %s: %s", m, strings.NewReplacer("error parsing regexp: ", "", "(?i)", "").Replace(err.Error()))
		}
		all = append(all, re)
	}
	return func(line []byte) bool {
		for _, re := range all {
			if !re.Match(line) {
				return false
			}
		}
		return true
	}, nil
}

func logRoutes() []Route {
	return []Route{
		{
			Name: "job.logs", Method: get, Path: "/v1/job/{id}/logs",
			Capability: CapReadLogs, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Stream: true,
			Query: []string{"task", "type", "follow", "offset", "tail", "origin", "since", "previous", "group", "alloc",
				"all", "match", "plain"},
			Media: []string{MediaLines, "text/plain"}, Response: reflect.TypeFor[LogLine](),
			Doc: "read what the allocations of a job write, in one stream by time, one JSON object a line or plain; " +
				"with ?match=text or /expression/ only such lines",
		},
		{
			Name: "node-protocol.logs", Method: put, Path: "/v1/node-protocol/logs", Peer: PeerServer,
			Capability: CapServer, Where: Here, Stream: true,
			Request: reflect.TypeFor[JobLogsRequest](), Response: reflect.TypeFor[LogLine](),
			Media: []string{MediaLines}, Doc: "read what allocations on this node write, in one stream",
		},
	}
}

// query is the request as a query.
func (r *JobLogsRequest) query() url.Values {
	q := r.LogsRequest.query()
	for name, values := range map[string][]string{"alloc": r.Allocs, "match": r.Match} {
		if len(values) > 0 {
			q[name] = values
		}
	}
	if r.Group != "" {
		q.Set("group", r.Group)
	}
	if r.All {
		q.Set("all", strconv.FormatBool(r.All))
	}
	return q
}

// JobLogs hands out the lines of a job's allocations, with Follow until the job has ended or ctx does. Any error but
// those of each means that lines may be missing.
func (c *Client) JobLogs(ctx context.Context, req *JobLogsRequest, each func(LogLine) error) error {
	x := exchange{route: "job.logs", id: req.JobID, namespace: req.Namespace, query: req.query()}
	return c.logLines(ctx, x, each)
}

// NodeLogs hands out the lines of allocations of the agent that the client asks.
func (c *Client) NodeLogs(ctx context.Context, req *JobLogsRequest, each func(LogLine) error) error {
	data, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode the request for logs: %w", err)
	}
	x := exchange{route: "node-protocol.logs", stream: bytes.NewReader(data), length: int64(len(data))}
	return c.logLines(ctx, x, each)
}

func (c *Client) logLines(ctx context.Context, x exchange, each func(LogLine) error) error {
	body, err := c.open(ctx, x)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read to its end, or given up
	for lines := bufio.NewReaderSize(body, 64<<10); ; {
		text, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(text) == 0 {
			return nil
		}
		var line LogLine
		if err == nil {
			err = json.Unmarshal(text, &line)
		}
		if err != nil {
			return fmt.Errorf("read the logs: %w", err)
		}
		if err := each(line); err != nil {
			return err
		}
	}
}

// query is the request as a query.
func (r *LogsRequest) query() url.Values {
	q := url.Values{}
	set := func(name, value string) {
		if value != "" {
			q.Set(name, value)
		}
	}
	set("task", r.Task)
	set("type", r.Type)
	set("origin", r.Origin)
	if r.Follow {
		q.Set("follow", "true")
	}
	if r.Previous {
		q.Set("previous", "true")
	}
	if r.Ago > 0 {
		q.Set("since", r.Ago.String())
	} else if !r.Since.IsZero() {
		q.Set("since", r.Since.UTC().Format(time.RFC3339Nano))
	}
	if r.Offset > 0 {
		q.Set("offset", strconv.FormatInt(r.Offset, 10))
	}
	if r.Tail > 0 {
		q.Set("tail", strconv.Itoa(r.Tail))
	}
	return q
}
