package main

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestWaitReportsAnEarlierRollback(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", failFastJob(h, true, ""))
		h.must("job", "run", "--detach", failFastJob(h, true, `config {; run_for = "1ms"; exit_code = 1; }`))
		h.waitOutput("job status web", 0, "failed, rolled back")
		h.wantOutput("job wait --for healthy web", 1, "was rolled back")

		h.must("job", "run", failFastJob(h, true, ""))
		h.wantOutput("job wait --for healthy web", 0)
	})
}

func TestRunFollowsItsDeploymentThroughScaling(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const group = "count = 2\nupdate { min_healthy_time = \"20s\" }"
		h.must("job", "run", h.webJobFile(group, ""))
		h.must("job", "wait", "--for", "healthy", "web")

		var wg sync.WaitGroup
		defer wg.Wait()
		file := h.webJobFile(group, `env { V = "2" }`)
		wg.Go(func() {
			if x := h.run("job", "run", file); x.code != 0 || !strings.Contains(x.out, "continues as version 2") {
				t.Errorf("exit code %d:\n%s", x.code, x.all())
			}
		})
		time.Sleep(5 * time.Second)
		h.must("job", "scale", "web", "3")
	})
}
