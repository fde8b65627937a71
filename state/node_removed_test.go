package state

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// members is a secure cluster that is modified through commands.
type members struct {
	*testing.T
	snap *Snapshot
}

// newMembers returns a cluster with the servers s1, s2 and s3, the worker w and the plain invitation "old".
func newMembers(t *testing.T, level int) *members {
	m := &members{T: t, snap: NewStore().Snapshot()}
	m.must(Lead{NodeID: "s1"})
	m.must(RaiseLevel{Term: 1, Level: level})
	m.must(FoundTrust{Term: 1, Keyring: Keyring{Certificate: []byte("c"), Key: []byte("k")},
		Founder: TrustedNode{NodeID: "s1", Key: "s1", Server: true}})
	m.invite("old", RoleAny)
	for _, id := range []string{"s2", "s3", "w"} {
		m.must(enrolment(id, "old"))
	}
	return m
}

func enrolment(id, invitation string, failed ...string) Enrol {
	return Enrol{Invitation: invitation, SecretHash: "h", NodeID: id, Name: id, Key: id,
		Failed: strings.Join(failed, " ")}
}

func (m *members) try(cmd Command) error {
	next, result := m.snap.With(m.snap.Index()+1, 1, cmd)
	m.snap = next
	err, _ := result.(error)
	return err
}

func (m *members) must(cmd Command) {
	m.Helper()
	if err := m.try(cmd); err != nil {
		m.Fatalf("%T: %v", cmd, err)
	}
}

func (m *members) invite(id, role string) {
	m.must(Invite{Invitation: Invitation{ID: id, SecretHash: "h", Uses: -1, TTL: time.Hour, Role: role}})
}

func (m *members) wantServers(want ...string) {
	m.Helper()
	var got []string
	for n := range m.snap.TrustedNodes() {
		if n.Server {
			got = append(got, n.NodeID)
		}
	}
	if !slices.Equal(got, want) {
		m.Errorf("the servers are %v, want %v", got, want)
	}
}

func TestJoinFillsWantedServers(t *testing.T) {
	m := newMembers(t, 4)
	m.wantServers("s1", "s2", "s3")
	m.invite("workers", RoleWorker)
	m.must(enrolment("a", "workers", "s3"))
	m.must(enrolment("b", "old", "s3"))
	m.must(enrolment("c", "old", "s3"))
	m.wantServers("b", "s1", "s2", "s3")
	m.must(RemoveNode{NodeID: "s3"})
	m.must(enrolment("d", "old"))
	m.wantServers("b", "s1", "s2")

	m.must(SetWantedServers{Count: 5})
	m.must(SetWantedServers{Count: 7, IfUnset: true})
	for _, id := range []string{"e", "f", "g"} {
		m.must(enrolment(id, "old"))
	}
	m.wantServers("b", "e", "f", "s1", "s2")
	if err := m.try(SetWantedServers{}); !errors.Is(err, ErrInvalid) {
		t.Errorf("no servers: %v", err)
	}
}

func TestRemovedNodeNeedsNewInvitation(t *testing.T) {
	m := newMembers(t, 4)
	m.must(RemoveNode{NodeID: "w", Name: "w"})
	expelled := m.snap.Keyring().Expelled
	m.must(RemoveNode{NodeID: "w", Name: "w"})
	if expelled == 0 || m.snap.Keyring().Expelled != expelled || m.snap.Trusts("w", "w", false) {
		t.Errorf("removed at %d, then %+v", expelled, m.snap.Keyring())
	}
	if err := m.try(enrolment("w", "old")); !errors.Is(err, ErrNotInvited) {
		t.Errorf("join with the original invitation: %v", err)
	}
	m.invite("new", RoleAny)
	m.must(enrolment("w", "new"))
	if m.snap.WasRemoved("w") {
		t.Error("it has joined again and still counts as removed")
	}
}

func TestBackupKeepsRemovals(t *testing.T) {
	m := newMembers(t, 4)
	backup := m.snap
	m.must(RemoveNode{NodeID: "s3", Server: true})
	restored, err := m.snap.Adopt(backup, 1)
	if err != nil || !restored.WasRemoved("s3") || restored.MayServe("s3") {
		t.Errorf("a backup has undone a removal: %v", err)
	}
}

func TestRemovalNeedsLevel4(t *testing.T) {
	for _, cmd := range []Command{RemoveNode{NodeID: "w"}, SetWantedServers{Count: 5}, enrolment("a", "old", "s3")} {
		if err := newMembers(t, 3).try(cmd); !errors.Is(err, ErrLevel) {
			t.Errorf("%T at level 3: %v", cmd, err)
		}
	}
}
