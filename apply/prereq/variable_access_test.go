package prereq

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestVariablesOfOtherNamespacesNeedAGrant(t *testing.T) {
	snap := cluster(t, nil)
	j := job(t, "web", "", "", "")
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ nomadVar "mail@*" }}`}}
	if got := AccessWarnings(snap, j); len(got) > 0 {
		t.Errorf("got %q for a variable in the job's namespace", got)
	}

	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ nomadVar "mail@common" }}`}}
	if got := check(snap, j); len(got) != 1 || got[0].Kind != state.PrerequisitePolicy {
		t.Errorf("got %+v, want the missing policy and nothing about the variable's existence", got)
	}

	p := state.AllowAll("all")
	p.JobACL = &state.JobACL{Namespace: j.Namespace}
	snap, _ = snap.With(snap.Index()+1, 1, state.PutACLPolicy{Policy: p, Time: 4})
	got := check(snap, j)
	if len(got) != 1 || got[0].Kind != state.PrerequisiteVariable {
		t.Errorf("got %+v, want the missing variable", got)
	}
}
