package state

import (
	"strings"
	"testing"
)

func TestIsolationGaps(t *testing.T) {
	h := newTestStore(t)
	isolate := PutNamespace{Namespace: &Namespace{Name: "bank", Isolated: true}}
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: 4})
	h.mustFail(isolate, ErrLevel)
	h.raise().must(isolate)

	h.nodeWith("n1", func(n *Node) { n.Level = 4 })
	h.job(withStatic("bank", "own", 9000))
	h.job(withStatic("shop", "other", 9001))
	nodes, jobs := h.snap().IsolationGaps("bank")
	if len(nodes) != 1 || len(jobs) != 2 || !strings.Contains(jobs[0], `"own"`) || strings.Contains(jobs[1], "shop") {
		t.Errorf("got %q and %q", nodes, jobs)
	}
}
