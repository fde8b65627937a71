package api

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// EventsRequest says which events to read.
type EventsRequest struct {
	Topics    []string // "Job", "Job:web", "Node:*"; none means all
	Namespace string   // "" means the client's; "*" means all
	Index     uint64   // begin at this Raft index; 0 means now, or without Follow the oldest event stored
	Follow    bool     // continue with new events
	NoPayload bool     // events name their rows and do not have them

	Every time.Duration // pause between two lines, each of which has every row that changed once; 0 for a line an entry
}

// EventStream is an open stream of events.
type EventStream struct {
	Meta  QueryMeta // Index is that of the server's state when the stream began
	body  io.ReadCloser
	lines *bufio.Reader
}

// Next is the next line that is not a heartbeat. The line that says why the stream ends is returned as an error;
// io.EOF ends a stream without Follow.
func (s *EventStream) Next() (EventLine, error) {
	for {
		text, err := s.lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(text) == 0 {
			return EventLine{}, io.EOF
		}
		if err != nil {
			return EventLine{}, fmt.Errorf("read the events: %w", err)
		}
		var l EventLine
		if err := json.Unmarshal(text, &l); err != nil {
			return EventLine{}, fmt.Errorf("read the events: %w", err)
		}
		switch {
		case l.Error != nil:
			return EventLine{}, l.Error
		case l.Index > 0:
			return l, nil
		}
	}
}

// Close ends the stream.
func (s *EventStream) Close() error { return s.body.Close() }

// EventLine is one line of an event stream. A line with nothing set is a heartbeat.
type EventLine struct {
	Index  uint64        `json:",omitempty"` // Raft index of the entry; to resume, ask for the next one
	Time   int64         `json:",omitempty"` // when the entry was written, nanoseconds since the Unix epoch
	Events []state.Event `json:",omitempty"` // the events of the entry that match the topics
	Gap    *EventGap     `json:",omitempty"` // events are missing before what follows: read your copies again
	Error  *Error        `json:",omitempty"` // why the stream ends; it is the last line
}

// EventGap says which events a stream cannot deliver.
type EventGap struct {
	From   uint64 // Raft index of the first entry asked for
	To     uint64 // of the last entry that may be missing
	Reason string // one sentence
}

// EventItem is an event of a list, in words.
type EventItem struct {
	Index     uint64
	Time      int64 // nanoseconds since the Unix epoch
	Topic     string
	Type      string
	Key       string // the row's ID or name
	Namespace string `json:",omitempty"`
	Text      string // what the row is from then on
	Bad       bool   `json:",omitempty"` // something failed, was lost or has no place
}

// Activity is how much happened lately, in steps of equal length up to now.
type Activity struct {
	Now      int64 // nanoseconds since the Unix epoch
	Step     int64 // nanoseconds
	Changes  []int // events in each step, oldest first
	Failures []int // those of them that are bad
	Marks    []ActivityMark
	Since    int64 `json:",omitempty"` // older events are no longer stored, though there were some
}

// ActivityMark is something that explains a step: a new version of a job, or a node that was lost.
type ActivityMark struct {
	Time int64
	Text string
	Bad  bool `json:",omitempty"`
}

func eventRoutes() []Route {
	return []Route{
		{
			Name: "event.list", Method: get, Path: "/v1/events",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AnyServer, Stale: true, List: true,
			Query:    []string{"topic", "since", "until"},
			Response: reflect.TypeFor[[]EventItem](),
			Doc:      "list the events that a server still has, in words, oldest first",
		},
		{
			Name: "event.activity", Method: get, Path: "/v1/events/activity",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AnyServer, Stale: true, AnyNamespace: true,
			Query:    []string{"topic", "since"},
			Response: reflect.TypeFor[Activity](),
			Doc:      "count the events of the last hour, or of ?since=10m, in 60 steps",
		},
		{
			Name: "event.stream", Method: get, Path: "/v1/event/stream",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AnyServer, Stream: true, AnyNamespace: true,
			Query: []string{"topic", "index", "follow", "payload", "every"}, Media: []string{MediaLines},
			Response: reflect.TypeFor[EventLine](),
			Doc: "stream events, one JSON object a line; with ?follow=false only those that are stored, with " +
				"?payload=none&every=1s only which rows changed, at most one line a second",
		},
	}
}

// Events opens a stream of events. With Follow it lasts until ctx ends, the agent stops, or the reader is too slow.
// The caller closes it.
func (c *Client) Events(ctx context.Context, req EventsRequest) (*EventStream, error) {
	q := url.Values{"topic": req.Topics, "follow": {strconv.FormatBool(req.Follow)}}
	if req.Index > 0 {
		q.Set("index", strconv.FormatUint(req.Index, 10))
	}
	if req.NoPayload {
		q.Set("payload", "none")
	}
	if req.Every > 0 {
		q.Set("every", req.Every.String())
	}
	res, err := c.do(ctx, exchange{route: "event.stream", namespace: req.Namespace, query: q})
	if err != nil {
		return nil, err
	}
	return &EventStream{Meta: metaOf(res.Header), body: res.Body, lines: bufio.NewReaderSize(res.Body, 64<<10)}, nil
}

// EventWords says in a line what the row of an event is from then on.
func EventWords(e *state.Event) string {
	switch p := e.Payload; {
	case p.Allocation != nil:
		x := p.Allocation
		words := fmt.Sprintf("%s %s is %s on %s", brief(x.ID), x.Name, x.ClientStatus,
			cmp.Or(x.NodeName, brief(x.NodeID)))
		if x.DesiredStatus != state.DesiredRun {
			words += ", desired: " + x.DesiredStatus
		}
		if e.Type == state.EventAllocDesired {
			return words + because(cmp.Or(x.DesiredDescription, x.ClientDescription))
		}
		return words + because(cmp.Or(x.ClientDescription, x.DesiredDescription))
	case p.Job != nil:
		words := fmt.Sprintf("%s version %d", p.Job.ID, p.Job.Version)
		if p.Job.Namespace != DefaultNamespace {
			words = p.Job.Namespace + "/" + words
		}
		if p.Job.Blocked != nil && !p.Job.Stop {
			words += because(p.Job.Blocked.Reason)
		}
		return words
	case p.Node != nil:
		return fmt.Sprintf("%s %s is %s, %s", brief(p.Node.ID), p.Node.Name, p.Node.Status,
			p.Node.Eligibility) + because(p.Node.StatusDescription)
	case p.Image != nil:
		holders := "1 node"
		if n := len(p.Image.Holders); n != 1 {
			holders = fmt.Sprintf("%d nodes", n)
		}
		return fmt.Sprintf("%s %s on %s", p.Image.Digest[:min(len(p.Image.Digest), 19)],
			strings.Join(p.Image.Names, ", "), holders)
	case p.Cluster != nil:
		return fmt.Sprintf("term %d led by %s, level %d", p.Cluster.LeadTerm, cmp.Or(brief(p.Cluster.LeadNode), "-"),
			p.Cluster.Level)
	}
	return e.Key
}

func because(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}

// brief is the beginning of an ID, which commands take.
func brief(id string) string { return id[:min(len(id), 8)] }
