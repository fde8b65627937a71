package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/state/feature"
)

// TestAuditObjects checks the objects of commands outside the default namespace, and that older servers get the same
// text. apiserver checks every route.
func TestAuditObjects(t *testing.T) {
	var many []JobAt
	for i := range 1000 {
		many = append(many, JobAt{Namespace: "shop", ID: fmt.Sprint("job-", i)})
	}
	token := &ACLToken{AccessorID: "a", SecretHash: "h", Name: "ann\nbob", Type: TokenClient, Policies: []string{"p"}}
	cases := []struct {
		cmd  Command
		want string // the end of the object
	}{
		{PutVariable{Variable: &Variable{Namespace: "shop", Path: "db"}}, "variable shop/db"},
		{DeleteVariable{Namespace: "shop", Path: "db"}, "variable shop/db"},
		{RenewVariableLock{Namespace: "shop", Path: "db"}, "variable shop/db"},
		{CreateVolume{Volume: &Volume{Namespace: "shop", Name: "pg"}}, "volume shop/pg"},
		{DeleteVolume{Name: `shop/a\b`}, "volume shop/a/b"},
		{StartRestores{Restores: []StartRestore{{Namespace: "shop", Name: "a"}, {Namespace: "shop", Name: "b"}}},
			"volumes shop/a, shop/b"},
		{ApplyJobs{Stops: many[:2], Variables: []PutVariable{{Variable: &Variable{Namespace: "shop", Path: "db"}}}},
			"stop shop/job-0, shop/job-1; variable shop/db"},
		{ApplyJobs{Stops: many}, "shop/job-22 and 977 more"},
		{PutACLToken{Token: token}, `token a (client) of "ann\nbob" with policies p`},
		{DeleteACLToken{AccessorID: "a"}, `token a (client) of "ann\nbob" with policies p`},
		{StopJob{Namespace: "shop", JobID: "web", Purge: true}, "job shop/web (purge)"},
		{SetDrain{NodeID: "n"}, "node n (off)"},
		{CollectGarbage{}, "the cluster"},
	}

	for _, level := range []int{feature.AuditNames - 1, feature.AuditNames} {
		store, got := NewStore(), ""
		store.Snapshot().meta.Level = level
		store.Witness(func(deeds []Deed) { got = deeds[0].Object })
		for i, c := range cases {
			store.ApplyCommand(uint64(i+1), 1, By{Actor: "ann", Command: c.cmd})
			if level < feature.AuditNames && got != c.cmd.info().object {
				t.Errorf("%T at level %d: got %q, want the text of older servers", c.cmd, level, got)
			}
			if level == feature.AuditNames && !strings.HasSuffix(got, c.want) {
				t.Errorf("%T: got %q, want %q", c.cmd, got, c.want)
			}
		}
	}
}
