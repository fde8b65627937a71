package state

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// Cluster time stands still while nobody leads, so that no deadline passes unseen; what people read are dates. A leader
// notes by how much its wall clock is ahead of cluster time whenever that has changed, and each time in a row becomes a
// date by the note that counted when it was written. A date once shown stays, whatever clocks do later.

// dates are the notes of a cluster, oldest first. What is stored never changes.
type dates []dateNote

// dateNote says how far wall clocks were ahead of cluster time.
type dateNote struct {
	From  int64         // cluster time since when it counts
	Ahead time.Duration // negative when they were behind
}

// maxDateNotes bounds the notes: one for each leader that was elected after a pause.
const maxDateNotes = 256

// SetDates notes by how much the leader's wall clock is ahead of cluster time. From level 3 on.
type SetDates struct {
	Term  uint64
	Ahead time.Duration
	Time  int64
}

func (c SetDates) stamp() stamp {
	return stamp{kind: "SetDates", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c SetDates) apply(t *tx) (any, error) {
	if date := t.now + int64(c.Ahead); date < 0 || date > maxTime {
		return nil, fmt.Errorf("set dates ahead of cluster time by %s: %w", c.Ahead, ErrInvalid)
	}
	meta := t.next.meta
	meta.Dates = meta.Dates.with(dateNote{t.now, c.Ahead})
	return Done{Index: t.index}, nil
}

// with is the notes with one more. Of too many, the one that changed least goes.
func (d *dates) with(n dateNote) *dates {
	var all dates
	if d != nil {
		all = slices.Clone(*d)
	}
	all = append(all, n)
	if len(all) > maxDateNotes {
		least, by := 0, all[0].Ahead.Abs()
		for i := 1; i < len(all)-1; i++ {
			if change := (all[i].Ahead - all[i-1].Ahead).Abs(); change < by {
				least, by = i, change
			}
		}
		all = slices.Delete(all, least, least+1)
	}
	return &all
}

// ahead is by how much wall clocks were ahead at a cluster time.
func (d *dates) ahead(at int64) time.Duration {
	if d == nil {
		return 0
	}
	i := sort.Search(len(*d), func(i int) bool { return (*d)[i].From > at })
	if i == 0 {
		return 0
	}
	return (*d)[i-1].Ahead
}

// until is the notes that count for times up to one.
func (d *dates) until(at int64) *dates {
	if d == nil || len(*d) == 0 || (*d)[0].From > at {
		return nil
	}
	i := sort.Search(len(*d), func(i int) bool { return (*d)[i].From > at })
	early := slices.Clip((*d)[:i])
	return &early
}

// Date is the date of a cluster time: what the leader's wall clock showed, in nanoseconds since the Unix epoch. 0,
// which means never, stays.
func (s *Snapshot) Date(at int64) int64 {
	if at == 0 {
		return 0
	}
	return at + int64(s.meta.Dates.ahead(at))
}

// DatedJob is a job's row with dates for its times. Like the others it is the row itself where they are the same.
func (s *Snapshot) DatedJob(j *Job) *Job {
	if s.meta.Dates == nil || j == nil {
		return j
	}
	d := *j
	d.SubmitTime = s.Date(j.SubmitTime)
	if j.Blocked != nil {
		b := *j.Blocked
		b.Since = s.Date(b.Since)
		d.Blocked = &b
	}
	if j.Runs != nil {
		r := *j.Runs
		r.Stopped = s.Date(r.Stopped)
		d.Runs = &r
	}
	if j.Rollout != nil {
		d.Rollout = j.Rollout.clone()
		for name, g := range d.Rollout.Groups {
			g.Since = s.Date(g.Since)
			d.Rollout.Groups[name] = g
		}
	}
	if j.VersionTag != nil {
		tag := *j.VersionTag
		tag.TaggedTime = s.Date(tag.TaggedTime)
		d.VersionTag = &tag
	}
	return &d
}

// DatedAlloc is an allocation's row with dates for its times.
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

// DatedNode is a node's row with dates for its times.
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

// DatedImage is an image's row with dates for its times.
func (s *Snapshot) DatedImage(i *Image) *Image {
	if s.meta.Dates == nil || i == nil {
		return i
	}
	d := *i
	d.CreatedAt = s.Date(i.CreatedAt)
	return &d
}

// Dated is what an event tells, with dates for its times.
func (s *Snapshot) Dated(p EventPayload) EventPayload {
	p.Job, p.Allocation, p.Node, p.Image = s.DatedJob(p.Job), s.DatedAlloc(p.Allocation), s.DatedNode(p.Node),
		s.DatedImage(p.Image)
	if p.Cluster != nil && s.meta.Dates != nil {
		c := *p.Cluster
		c.EvictionsAllowedAt = s.Date(c.EvictionsAllowedAt)
		p.Cluster = &c
	}
	return p
}

// NextExpiry is the cluster time at which the next token or invitation expires that the log still counts; 0 for none.
func (s *Snapshot) NextExpiry() (next int64) {
	see := func(at int64) {
		if at > s.meta.LatestTime && (next == 0 || at < next) {
			next = at
		}
	}
	for t := range s.ACLTokens() {
		see(t.Time + int64(t.TTL))
	}
	for i := range s.Invitations() {
		if i.TTL <= MaxInvitation { // those of founders last
			see(i.Until())
		}
	}
	return next
}

// NoteTime moves cluster time on, and does nothing else.
type NoteTime struct {
	Term uint64
	Time int64
}

func (c NoteTime) stamp() stamp {
	return stamp{kind: "NoteTime", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c NoteTime) apply(t *tx) (any, error) { return Done{Index: t.index}, nil }
