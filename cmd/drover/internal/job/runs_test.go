package job

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestGroupRuns(t *testing.T) {
	l := jobList(true)
	l.Items = []api.JobListItem{{Namespace: "a", ID: "gc", Periodic: true}, {Namespace: "a", ID: "gc-old"}}
	for i := range 5 {
		run := api.JobListItem{Namespace: "a", ID: fmt.Sprint("gc/", i), ParentID: "gc", CreateIndex: uint64(i)}
		if i > 0 {
			run.Status = state.JobStatusDead
		}
		l.Items = append(l.Items, run)
	}
	l.Items = append(l.Items, api.JobListItem{Namespace: "b", ID: "gc/9", ParentID: "gc"}) // its parent was deleted
	groupRuns(&l)

	var got []string
	for _, j := range l.Items {
		got = append(got, l.Columns[0].Cell(j))
	}
	if want := []string{"gc", "  gc/0", "  gc/4", "  gc/3", "gc-old", "gc/9"}; !slices.Equal(got, want) {
		t.Errorf("rows = %q, want %q", got, want)
	}
	var footer strings.Builder
	if err := l.Footer(&footer); err != nil || !strings.HasPrefix(footer.String(), "2 more runs not shown") {
		t.Errorf("footer = %q, %v", footer.String(), err)
	}
}
