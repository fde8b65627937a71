package apps

import (
	"errors"
	"net"
	"net/rpc"
	"reflect"
	"strings"
	"testing"
)

func TestStoriesNameDistinctBehaviors(t *testing.T) {
	behaviors := map[string]bool{}
	for _, s := range stories() {
		if s == generated {
			continue
		}
		for _, st := range s.steps(t) {
			for name := range st.Observe {
				if behaviors[name] {
					t.Errorf("%s repeats the behavior %q", s, name)
				}
				behaviors[name] = true
			}
		}
	}
	if len(behaviors) < 60 {
		t.Errorf("got %d behaviors, want at least 60", len(behaviors))
	}
}

func TestSequencesRepeatAndCoverAllEdits(t *testing.T) {
	edits := map[string]int{}
	for seed := 1; seed <= 50; seed++ {
		steps := generate(seed)
		if !reflect.DeepEqual(steps, generate(seed)) {
			t.Errorf("seed %d gives different sequences", seed)
		}
		for _, st := range steps {
			edits[strings.Fields(st.Do)[0]+when(st.Prune, " and prune")]++
		}
	}

	for _, edit := range []string{"add", "change", "rename", "leave"} {
		if min(edits[edit], edits[edit+" and prune"]) < 5 {
			t.Errorf("too few edits %s an object: %v", edit, edits)
		}
	}
}

// echo answers a query with its text.
type echo struct{}

func (echo) Ask(query string, text *string) error {
	*text = query
	if query == "fail" {
		return errors.New("failed")
	}
	return nil
}

func TestEqualFailuresAreNoAgreement(t *testing.T) {
	server := rpc.NewServer()
	must(t, server.RegisterName("Observer", echo{}))
	near, far := net.Pipe()
	defer near.Close()
	go server.ServeConn(far) // ends when near is closed

	web := []*observer{{Name: "web", client: rpc.NewClient(near)}}
	s := &release{comparison: &comparison{onDrover: observers{started: web}, onKubernetes: observers{started: web}}}
	for query, want := range map[string]int{"web text": 0, "web fail": 2, "web ": 2, "db text": 2, "db history": 2} {
		_, faults := s.differences(t.Context(), step{Observe: map[string]string{"behavior": query}})
		if len(faults) != want {
			t.Errorf("%q: got %q, want %d faults", query, faults, want)
		}
	}
}
