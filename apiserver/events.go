package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func eventHandlers() handlers {
	return handlers{
		"event.stream":   streamEvents,
		"event.list":     read(listEvents, nil),
		"event.activity": read(readActivity, nil),
	}
}

const (
	// eventHeartbeat is the interval of heartbeats on a stream without events.
	eventHeartbeat = 10 * time.Second
	// maxTopics limits the topics of one stream.
	maxTopics = 64
	// maxEvery limits the interval between two lines, because events are retained only for a limited time.
	maxEvery = time.Minute
	// maxMerged limits the events in a merged line.
	maxMerged = 100
)

// eventFilter selects events by namespace, topic and key.
type eventFilter struct {
	namespace string
	topics    map[string][]string
	grant     grant
}

// topicCapability returns the capability required for a topic's events, which is the one required to read its rows.
func topicCapability(topic string) api.Capability {
	switch topic {
	case state.TopicNode, state.TopicNodePool:
		return api.CapNodeRead
	case state.TopicCluster:
		return api.CapOperatorRead
	case state.TopicImage:
		return api.CapImageRead
	case state.TopicVolume:
		return api.CapVolumeRead
	}
	return api.CapReadJob
}

func streamEvents(c *call) error {
	p := parser{values: c.query}
	index, follow := p.uint("index"), p.flagOr("follow", true)
	omitPayload := p.oneOf("payload", "row", "none") == "none"
	every := p.duration("every", 0)
	if p.err != nil {
		return p.err
	}
	if every > maxEvery {
		return api.NewError(api.CodeInvalid, "", "invalid parameter every=%s: must be at most %s", every, maxEvery)
	}
	f, err := newEventFilter(c.grant, c.opts.namespace, c.query["topic"])
	if err != nil {
		return err
	}
	if index == 0 && !follow {
		index = c.s.b.State.OldestEvent() // all stored events
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	st := c.s.b.State
	s := eventStream{c: c, filter: f, state: st, cursor: st.EventCursor(index), omitPayload: omitPayload, every: every}
	c.index = st.Snapshot().Index()
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	h.Set("Cache-Control", "no-store")
	c.setHeaders(h)
	return s.run(ctx, follow)
}

// eventStream sends events to one client.
type eventStream struct {
	c           *call
	filter      eventFilter
	state       State
	cursor      state.EventCursor
	started     bool          // set after the first read; a later gap means that the client is too slow
	omitPayload bool          // send events without their payloads
	every       time.Duration // interval between merged lines; 0 sends one line per log entry
}

// run streams events until the client disconnects or falls too far behind, or the server stops. The last line gives the
// reason.
func (s *eventStream) run(ctx context.Context, follow bool) error {
	heartbeat := time.NewTicker(eventHeartbeat)
	defer heartbeat.Stop()
	if err := s.write(nil); err != nil { // send the headers, so that the client knows that the stream is open
		return nil
	}
	for {
		w := s.state.Watch(state.KeyAll())
		sent, err := s.send()
		if err != nil || !sent && !follow {
			w.Stop()
			return nil // the client has disconnected, has received the error, or has all events
		}
		if sent && (s.every == 0 || pause.For(ctx, s.every) == nil) {
			w.Stop()
			continue
		}
		select {
		case <-w.C():
		case <-heartbeat.C:
			if err := s.line(api.EventLine{}); err != nil {
				w.Stop()
				return nil
			}
			w.Stop()
		case <-ctx.Done():
			w.Stop()
			if e, known := asError(context.Cause(ctx)); known && s.c.ctx.Err() == nil {
				_ = s.line(api.EventLine{Error: e}) // the client may have disconnected
			}
			return nil
		}
	}
}

// send sends the new events and reports whether there were any. An error terminates the stream.
func (s *eventStream) send() (sent bool, err error) {
	batches, next, gap := s.state.Events(s.cursor)
	if gap != nil {
		if s.started && !gap.Replaced && s.every == 0 {
			return false, s.tooSlow(gap)
		}
		if err := s.line(api.EventLine{Index: gap.To, Gap: gapLine(gap)}); err != nil {
			return false, err
		}
	}
	s.cursor, s.started = next, true
	sent = len(batches) > 0
	if s.every > 0 {
		batches = s.merge(batches)
	}

	for len(batches) > 0 {
		var lines bytes.Buffer
		if batches, err = s.encode(&lines, batches); err == nil && lines.Len() > 0 {
			err = s.write(lines.Bytes())
		}
		if err != nil {
			return false, err
		}
	}
	return sent, nil
}

// eventBytesPerTurn is how much a stream encodes before it lets lists and other streams run.
const eventBytesPerTurn = 64 << 10

// encode waits for the stream's turn, encodes some batches, and returns the others.
func (s *eventStream) encode(lines *bytes.Buffer, batches []state.EventBatch) ([]state.EventBatch, error) {
	leave, err := s.c.s.gate.Enter(s.c.ctx, overload.Lists, s.c.queueKey(), streamStallTimeout)
	if err != nil {
		return nil, err
	}
	defer leave()

	snap, enc := s.state.Snapshot(), json.NewEncoder(lines)
	for ; len(batches) > 0 && lines.Len() < eventBytesPerTurn; batches = batches[1:] {
		b := batches[0]
		events := s.filter.apply(b.Events)
		if len(events) == 0 {
			continue
		}
		for i := range events {
			if s.omitPayload {
				events[i].Payload = state.EventPayload{}
			} else {
				events[i].Payload = snap.Dated(events[i].Payload)
			}
			events[i].Payload.Allocation = s.filter.grant.visibleAlloc(events[i].Payload.Allocation)
			events[i].Payload.Volume = s.filter.grant.visibleVolume(events[i].Payload.Volume)
			if n := events[i].Payload.Node; n != nil {
				events[i].Payload.Node = s.filter.grant.visibleNode(snap, n)
			}
		}
		line := api.EventLine{Index: b.Index, Time: snap.Date(b.Time), Events: events}
		if err := enc.Encode(shown(s.c, line)); err != nil {
			return nil, err
		}
	}
	return batches, nil
}

// merge combines batches into one that has the last event of each row. If too many rows changed, the batch instead has
// one event per topic, with the key "*" and no payload.
func (s *eventStream) merge(batches []state.EventBatch) []state.EventBatch {
	type row struct{ topic, namespace, key string }
	last := map[row]state.Event{}
	topics := map[row]state.Event{}
	for _, b := range batches {
		for _, e := range s.filter.apply(b.Events) {
			last[row{e.Topic, e.Namespace, e.Key}] = e
			topics[row{topic: e.Topic}] = state.Event{Topic: e.Topic, Key: "*", Index: e.Index}
		}
	}
	if len(last) == 0 {
		return nil
	}
	if len(last) > maxMerged {
		last = topics
	}
	newest := batches[len(batches)-1]
	newest.Events = slices.SortedFunc(maps.Values(last), func(a, b state.Event) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Key, b.Key))
	})
	return []state.EventBatch{newest}
}

