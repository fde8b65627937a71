package state

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// Cluster time pauses while there is no leader, so that no deadline passes unobserved. Users are shown wall-clock
// times, called dates. The leader records the offset of its wall clock from cluster time whenever the offset changes. A
// timestamp is converted with the offset that was in effect when it was written, so later clock changes do not alter a
// date.

// clockOffsets is the history of offsets, oldest first. A stored value is never modified.
type clockOffsets []clockOffset

// clockOffset is the difference between the wall clock and cluster time during one period.
type clockOffset struct {
	From  int64         // cluster time at which the period starts
	Ahead time.Duration // negative if the wall clock is behind

	Correction time.Duration `json:",omitempty"` // see dateChange; from level 6 on
}

// maxClockOffsets limits the history, which grows by one for each leader elected after a pause.
const maxClockOffsets = 256

// SetDates records how far the leader's wall clock is ahead of cluster time. From level 3 on.
type SetDates struct {
	Term  uint64
	Ahead time.Duration
	Time  int64

	// Stepped means that the clock was set during the term, so the change is not an outage. From level 6 on.
	Stepped bool `json:",omitempty"`
}

func (c SetDates) info() commandInfo {
	level := 3
	if c.Stepped {
		level = feature.DateChanges
	}
	return commandInfo{kind: "SetDates", level: level, at: c.Time, leader: true, term: c.Term}
}

func (c SetDates) apply(t *tx) (any, error) {
	if date := t.now + int64(c.Ahead); date < 0 || date > maxTime {
		return nil, fmt.Errorf("set dates ahead of cluster time by %s: %w", c.Ahead, ErrInvalid)
	}

	meta := t.next.meta
	change := dateChange{date: t.now + int64(c.Ahead), step: c.Ahead - meta.Dates.offsetAt(t.now)}
	if meta.Level >= feature.DateChanges && change.step.Abs() >= minDateJump {
		if c.Stepped || change.step < 0 {
			change.correction = change.step
		}
		t.redate(change)
	}

	meta.Dates = meta.Dates.with(clockOffset{From: t.now, Ahead: c.Ahead, Correction: change.correction})
	return Done{Index: t.index}, nil
}

// with returns the history with an offset appended. If the history is full, it drops the smallest change.
func (d *clockOffsets) with(n clockOffset) *clockOffsets {
	var all clockOffsets
	if d != nil {
		all = slices.Clone(*d)
	}
	all = append(all, n)
	if len(all) > maxClockOffsets {
		least, smallest := 0, all[0].Ahead.Abs()
		for i := 1; i < len(all)-1; i++ {
			if change := (all[i].Ahead - all[i-1].Ahead).Abs(); change < smallest {
				least, smallest = i, change
			}
		}
		all[least+1].Correction += all[least].Correction
		all = slices.Delete(all, least, least+1)
	}
	return &all
}

// offsetAt returns the offset in effect at a cluster time.
func (d *clockOffsets) offsetAt(at int64) time.Duration {
	if d == nil {
		return 0
	}
	i := sort.Search(len(*d), func(i int) bool { return (*d)[i].From > at })
	if i == 0 {
		return 0
	}
	return (*d)[i-1].Ahead
}

// until returns the offsets that start no later than the given cluster time.
func (d *clockOffsets) until(at int64) *clockOffsets {
	if d == nil || len(*d) == 0 || (*d)[0].From > at {
		return nil
	}
	i := sort.Search(len(*d), func(i int) bool { return (*d)[i].From > at })
	early := slices.Clip((*d)[:i])
	return &early
}

// Date converts a cluster time to the leader's wall-clock time, in nanoseconds since the Unix epoch. It returns 0,
// which means never, unchanged.
func (s *Snapshot) Date(at int64) int64 {
	if at == 0 {
		return 0
	}
	return at + int64(s.meta.Dates.offsetAt(at))
}

// DatedJob returns the job with its timestamps converted by Date. Like the other Dated methods, it returns the row
// itself if the cluster has no offsets.
func (s *Snapshot) DatedJob(j *Job) *Job {
	if s.meta.Dates == nil || j == nil {
		return j
	}
	d := *j
	d.SubmitTime = s.Date(j.SubmitTime)
	d.Scaled = s.datedScales(j.Scaled)
	if j.Blocked != nil {
		b := *j.Blocked
		b.Since = s.Date(b.Since)
		d.Blocked = &b
	}
	if j.Runs != nil {
		r := *j.Runs
		r.Stopped = s.Date(r.Stopped)
		if h := r.History; h != nil {
			r.History = new(*h)
			r.History.Began = s.Date(h.Began)
		}
		d.Runs = &r
	}
	if j.Rollout != nil {
		d.Rollout = j.Rollout.clone()
		for name, g := range d.Rollout.Groups {
			g.Since = s.Date(g.Since)
			d.Rollout.Groups[name] = g
		}
		for i, u := range d.Rollout.Snapshots {
			d.Rollout.Snapshots[i].FailingSince = s.Date(u.FailingSince)
		}
	}
	if j.VersionTag != nil {
		tag := *j.VersionTag
		tag.TaggedTime = s.Date(tag.TaggedTime)
		d.VersionTag = &tag
	}
	return &d
}

