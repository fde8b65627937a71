package health

import (
	"maps"
	"strconv"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestDescribeQuorum(t *testing.T) {
	for want, c := range map[string]state.ClusterHealth{
		"A quorum requires 2 of 3 servers.":     {Voters: 3},
		"One more server failure loses quorum.": {Leader: "s1", Voters: 3},
		"Failure tolerance: 1 of 5 servers.":    {Leader: "s1", Voters: 5, MayFail: 1},
	} {
		if got := describeQuorum(&c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNamespacesShareTheListOfProblems(t *testing.T) {
	var all []state.Problem
	add := func(namespace, kind string, n int) {
		for range n {
			subject := state.Subject{Namespace: namespace}
			all = append(all, state.Problem{ID: strconv.Itoa(len(all)), Kind: kind, Subject: subject})
		}
	}
	add("", state.ProblemNode, 2)
	add("shop", state.ProblemFailing, 100)
	add("shop", state.ProblemCertificate, 100)
	add("bank", state.ProblemCertificate, 20)

	got := map[string]int{}
	for _, p := range groupByCause(all) {
		got[p.Subject.Namespace]++
	}
	if want := map[string]int{"": 2, "shop": 28, "bank": 20}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