// tooSlow terminates the stream of a client whose next events are no longer stored.
func (s *eventStream) tooSlow(gap *state.EventGap) error {
	next := fmt.Sprintf("read faster or subscribe to fewer topics, and resume after index %d", gap.To)
	e := api.NewError(api.CodeTooSlow, next,
		"the client fell behind: the events from index %d to %d are no longer stored", gap.From, gap.To)
	s.c.s.metrics.slowReaders.Inc()
	s.c.s.limitedLog.Write(s.c.s.log, hclog.Warn, "disconnecting slow event stream client", "reader", s.c.r.RemoteAddr,
		"index", gap.From)
	if err := s.line(api.EventLine{Error: e}); err != nil {
		return err
	}
	return e
}

func gapLine(g *state.EventGap) *api.EventGap {
	out := &api.EventGap{From: g.From, To: g.To,
		Reason: "these events are no longer stored: read the current state instead"}
	if g.Replaced {
		out.Reason = "the state was restored from a snapshot: read the current state again"
	}
	return out
}

func (s *eventStream) line(l api.EventLine) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return s.write(append(data, '\n'))
}

// write writes and flushes p. A nil p only sends the headers.
func (s *eventStream) write(p []byte) error {
	if p == nil {
		s.c.w.WriteHeader(http.StatusOK)
	}
	_, err := flushWriter{s.c.w}.Write(p)
	return err
}

// newEventFilter parses topics such as "Job", "Job:web" and "*:*". An empty list selects all topics.
func newEventFilter(g grant, namespace string, topics []string) (eventFilter, error) {
	f := eventFilter{namespace: namespace, topics: map[string][]string{}, grant: g}
	if len(topics) > maxTopics {
		return f, api.NewError(api.CodeInvalid, "", "the request has %d topics, the limit is %d", len(topics),
			maxTopics)
	}
	known := state.Topics()
	for _, t := range topics {
		topic, key, _ := strings.Cut(t, ":")
		if topic != "*" && !slices.Contains(known, topic) {
			next := listing.DidYouMean(wording.Nearest(topic, known))
			return f, api.NewError(api.CodeInvalid, cmp.Or(next, "valid topics are "+strings.Join(known, ", ")),
				"unknown topic %q", topic)
		}
		if need := topicCapability(topic); topic != "*" && !g.Somewhere(need) {
			return f, api.NewError(api.CodeForbidden, "",
				"events of the topic %s require the capability %q", topic, need)
		}
		f.topics[topic] = append(f.topics[topic], cmp.Or(key, "*"))
	}
	if len(topics) == 0 {
		f.topics["*"] = []string{"*"}
	}
	return f, nil
}

func (f eventFilter) apply(events []state.Event) []state.Event {
	return slices.DeleteFunc(events, func(e state.Event) bool { return !f.matches(&e) })
}

func (f eventFilter) matches(e *state.Event) bool {
	owner := e.Namespace
	if v := e.Payload.Volume; v != nil {
		owner = v.Namespace
	}
	if e.Namespace != "" && f.namespace != api.AllNamespaces && e.Namespace != f.namespace ||
		!f.grant.Allows(topicCapability(e.Topic), owner) {
		return false
	}
	for _, keys := range [][]string{f.topics[e.Topic], f.topics["*"]} {
		for _, k := range keys {
			if k == "*" || e.Is(k) {
				return true
			}
		}
	}
	return false
}
