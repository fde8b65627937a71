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

// EventsRequest selects the events to read.
type EventsRequest struct {
	Topics    []string // "Job", "Job:web", "Node:*"; none means all
	Namespace string   // "" means the client's; "*" means all
	Index     uint64   // first Raft index; 0 means now or, without Follow, the oldest stored event
	Follow    bool     // continue with new events
	NoPayload bool     // identify changed objects without including them

	Every time.Duration // minimum interval between lines, which coalesces changes; 0 for one line per Raft entry
}

// EventStream is an open stream of events.
type EventStream struct {
	Meta  QueryMeta // Index is the server's state index when the stream was opened
	body  io.ReadCloser
	lines *bufio.Reader
}

// Next returns the next line that is not a heartbeat. If the server terminates the stream, Next returns the reason as
// an error. Without Follow, it returns io.EOF after the last line.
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

// Close closes the stream.
func (s *EventStream) Close() error { return s.body.Close() }

// EventLine is one line of an event stream. A line with nothing set is a heartbeat.
type EventLine struct {
	Index  uint64        `json:",omitempty"` // Raft index of the entry; resume at Index+1
	Time   int64         `json:",omitempty"` // when the entry was written, nanoseconds since the Unix epoch
	Events []state.Event `json:",omitempty"` // the events of the entry that match the topics
	Gap    *EventGap     `json:",omitempty"` // events were missed; reload any cached state
	Error  *Error        `json:",omitempty"` // why the stream was terminated; set on the last line only
}

// EventGap describes a range of events that a stream cannot deliver.
type EventGap struct {
	From   uint64 // Raft index of the first requested entry
	To     uint64 // Raft index of the last entry that may be missing
	Reason string // one sentence
}

// EventItem is an event with a human-readable description.
type EventItem struct {
	Index     uint64
	Time      int64 // nanoseconds since the Unix epoch
	Topic     string
	Type      string
	Key       string // ID or name of the object
	Namespace string `json:",omitempty"`
	Text      string // describes the object's new state
	Summary   string `json:",omitempty"` // a short sentence that says what happened
	Bad       bool   `json:",omitempty"` // something failed, was lost or cannot be placed
}

// Activity is a histogram of recent events, in steps of equal length that end at Now.
type Activity struct {
	Now      int64 // nanoseconds since the Unix epoch
	Step     int64 // nanoseconds
	Changes  []int // events in each step, oldest first
	Failures []int // events in each step that are failures
	Marks    []ActivityMark
	Since    int64 `json:",omitempty"` // if set, events before this time have been discarded
}

// ActivityMark annotates an Activity with a notable event: a new job version or a lost node.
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
			Doc:      "list the events that a server has stored, with descriptions, oldest first",
		},
		{
			Name: "event.activity", Method: get, Path: "/v1/events/activity",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AnyServer, Stale: true, AnyNamespace: true,
			Query:    []string{"topic", "since"},
			Response: reflect.TypeFor[Activity](),
			Doc:      "count events in 60 steps over the last hour, or over a period such as ?since=10m",
		},
		{
			Name: "event.stream", Method: get, Path: "/v1/event/stream",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AnyServer, Stream: true, AnyNamespace: true,
			Query: []string{"topic", "index", "follow", "payload", "every"}, Media: []string{MediaLines},
			Response: reflect.TypeFor[EventLine](),
			Doc: "stream events as newline-delimited JSON; ?follow=false returns only stored events; " +
				"?payload=none&every=1s only identifies changed objects, at most once a second",
		},
	}
}

// Events opens an event stream. With Follow, the stream stays open until ctx is done, the agent stops or the reader
// falls too far behind. The caller must close the stream.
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
	res, err := c.do(ctx, apiCall{route: "event.stream", namespace: req.Namespace, query: q})
	if err != nil {
		return nil, err
	}
	return &EventStream{Meta: metaOf(res.Header), body: res.Body, lines: bufio.NewReaderSize(res.Body, 64<<10)}, nil
}

// EventWords returns a one-line description of the state of the event's object.
func EventWords(e *state.Event) string {
	switch p := e.Payload; {
	case p.Allocation != nil:
		x := p.Allocation
		text := fmt.Sprintf("%s %s is %s on %s", shortID(x.ID), x.Name, x.ClientStatus,
			cmp.Or(x.NodeName, shortID(x.NodeID)))
		if x.DesiredStatus != state.DesiredRun {
			text += ", desired: " + x.DesiredStatus
		}
		if e.Type == state.EventAllocDesired {
			return text + reasonSuffix(cmp.Or(x.DesiredDescription, x.ClientDescription))
		}
		return text + reasonSuffix(cmp.Or(x.ClientDescription, x.DesiredDescription))
	case p.Job != nil:
		text := fmt.Sprintf("%s version %d", p.Job.ID, p.Job.Version)
		if p.Job.Namespace != DefaultNamespace {
			text = p.Job.Namespace + "/" + text
		}
		if p.Job.Blocked != nil && !p.Job.Stop {
			text += reasonSuffix(p.Job.Blocked.Reason)
		}
		return text
	case p.Node != nil:
		return fmt.Sprintf("%s %s is %s, %s", shortID(p.Node.ID), p.Node.Name, p.Node.Status,
			p.Node.Eligibility) + reasonSuffix(p.Node.StatusDescription)
	case p.Image != nil:
		holders := "1 node"
		if n := len(p.Image.Holders); n != 1 {
			holders = fmt.Sprintf("%d nodes", n)
		}
		return fmt.Sprintf("%s %s on %s", p.Image.Digest[:min(len(p.Image.Digest), 19)],
			strings.Join(p.Image.Names, ", "), holders)
	case p.Cluster != nil:
		return fmt.Sprintf("term %d, leader %s, feature level %d", p.Cluster.LeadTerm,
			cmp.Or(shortID(p.Cluster.LeadNode),
				"-"),
			p.Cluster.Level)
	}
	return e.Key
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// shortID returns the prefix of an ID that the CLI shows and accepts.
func shortID(id string) string { return id[:min(len(id), 8)] }
