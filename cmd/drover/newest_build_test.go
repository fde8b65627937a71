package main

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

func buildDigest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

func (h *storyCluster) push(digit string) { h.machine.Publish("example.com/app:1", buildDigest(digit)) }

func (h *storyCluster) stopRegistry() {
	h.machine.Hook(func(op string, _ runtime.TaskID) error {
		if op == fake.OpResolve {
			return errors.New("the registry is down")
		}
		return nil
	})
}

// wantDigests checks the first digit of the digest of each group of a job.
func (h *storyCluster) wantDigests(id, want string) {
	h.t.Helper()
	j, _, err := h.api.Job(h.t.Context(), id, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}

	got := ""
	for _, g := range j.TaskGroups {
		got += strings.TrimPrefix(g.Tasks[0].ImageDigest(), "sha256:")[:1]
	}
	if got != want {
		h.t.Errorf("job %s has the builds %s, want %s", id, got, want)
	}
}

func pullingGroup(name, digest string, forcePull bool) string {
	return fmt.Sprintf(`
  group %q {
    task "t" {
      driver = "fake"
      config {
        image      = "example.com/app:1%s"
        force_pull = %t
      }
    }
  }
`, name, digest, forcePull)
}

func TestRestartTakesTheNewestBuild(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("0")
		h.push("1")
		h.must("job", "run", h.file("web.hcl", `job "web" {`+pullingGroup("asks", "", true)+
			pullingGroup("plain", "", false)+pullingGroup("written", "@"+buildDigest("0"), true)+"}"))

		h.push("2")
		h.must("job", "scale", "web", "asks", "2")
		time.Sleep(time.Minute) // until the version is stable
		h.must("job", "restart", "--group", "plain", "web")
		h.wantDigests("web", "110")

		h.wantOutput("job restart web", 0, "Deploying the newest build as version 2", "Restarting 2 allocations")
		h.wantDigests("web", "210")
		h.waitAllocs("web", 4, "running")
		h.must("job", "revert", "web")
		h.wantDigests("web", "110")
		h.must("job", "restart", "--reschedule", "web")
		h.wantDigests("web", "210")

		time.Sleep(time.Minute) // until the replaced allocations have stopped
		h.push("3")
		h.stopRegistry()
		h.wantOutput("job restart web", 0, "keeps its digest", "Restarting 4 allocations")
		h.wantDigests("web", "210")
	})
}

func TestRunsTakeTheNewestBuild(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		blocks := map[string]string{"cron": `periodic { crons = ["* * * * *"] }`, "call": "parameterized {}"}
		for id, block := range blocks {
			text := fmt.Sprintf("job %q {\n  type = \"batch\"\n  %s%s}", id, block, pullingGroup("g", "", true))
			h.must("job", "run", h.file(id+".hcl", text))
		}
		wantRun := func(prefix, digit, reason string) {
			t.Helper()
			runs, _, err := h.api.Jobs(t.Context(), api.QueryOptions{Prefix: prefix})
			if err != nil || len(runs) == 0 {
				t.Fatalf("runs of %s: %v, %v", prefix, runs, err)
			}
			id := runs[len(runs)-1].ID
			h.wantDigests(id, digit)
			h.wantOutput("job status "+id, 0, reason)
		}

		h.push("2")
		time.Sleep(70 * time.Second)
		wantRun("cron/", "2", "")
		h.must("job", "dispatch", "--detach", "call")
		wantRun("call/", "2", "")

		h.stopRegistry()
		time.Sleep(70 * time.Second)
		wantRun("cron/", "2", "keeps its digest")
		h.wantOutput("job periodic force --detach cron", 0, "keeps its digest")
	})
}

func TestSlowRegistryFailsNoRunOrRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		h.must("job", "run", h.file("web.hcl", `job "web" {`+pullingGroup("g", "", true)+"}"))
		h.must("job", "run", h.file("call.hcl", "job \"call\" {\n  type = \"batch\"\n  parameterized {}"+
			pullingGroup("g", "", true)+"}"))
		delay := func(d time.Duration) {
			h.machine.Hook(func(op string, _ runtime.TaskID) error {
				if op == fake.OpResolve {
					time.Sleep(d)
				}
				return nil
			})
		}

		h.push("2")
		delay(4 * time.Second)
		h.wantOutput("job dispatch --detach call", 0, "keeps the recorded build")
		h.wantOutput("job restart web", 0, "Deploying the newest build")
		h.wantDigests("call", "2")

		h.push("3")
		delay(7 * time.Second)
		h.wantOutput("job dispatch --detach call", 0, "keeps the recorded build")
		h.wantOutput("job restart web", 0, "keeps its digest")
		time.Sleep(time.Minute) // until the hooks have returned
		h.wantDigests("call", "2")
	})
}

func TestRestartReplacesABuildThatDoesNotRun(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		h.machine.Hook(func(op string, _ runtime.TaskID) error {
			if op == fake.OpStart {
				return errors.New("the build is broken")
			}
			return nil
		})
		h.must("job", "run", "--detach", h.file("web.hcl", `job "web" {`+pullingGroup("g", "", true)+"}"))
		time.Sleep(5 * time.Second) // until the task waits for its next attempt

		h.push("2")
		h.machine.Hook(func(string, runtime.TaskID) error { return nil })
		h.wantOutput("job restart web", 0, "Deploying the newest build")
		h.wantDigests("web", "2")
	})
}

func TestRestartSaysThatItKeepsAnOlderBuild(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		text := "job \"web\" {\n  update { canary = 1 }" + pullingGroup("g", "", true) + "}"
		h.must("job", "run", h.file("web.hcl", text))

		h.push("2")
		pull := func() *api.JobRegisterResponse {
			resp, err := h.api.PullJob(t.Context(), "web", &api.JobPullRequest{}, api.WriteOptions{})
			if err != nil {
				t.Error(err)
				return &api.JobRegisterResponse{}
			}
			return resp
		}
		var both sync.WaitGroup
		both.Go(func() { pull() }) // a concurrent change must not fail the other
		pull()
		both.Wait()

		time.Sleep(time.Minute) // until the canary awaits its promotion
		if got := pull().Warnings; len(got) != 1 || !strings.Contains(got[0], "keep an older build") {
			t.Errorf("got the warnings %q", got)
		}

		h.push("3")
		h.must("operator", "scheduler", "set-config", "--reject-job-registration")
		if got := pull(); got.Changed || len(got.Warnings) == 0 {
			t.Errorf("while registrations are paused: got %+v", got)
		}
	})
}
