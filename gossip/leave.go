package gossip

import (
	"encoding/json"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist reports a leave and a failure through the same callback, so a leaving member first sets the tag Left. That
// is not enough: the leave message replaces the tag update in every member's broadcast queue, and memberlist ignores
// tags that arrive later. So the member also sends a leaveNotice to each other member, and all members repeat the
// notices that they know in the periodic state exchange.

// leaveNotice lists instances that have left. Members of earlier versions ignore it.
type leaveNotice struct {
	Left []string `json:"left"`
}

// sendLeaveNotice sends one packet to every other live member.
func (g *Gossip) sendLeaveNotice() {
	notice, _ := json.Marshal(leaveNotice{Left: []string{g.table.instance}}) // strings always encode
	for _, m := range g.Members() {
		if m.Status != Alive || m.ID == g.cfg.Name {
			continue
		}
		if err := g.memberlist().SendToAddress(memberlist.Address{Addr: m.Addr, Name: m.ID}, notice); err != nil {
			g.log.Debug("send leave notice", "id", m.ID, "error", err)
		}
	}
}

// NotifyMsg receives the notice of a leaving member.
func (t *table) NotifyMsg(b []byte) { t.MergeRemoteState(b, false) }

// LocalState adds the instances that have left to a state exchange.
func (t *table) LocalState(bool) []byte {
	var notice leaveNotice
	for _, m := range t.list() {
		if m.Status == Left && m.instance != "" {
			notice.Left = append(notice.Left, m.instance)
		}
	}
	if len(notice.Left) == 0 {
		return nil
	}
	b, _ := json.Marshal(notice) // strings always encode
	return b
}

// MergeRemoteState marks the members that a notice names as left.
func (t *table) MergeRemoteState(b []byte, _ bool) {
	var notice leaveNotice
	if json.Unmarshal(b, &notice) != nil {
		return // a message of a later version
	}
	left := map[string]bool{}
	for _, instance := range notice.Left {
		left[instance] = instance != ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range t.members {
		if left[m.instance] && m.Status != Left {
			m.Left = true
			m.Status = Left
			m.Since = time.Now()
			t.members[id] = m
			t.notify()
		}
	}
}
