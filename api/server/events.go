package server

import (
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
	"github.com/drover-io/drover/api/server/internal/fields"
	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/internal/pause"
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
	// maxTopics bounds the topics of one stream.
	maxTopics = 64
	// maxEvery bounds the pause between two lines: events are stored for a while only.
	maxEvery = time.Minute
	// maxMerged bounds the events of a merged line.
	maxMerged = 100
)

// eventFilter is what a reader wants: topic → keys.
type eventFilter struct {
	namespace string
	topics    map[string][]string
	grant     grant
}

// topicCapability is the capability to read the events of a topic: that to read its rows.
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
	bare := p.oneOf("payload", "row", "none") == "none"
	every := p.duration("every", 0)
	if p.err != nil {
		return p.err
	}
	if every > maxEvery {
		return api.NewError(api.CodeInvalid, "", "every=%s: at most %s", every, maxEvery)
	}
	f, err := newEventFilter(c.grant, c.opts.namespace, c.query["topic"])
	if err != nil {
		return err
	}
	if index == 0 && !follow {
		index = c.s.b.State.OldestEvent() // all that are stored
	}
	ctx, cancel := c.untilClosing()
	defer cancel()
	st := c.s.b.State
	s := eventStream{c: c, filter: f, state: st, cursor: st.EventCursor(index), bare: bare, every: every}
	c.index = st.Snapshot().Index()
	h := c.w.Header()
	h.Set("Content-Type", api.MediaLines)
	h.Set("Cache-Control", "no-store")
	c.mark(h)
	return s.run(ctx, follow)
}

// eventStream sends events to one reader.
type eventStream struct {
	c      *call
	filter eventFilter
	state  State
	cursor state.EventCursor
	began  bool          // something was read: if events are missing from now on, the reader is too slow
	bare   bool          // events name their rows and do not have them
	every  time.Duration // between lines, each with every row that changed meanwhile; 0 for a line an entry
}

// run ends with its reader, with the server, or when the reader falls too far behind. The last line says why.
func (s *eventStream) run(ctx context.Context, follow bool) error {
	beat := time.NewTicker(eventHeartbeat)
	defer beat.Stop()
	if err := s.write(nil); err != nil { // sends the headers, so that the reader sees that it follows
		return nil
	}
	for {
		w := s.state.Watch(state.KeyAll())
		more, err := s.send()
		if err != nil || !more && !follow {
			w.Stop()
			return nil // the reader has gone, was told why, or has everything
		}
		if more && (s.every == 0 || pause.For(ctx, s.every) == nil) {
			w.Stop()
			continue
		}
		select {
		case <-w.C():
		case <-beat.C:
			if err := s.line(api.EventLine{}); err != nil {
				w.Stop()
				return nil
			}
			w.Stop()
		case <-ctx.Done():
			w.Stop()
			if e, known := asError(context.Cause(ctx)); known && s.c.ctx.Err() == nil {
				_ = s.line(api.EventLine{Error: e}) // the reader may be gone
			}
			return nil
		}
	}
}

// send sends what is new. more reports whether there was anything; an error ends the stream.
func (s *eventStream) send() (more bool, err error) {
	batches, next, gap := s.state.Events(s.cursor)
	if gap != nil {
		if s.began && !gap.Replaced && s.every == 0 {
			return false, s.tooSlow(gap)
		}
		if err := s.line(api.EventLine{Index: gap.To, Gap: gapLine(gap)}); err != nil {
			return false, err
		}
	}
	s.cursor, s.began = next, true
	snap := s.state.Snapshot()
	more = len(batches) > 0
	if s.every > 0 {
		batches = s.merge(batches)
	}
	for _, b := range batches {
		events := s.filter.pick(b.Events)
		if len(events) == 0 {
			continue
		}
		for i := range events {
			if s.bare {
				events[i].Payload = state.EventPayload{}
			} else {
				events[i].Payload = snap.Dated(events[i].Payload)
			}
			if n := events[i].Payload.Node; n != nil {
				events[i].Payload.Node = s.filter.grant.visibleNode(snap, n)
			}
		}
		if err := s.line(api.EventLine{Index: b.Index, Time: snap.Date(b.Time), Events: events}); err != nil {
			return false, err
		}
	}
	return more, nil
}

// merge makes one batch of several: the last event of each row or, where very many changed, one for each topic, with
// the key "*" and no row.
func (s *eventStream) merge(batches []state.EventBatch) []state.EventBatch {
	type row struct{ topic, namespace, key string }
	last := map[row]state.Event{}
	topics := map[row]state.Event{}
	for _, b := range batches {
		for _, e := range s.filter.pick(b.Events) {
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

// tooSlow ends the stream of a reader whose next events are no longer stored.
func (s *eventStream) tooSlow(gap *state.EventGap) error {
	next := fmt.Sprintf("read faster or name fewer topics, and continue after index %d", gap.To)
	e := api.NewError(api.CodeTooSlow, next,
		"this reader fell behind: the events from index %d to %d are no longer stored", gap.From, gap.To)
	s.c.s.metrics.slowReaders.Inc()
	s.c.s.noisy.Write(s.c.s.log, hclog.Warn, "disconnect a slow reader of events", "reader", s.c.r.RemoteAddr,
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

// write writes and flushes; nil only sends the headers.
func (s *eventStream) write(p []byte) error {
	if p == nil {
		s.c.w.WriteHeader(http.StatusOK)
	}
	_, err := flushing{s.c.w}.Write(p)
	return err
}

// newEventFilter parses topics such as "Job", "Job:web" and "*:*"; none means all.
func newEventFilter(may grant, namespace string, topics []string) (eventFilter, error) {
	f := eventFilter{namespace: namespace, topics: map[string][]string{}, grant: may}
	if len(topics) > maxTopics {
		return f, api.NewError(api.CodeInvalid, "", "%d topics, the limit is %d", len(topics), maxTopics)
	}
	known := state.Topics()
	for _, t := range topics {
		topic, key, _ := strings.Cut(t, ":")
		if topic != "*" && !slices.Contains(known, topic) {
			next := fields.DidYouMean(nearest.Name(topic, known))
			return f, api.NewError(api.CodeInvalid, cmp.Or(next, "the topics are "+strings.Join(known, ", ")),
				"there is no topic %q", topic)
		}
		if need := topicCapability(topic); topic != "*" && !may.Somewhere(need) {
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

func (f eventFilter) pick(events []state.Event) []state.Event {
	return slices.DeleteFunc(events, func(e state.Event) bool { return !f.wants(&e) })
}

func (f eventFilter) wants(e *state.Event) bool {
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
