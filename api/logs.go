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

// LogLine is a line of task output. The first empty LogLine signals that all existing output has been sent; later ones
// are heartbeats.
type LogLine struct {
	// Time is when the line was written, in nanoseconds on the node's wall clock.
	Time   int64  `json:",omitempty"`
	Alloc  string `json:",omitempty"`
	Name   string `json:",omitempty"` // allocation name, plus the task if there are several: "web[0] proxy"
	Task   string `json:",omitempty"`
	Stream string `json:",omitempty"` // LogStdout or LogStderr
	Line   string `json:",omitempty"`
	Offset int64  `json:",omitempty"` // offset of the end of the line in its stream, for resuming
	Note   string `json:",omitempty"` // set instead of Line to explain missing output

	// Approximate means that the line may be more than a second away from Time, as when the node's agent was down.
	Approximate bool `json:",omitempty"`
	// Raw has the line's bytes in base64, unless they are Line and a newline.
	Raw string `json:",omitempty"`
	// Incomplete is set with a Note that reports a failure to read from a node.
	Incomplete bool `json:",omitempty"`
	// Copied is set with a Note that announces a server's copy of the logs of a node.
	Copied bool `json:",omitempty"`
	// Job is the ID of the allocation's job. It is set only in a stream of several jobs or of runs.
	Job string `json:",omitempty"`
}

// JobLogsRequest selects the logs of a job to merge into one stream.
type JobLogsRequest struct {
	LogsRequest          // applies to each log; AllocID is ignored, and an empty Type means both streams
	Namespace   string   `json:",omitempty"`
	JobID       string   `json:",omitempty"`
	Group       string   `json:",omitempty"` // only this task group
	Allocs      []string `json:",omitempty"` // only these allocations; by default the running and, with Follow, new ones
	All         bool     `json:",omitempty"` // include stopped and replaced allocations
	Stale       bool     `json:"-"`          // any server may respond, even without a leader
	// Match holds case-insensitive substrings, or regular expressions between slashes. A line must match all of them.
	Match []string `json:",omitempty"`
	// After is a Raft index. If it is set, the default allocations and those that have changed since are read in
	// addition to Allocs, so that a follower that reconnects misses none.
	After uint64 `json:"-"`
}

// maxMatch is the maximum length of a Match pattern in bytes.
const maxMatch = 1024

// Matcher returns a function that reports whether a line matches all patterns in r.Match.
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
			return nil, NewError(CodeInvalid, "fix the regular expression, or remove the slashes to match literal text",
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
				"all", "match", "plain", "changed_after", "with", "recent"},
			Media: []string{MediaLines, "text/plain"}, Response: reflect.TypeFor[LogLine](),
			Doc: "stream the merged logs of a job's allocations as newline-delimited JSON or plain text; ?match=text " +
				"or ?match=/regexp/ filters the lines; ?with=JOB adds other jobs; ?recent adds the jobs' " +
				"active and last three runs, and the last allocation of each group that has none running",
		},
		{
			Name: "node-protocol.logs", Method: put, Path: "/v1/node-protocol/logs", Peer: PeerServer,
			Capability: CapServer, Where: Here, Stream: true, Concurrency: 10_000,
			Request: reflect.TypeFor[JobLogsRequest](), Response: reflect.TypeFor[LogLine](),
			Media: []string{MediaLines}, Doc: "stream the merged logs of allocations on this node",
		},
	}
}

// query encodes the request as query parameters.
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
	if r.After > 0 {
		q.Set("changed_after", strconv.FormatUint(r.After, 10))
	}
	if r.Stale {
		q.Set("stale", "true")
	}
	if r.All {
		q.Set("all", strconv.FormatBool(r.All))
	}
	return q
}

// JobLogs calls handle for each log line of a job's allocations. With Follow, it continues until the job finishes or
// ctx is done. Any error that does not come from handle means that lines may be missing.
func (c *Client) JobLogs(ctx context.Context, req *JobLogsRequest, handle func(LogLine) error) error {
	x := apiCall{route: "job.logs", id: req.JobID, namespace: req.Namespace, query: req.query()}
	return c.logLines(ctx, x, handle)
}

// NodeLogs calls handle for each log line of allocations on the connected agent.
func (c *Client) NodeLogs(ctx context.Context, req *JobLogsRequest, handle func(LogLine) error) error {
	data, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode the request for logs: %w", err)
	}
	x := apiCall{route: "node-protocol.logs", stream: bytes.NewReader(data), length: int64(len(data))}
	return c.logLines(ctx, x, handle)
}

func (c *Client) logLines(ctx context.Context, x apiCall, handle func(LogLine) error) error {
	body, err := c.open(ctx, x)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // nothing was written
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
		if err := handle(line); err != nil {
			return err
		}
	}
}

// query encodes the request as query parameters.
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