// DatedAlloc returns the allocation with its timestamps converted by Date.
func (s *Snapshot) DatedAlloc(a *Alloc) *Alloc {
	if s.meta.Dates == nil || a == nil {
		return a
	}
	d := *a
	d.CreateTime, d.ClientModifyTime = s.Date(a.CreateTime), s.Date(a.ClientModifyTime)
	d.DesiredTime, d.RestartTime = s.Date(a.DesiredTime), s.Date(a.RestartTime)
	d.RescheduleEvents = slices.Clone(a.RescheduleEvents)
	for i := range d.RescheduleEvents {
		d.RescheduleEvents[i].Time = s.Date(d.RescheduleEvents[i].Time)
	}
	return &d
}

// DatedNode returns the node with its timestamps converted by Date.
func (s *Snapshot) DatedNode(n *Node) *Node {
	if s.meta.Dates == nil || n == nil {
		return n
	}
	d := *n
	d.StatusUpdatedAt = s.Date(n.StatusUpdatedAt)
	d.Returns = slices.Clone(n.Returns)
	for i := range d.Returns {
		d.Returns[i] = s.Date(d.Returns[i])
	}
	if n.Drain != nil {
		drain := *n.Drain
		drain.Deadline, drain.StartedAt = s.Date(drain.Deadline), s.Date(drain.StartedAt)
		d.Drain = &drain
	}
	return &d
}

// DatedImage returns the image with its timestamps converted by Date.
func (s *Snapshot) DatedImage(i *Image) *Image {
	if s.meta.Dates == nil || i == nil {
		return i
	}
	d := *i
	d.CreatedAt = s.Date(i.CreatedAt)
	return &d
}

// Dated returns an event payload with its timestamps converted by Date.
func (s *Snapshot) Dated(p EventPayload) EventPayload {
	p.Job = s.DatedJob(p.Job)
	p.Allocation = s.DatedAlloc(p.Allocation)
	p.Node = s.DatedNode(p.Node)
	p.Image = s.DatedImage(p.Image)
	if p.Cluster != nil && s.meta.Dates != nil {
		c := *p.Cluster
		c.EvictionsAllowedAt = s.Date(c.EvictionsAllowedAt)
		p.Cluster = &c
	}
	return p
}

// NextExpiry returns the earliest future cluster time at which a token or invitation expires, or 0 if there is none.
func (s *Snapshot) NextExpiry() (next int64) {
	visit := func(at int64) {
		if at > s.meta.LatestTime && (next == 0 || at < next) {
			next = at
		}
	}
	for t := range s.ACLTokens() {
		visit(s.meta.LatestTime + int64(s.TokenTimeLeft(t, s.meta.LatestTime)))
	}
	for i := range s.Invitations() {
		if i.TTL <= MaxInvitation { // bootstrap invitations do not expire
			visit(s.InvitationEnd(i))
		}
	}
	return next
}

// NoteTime advances cluster time and has no other effect.
type NoteTime struct {
	Term uint64
	Time int64
}

func (c NoteTime) info() commandInfo {
	return commandInfo{kind: "NoteTime", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c NoteTime) apply(t *tx) (any, error) { return Done{Index: t.index}, nil }

// datedScales returns a copy of Job.Scaled with its timestamps converted by Date.
func (s *Snapshot) datedScales(scaled map[string]GroupScale) map[string]GroupScale {
	out := maps.Clone(scaled)
	for name, g := range out {
		g.Events = slices.Clone(g.Events)
		for i := range g.Events {
			g.Events[i].Time = s.Date(g.Events[i].Time)
		}
		g.Tasks = slices.Clone(g.Tasks)
		for i := range g.Tasks {
			g.Tasks[i].Time = s.Date(g.Tasks[i].Time)
		}
		if g.Override != nil {
			g.Override = new(*g.Override)
			g.Override.Since = s.Date(g.Override.Since)
		}
		out[name] = g
	}
	return out
}
