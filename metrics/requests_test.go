package metrics

import "testing"

func TestRequests(t *testing.T) {
	r := New("test")
	r.Requests(func() []Requests {
		return []Requests{{Namespace: "default", Service: "web", Codes: map[string]uint64{"2xx": 4}, Count: 5,
			Seconds: 1.5, Within: map[float64]uint64{0.1: 3, 1: 4}}}
	})
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, f := range families {
		m := f.GetMetric()[0]
		switch f.GetName() {
		case "drover_ingress_requests_total":
			found++
			if m.GetCounter().GetValue() != 4 || len(m.GetLabel()) != 3 {
				t.Errorf("%v", m)
			}
		case "drover_ingress_answer_seconds":
			h := m.GetHistogram()
			found++
			if h.GetSampleCount() != 5 || h.GetSampleSum() != 1.5 ||
				h.GetBucket()[1].GetCumulativeCount() != 4 {
				t.Errorf("%v", m)
			}
		}
	}
	if found != 2 {
		t.Errorf("%d of 2 metrics are served", found)
	}
}
