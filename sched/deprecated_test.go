package sched

import (
	"reflect"
	"testing"
)

func TestExplainJobWithoutRegistration(t *testing.T) {
	w := newWorld(t, DefaultOptions())
	w.node("a")
	j := job("web")
	got := ExplainJob(w.snap(), j)
	w.register(j)
	want := Explain(w.snap(), j.Namespace, j.ID, w.snap().LatestTime())
	if got == nil || !reflect.DeepEqual(got.Groups, want.Groups) {
		t.Errorf("ExplainJob = %+v, want the groups of %+v", got, want)
	}
}
