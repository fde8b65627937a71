package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/metrics/usage"
)

// The node's clock is 100 s behind, and its samples drift across a multiple of the step.
func TestSumHistory(t *testing.T) {
	series := func(u usage.Use, times ...int64) (out []usage.Point) {
		for _, at := range times {
			out = append(out, usage.Point{Time: time.Unix(at, 0), Mean: u})
		}
		return out
	}
	task := usage.Use{CPU: 100, Memory: 5}
	stored := usage.History{Step: usage.Every, Series: map[string][]usage.Point{
		"a/web": series(task, 10, 21, 31), "a/sidecar": series(task, 10, 21, 31), "b/web": series(task, 21, 31),

		requestSeries("default", "web"): series(encodeRates(api.RequestPoint{Rate: 2, Errors: 1, Waited: 0.5}), 21),
	}}
	req := &api.UsageRequest{Since: time.Unix(0, 0), Now: time.Unix(141, 0),
		Allocs: map[string]api.Reservation{"a": {CPU: 500, MemoryMB: 1}, "b": {CPU: 300, MemoryMB: 2}}}

	want := &api.JobUsage{Step: 10, Requests: []api.RequestPoint{{Time: 130, Rate: 2, Errors: 1, Waited: 0.5}},
		Resources: []api.ResourcePoint{
			{Time: 110, CPU: 400, Memory: 10, ReservedCPU: 500, ReservedMemory: 1024},
			{Time: 120, CPU: 400, Memory: 10, ReservedCPU: 500, ReservedMemory: 1024},
			{Time: 130, CPU: 600, Memory: 15, ReservedCPU: 800, ReservedMemory: 3072},
		}}
	if diff := cmp.Diff(want, sumHistory(stored, req, 100*time.Second, 2000)); diff != "" {
		t.Error(diff)
	}
}

func TestRequestRates(t *testing.T) {
	var m requestMeter
	for i, step := range []struct {
		name       string
		ok, failed uint64
		seconds    float64
		want       api.RequestPoint
	}{
		{"counted before the agent started", 1000, 10, 50, api.RequestPoint{}},
		{"traffic", 1030, 20, 55, api.RequestPoint{Rate: 4, Errors: 1, Waited: 0.5}},
		{"idle", 1030, 20, 55, api.RequestPoint{}},
		{"the ingress restarted", 5, 0, 10, api.RequestPoint{Rate: 0.5, Waited: 1}},
	} {
		count := proxy.Count{Namespace: "shop", Service: "web", Codes: [5]uint64{1: step.ok, 4: step.failed},
			Seconds: step.seconds}
		uses := m.rates([]proxy.Count{count}, time.Unix(int64(10*i), 0))
		if got := decodeRates(0, uses[requestSeries("shop", "web")]); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}
