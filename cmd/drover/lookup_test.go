package main

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestNamesWinOverIDPrefixes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, "")))
		d, _, err := h.api.JobDeployment(t.Context(), "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		submit := func(name, kind string, count int) {
			h.must("job", "run", "--detach", h.file("job.hcl", jobSpec(name, kind, count, "")))
		}

		h.wantOutput("deployment status "+d.ID[:2], 0, "= web\n")
		h.wantOutput("job promote "+d.ID[:2], 1, "not found")
		submit(d.ID[:2], "service", 1)
		h.waitOutput("deployment status "+d.ID[:2], 0, "= "+d.ID[:2]+"\n")

		submit(d.ID[:8], "batch", 0)
		for _, command := range []string{"job promote", "deployment promote", "deployment fail", "deployment status"} {
			h.wantOutput(command+" "+d.ID[:8], 1, fmt.Sprintf("job %s has no deployment", d.ID[:8]))
		}

		allocID := h.idOf("web.g[0]")
		submit(allocID[:7], "batch", 0)
		for _, command := range []string{"alloc logs", "alloc stop", "alloc status", "alloc fs ls"} {
			h.wantOutput(command+" "+allocID[:7], 1, "has no allocations")
		}
		h.wantOutput("alloc status "+allocID[:8], 0, "web.g[0]")
		h.wantOutput("status "+allocID[:6], 0, "batch") // a prefix selects a job before an allocation

		submit("n1-backup", "batch", 0)
		h.wantOutput("status n1", 0, "Drain")
	})
}
