package apiserver

import (
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// activitySteps is the number of time buckets in an activity report, and maxMarks limits its labeled events.
	activitySteps = 60
	maxMarks      = 100
)

// pastEvent is an event that is still stored.
type pastEvent struct {
	*state.Event
	time     int64 // cluster time
	position int   // position among the events of its log entry
}

// pastEvents yields the stored events that match f, oldest first.
func (c *call) pastEvents(f eventFilter) iter.Seq[*pastEvent] {
	return func(yield func(*pastEvent) bool) {
		st := c.s.b.State
		cursor := st.EventCursor(st.OldestEvent())
		for {
			// a gap only means that the oldest events were dropped in the meantime
			batches, next, _ := st.Events(cursor)
			cursor = next
			if len(batches) == 0 {
				return
			}
			for i := range batches {
				for at, e := range f.apply(batches[i].Events) {
					if !yield(&pastEvent{&e, batches[i].Time, at}) {
						return
					}
				}
			}
		}
	}
}

func listEvents(c *call, snap *state.Snapshot) ([]api.EventItem, error) {
	f, err := newEventFilter(c.grant, c.opts.namespace, c.query["topic"])
	if err != nil {
		return nil, err
	}
	p := parser{values: c.query}
	now := snap.Date(c.clusterNow(snap))
	since := p.timestamp("since", now, 0)
	until := p.timestamp("until", now, math.MaxInt64)
	if p.err != nil {
		return nil, p.err
	}
	events := filtered(c.pastEvents(f), func(e *pastEvent) bool {
		at := snap.Date(e.time)
		return since <= at && at < until
	})
	key := func(e *pastEvent) string { return fmt.Sprintf("%020d/%06d", e.Index, e.position) }
	return page(c, events, key, func(e *pastEvent) api.EventItem {
		return api.EventItem{Index: e.Index, Time: snap.Date(e.time), Topic: e.Topic, Type: e.Type, Key: e.Key,
			Namespace: e.Namespace, Text: api.EventWords(e.Event), Summary: eventSentence(e.Event),
			Bad: isFailure(e.Event)}
	})
}

// timestamp parses a time, or a duration before now, as nanoseconds since the Unix epoch.
func (p *parser) timestamp(name string, now, absent int64) int64 {
	v := p.values.Get(name)
	if v == "" {
		return absent
	}
	if at, err := time.Parse(time.RFC3339Nano, v); err == nil {
		return at.UnixNano()
	}
	ago, err := time.ParseDuration(v)
	if err != nil || ago < 0 {
		p.fail(name, `a duration such as "5m", or a time such as "2026-01-02T15:04:05Z"`)
	}
	return now - int64(ago)
}

// isFailure reports whether an event may need an operator's attention.
func isFailure(e *state.Event) bool {
	switch p := e.Payload; {
	case p.Allocation != nil:
		a := p.Allocation
		if a.ClientStatus == state.ClientFailed || a.ClientStatus == state.ClientLost ||
			a.Health == state.HealthUnhealthy {
			return e.Type == state.EventAllocUpdated
		}
		for _, t := range a.TaskStates.Map() {
			if t.Crash != nil && t.State != state.TaskRunning && e.Type == state.EventAllocUpdated {
				return true
			}
		}
	case p.Node != nil:
		return e.Type == state.EventNodeStatus && p.Node.Status != state.NodeStatusReady
	case p.Job != nil && p.Job.Blocked != nil && e.Type == state.EventJobUpdated:
		for _, unplaced := range p.Job.Blocked.Groups {
			if unplaced > 0 { // a group that waits for its dependencies has none
				return true
			}
		}
	}
	return false
}

func readActivity(c *call, snap *state.Snapshot) (*api.Activity, error) {
	p := parser{values: c.query}
	since := p.duration("since", time.Hour)
	if p.err != nil {
		return nil, p.err
	}
	if since < activitySteps*time.Second {
		return nil, api.NewError(api.CodeInvalid, "", "invalid parameter since=%s: must be at least %s", since,
			activitySteps*time.Second)
	}
	f, err := newEventFilter(c.grant, c.opts.namespace, c.query["topic"])
	if err != nil {
		return nil, err
	}
	now := c.clusterNow(snap)
	step := int64(since) / activitySteps
	out := &api.Activity{Now: snap.Date(now), Step: step, Changes: make([]int, activitySteps),
		Failures: make([]int, activitySteps), Marks: []api.ActivityMark{}}
	oldest := int64(0)
	for e := range c.pastEvents(f) {
		if oldest == 0 {
			oldest = e.time
		}
		i := activitySteps - 1 - int((now-e.time)/step)
		if i < 0 || i >= activitySteps {
			continue
		}
		out.Changes[i]++
		bad := isFailure(e.Event)
		if bad {
			out.Failures[i]++
		}
		if text := markLabel(e.Event); text != "" {
			out.Marks = append(out.Marks, api.ActivityMark{Time: snap.Date(e.time), Text: text, Bad: bad})
		}
	}
	out.Marks = out.Marks[max(0, len(out.Marks)-maxMarks):]
	if c.s.b.State.OldestEvent() > 1 && now-oldest < int64(since) {
		out.Since = snap.Date(oldest)
	}
	return out, nil
}

// markLabel returns the label of an event that is likely to cause other events, or "" for all others.
func markLabel(e *state.Event) string {
	switch p := e.Payload; {
	case p.Job != nil && e.Type == state.EventJobRegistered && p.Job.ParentID == "":
		return fmt.Sprintf("%s v%d", p.Job.Name, p.Job.Version)
	case p.Job != nil && e.Type == state.EventJobDeregistered && p.Job.ParentID == "":
		return p.Job.Name + " stopped"
	case p.Node != nil && e.Type == state.EventNodeStatus && p.Node.Status == state.NodeStatusDown:
		return p.Node.Name + " lost"
	}
	return ""
}
