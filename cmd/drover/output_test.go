package main

import (
	"context"
	"strings"
	"sync"
	"testing"
)

// TestWatch runs `job status -w` while a job is registered and stopped, and then interrupts it.
func TestWatch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var out, errOut lockedBuffer
		var code int
		var wg sync.WaitGroup
		wg.Go(func() {
			code = execute(ctx, h.app(strings.NewReader(""), &out, &errOut), []string{"job", "status", "-w"})
		})
		h.waitFor(&out, "No jobs found.")
		h.must("job", "run", "testdata/web.hcl")
		h.waitFor(&out, "web")
		h.waitFor(&out, "running")
		h.must("job", "stop", "web")
		h.waitFor(&out, "dead (stopped)")
		cancel()
		wg.Wait()
		if code != 0 || errOut.String() != "" {
			t.Errorf("exit %d, %s", code, errOut.String())
		}
		if n := strings.Count(out.String(), "Submit Date"); n != 1 {
			t.Errorf("the header was printed %d times:\n%s", n, out.String())
		}
	})
}
