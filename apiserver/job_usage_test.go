package apiserver

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestJobUsageNamesMissingNodes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.place("web", "c1")
		h.place("other", "c1")
		for want, failure := range map[string]error{
			"":                          nil,
			"the node needs an upgrade": api.NewError(api.CodeNotFound, "", "no such route"),
		} {
			h.agents["c1"].server.b.Usage = func(req *api.UsageRequest) (*api.JobUsage, error) {
				return &api.JobUsage{Resources: make([]api.ResourcePoint, len(req.Allocs))}, failure
			}
			got, err := h.client("s2").JobUsage(t.Context(), "web", time.Hour, api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}

			reasons := ""
			for _, reason := range got.Missing {
				reasons += reason
			}
			if reasons != want || len(got.Resources)+len(got.Missing) != 1 {
				t.Errorf("got %+v, want one allocation or the reason %q", got, want)
			}
		}
	})
}
