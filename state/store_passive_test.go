package state_test

import (
	"bytes"
	"fmt"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// original has the server a, which offers a service and holds a floating IP, and the server c.
func original(c *st.Cluster) {
	a := c.Node("a")
	a.HostIP, a.Number, a.Attributes = "10.0.0.1", 1, map[string]string{state.AttrShared: "10.0.0.9"}
	c.Job.TaskGroups[0].Services = []state.Service{{Name: "db"}}
	c.Add(&state.ServiceName{Namespace: state.NamespaceDefault, Name: "db", Jobs: []string{"db"}})

	c.Add(&state.Keyring{})
	c.Add(&state.TrustedNode{NodeID: "a", Server: true, PeerAddr: a.PeerAddr})
	c.Add(&state.TrustedNode{NodeID: "c", Server: true})
}

// linksToA describes each way in which the cluster of c could reach a.
func linksToA(s *state.Snapshot) string {
	_, routed := s.Node("a").NetNode()
	return fmt.Sprintf("node=%s member=%s routed=%t trusted=%t gossip=%t offers=%d holders=%d",
		s.Node("a").PeerAddr, s.TrustedNode("a").PeerAddr, routed, s.Trusts("a", "", true),
		bytes.Equal(s.MemberGossipKey([]byte("key")), []byte("key")),
		len(s.Offers(state.NamespaceDefault, "db")), len(s.Holders()))
}

func TestPassiveClusterCannotReachTheOriginal(t *testing.T) {
	must := func(s *state.Snapshot, err error) *state.Snapshot {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	activated := func(s *state.Snapshot) *state.Snapshot {
		next, _ := s.With(s.Index()+1, st.Term, state.ActivateCluster{})
		return next
	}

	backup := st.New(t, original, func(c *st.Cluster) { c.Level = 5 }).Snapshot()
	passive := st.New(t, original, st.Passive).Snapshot()
	for want, cases := range map[string]map[string]*state.Snapshot{
		"node= member= routed=false trusted=false gossip=false offers=0 holders=0": {
			"restored":              passive,
			"from level 5":          must(backup.AsPassive("c")),
			"recovered":             passive.Recovered("epoch", 9),
			"with an earlier state": must(passive.Adopt(backup, 9)),
		},
		"node=a:4647 member=a:4647 routed=true trusted=true gossip=true offers=1 holders=1": {
			"original":                backup,
			"activated":               activated(passive),
			"activated from level 5":  activated(must(backup.AsPassive("c"))),
			"restored twice":          activated(must(passive.AsPassive("c"))),
			"with a passive snapshot": must(activated(passive).Adopt(passive, 9)),
		},
	} {
		for name, s := range cases {
			if got := linksToA(s); got != want || !s.Trusts("c", "", true) {
				t.Errorf("%s: got %s, want %s and that c is trusted", name, got, want)
			}
		}
	}
}

func TestForeignBackupMustBeNamed(t *testing.T) {
	b := &state.Backup{ID: "b", Time: 5.5e9, Foreign: true}
	for at, want := range map[int64]bool{0: false, 5e9: true, 6e9: false} {
		if got := b.Selectable(at); got != want {
			t.Errorf("Selectable(%d) = %t", at, got)
		}
	}
	if own := st.New(t, st.Row(b)).Snapshot().OwnBackups(); len(own) > 0 {
		t.Error("a foreign backup counts as the cluster's own")
	}
}
