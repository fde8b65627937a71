package health

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestFailingPathsAreBlamedOnTheirCommonNode(t *testing.T) {
	for _, c := range []struct{ ready, reports, want string }{ // "ab" is a path, and "a" an isolated node
		{"abcd", "ab ba", "a: node has a failing pod network path to b"},
		{"abcd", "ba", "a: node has a failing pod network path to b"},
		{"abcd", "ac bc dc", "c: node has failing pod network paths to other nodes"},
		{"abcd", "c ac bc", "c: node is cut off from the pod network"},
		{"abcd", "c ab", "c: node is cut off from the pod network; a: node has a failing pod network path to b"},
		{"abc", "a b c", "Cluster: pod network is failing on a, b, c"},
		{"abc", "ab bc ca", "Cluster: pod network is failing on a, b, c"},
		{"ab", "b", "Cluster: pod network is failing on a, b"},
		{"abcdefgh", "a b c d e", "Cluster: pod network is failing on a, b, c and 2 more nodes"},
		{"abc", "ax bx xa x", ""},
		{"a", "a", ""},
	} {
		machines, reports := map[string]state.Subject{}, map[string][]state.Condition{}
		for id := range strings.SplitSeq(c.ready, "") {
			machines[id] = state.Subject{Type: "node", ID: id, Name: id}
		}
		codes := []state.ConditionCode{state.ConditionPodPathFailing, state.ConditionPodNetworkIsolated}
		for r := range strings.FieldsSeq(c.reports) {
			reports[r[:1]] = append(reports[r[:1]], state.Condition{Code: codes[len(r)%2], Subject: r[1:]})
		}

		var all []string
		for _, p := range pathProblems("pod network", machines, reports, codes...) {
			all = append(all, p.Subject.Name+": "+p.What)
		}
		if got := strings.Join(all, "; "); got != c.want {
			t.Errorf("%s among %s: got %q, want %q", c.reports, c.ready, got, c.want)
		}
	}
}

func TestPathExplainsOnlyConnectionsThatUseIt(t *testing.T) {
	for _, tt := range []struct {
		faulty, sources, targets string
		want                     bool
	}{
		{"a", "b c", "a", true},
		{"a", "a", "b", true},
		{"a", "a b c", "a", false},
		{"a", "c", "a b", false},
		{"a b", "b", "a", true},
		{"a b", "b c", "a", false},
	} {
		paths := []state.Problem{{Subject: state.Subject{Type: "node"}, NodeIDs: strings.Fields(tt.faulty)}}
		if got := pathCause(strings.Fields(tt.sources), strings.Fields(tt.targets), paths); (got != "") != tt.want {
			t.Errorf("%+v: got the cause %q", tt, got)
		}
	}
}
