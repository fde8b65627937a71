package imageleader

import (
	"testing"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

func TestImagesOfRunsAreKept(t *testing.T) {
	f := newFixture(t)
	f.Job.Type, f.Job.ParameterizedJob = state.JobTypeBatch, &state.ParameterizedJob{}
	f.reports["a"].Copies = nil
	for id := range f.reports {
		f.Node(id).Drivers["containerd"] = state.DriverInfo{Detected: true, Healthy: true}
	}
	pullers := func() (ids []string) {
		f.report()
		for id, orders := range f.dir.orders {
			if len(orders.First) > 0 {
				ids = append(ids, id)
			}
		}
		return ids
	}

	first := pullers()
	if len(first) != 1 {
		t.Fatalf("nodes %v pull the first copy, want one", first)
	}

	f.reports[first[0]].Failed = []string{imageshare.ID(f.use.Name)}
	if got := pullers(); got != nil {
		t.Errorf("nodes %v pull right after a failure", got)
	}
	for until := f.now.Add(retryInterval); f.now.Before(until); {
		f.report()
	}
	second := pullers()
	if len(second) != 1 || second[0] == first[0] {
		t.Fatalf("after the failure of %v, nodes %v pull", first, second)
	}

	f.hold(second[0], "default")
	if got := pullers(); got != nil || len(f.dir.orders[second[0]].Keep) != 1 {
		t.Errorf("with a copy, nodes %v pull, and the orders are %+v", got, f.dir.orders)
	}
}
