package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
)

// rolloutRegions runs commands with a group of contexts for two clusters. That of eu is the current one.
type rolloutRegions struct {
	t      *testing.T
	eu, us *storyCluster

	nomadRegion string // NOMAD_REGION
}

func newRolloutRegions(t *testing.T) *rolloutRegions {
	t.Helper()
	r := &rolloutRegions{t: t}
	r.eu = newOpenStoryCluster(t, func(c *config.Config) { c.Region = "eu" })
	r.us = newOpenStoryCluster(t, func(c *config.Config) { c.Region = "us" })

	for name, h := range map[string]*storyCluster{"eu": r.eu, "us": r.us} {
		c := cli.SavedContext{Name: name, Address: "http://" + h.ready().addr, Region: name, Group: "prod"}
		if err := r.app(&lockedBuffer{}).WriteContext(c); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r *rolloutRegions) app(out *lockedBuffer) *cli.App {
	a := r.eu.app(strings.NewReader(""), out, out)
	a.Getenv = func(name string) string {
		return map[string]string{
			"XDG_CONFIG_HOME": r.eu.tmp, "DROVER_CONTEXT": "eu", "NOMAD_REGION": r.nomadRegion,
		}[name]
	}
	return a
}

// want runs a command, and checks its exit code and output.
func (r *rolloutRegions) want(command string, code int, texts ...string) {
	r.t.Helper()
	var out lockedBuffer
	got := execute(r.t.Context(), r.app(&out), strings.Fields(command))
	lacks := func(text string) bool { return !strings.Contains(out.String(), text) }
	if got != code || slices.ContainsFunc(texts, lacks) {
		r.t.Fatalf("%s: want exit code %d and %q, got %d:\n%s", command, code, texts, got, out.String())
	}
}

// wantReleases checks which release of the job each region has.
func (r *rolloutRegions) wantReleases(eu, us string) {
	r.t.Helper()
	for h, want := range map[*storyCluster]string{r.eu: eu, r.us: us} {
		got := ""
		if job, _, err := h.api.Job(r.t.Context(), "shop", api.QueryOptions{}); err == nil {
			got = job.Meta["release"]
		} else if !cli.IsNotFound(err) {
			r.t.Fatal(err)
		}
		if got != want {
			r.t.Fatalf("a region has release %q; want %q in eu and %q in us", got, eu, us)
		}
	}
}

// allocs returns the IDs of all allocations that the job has had in a region.
func (r *rolloutRegions) allocs(h *storyCluster) string {
	r.t.Helper()
	all, _, err := h.api.JobAllocations(r.t.Context(), "shop", api.QueryOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	return fmt.Sprint(cli.Names(all, func(x api.AllocListItem) string { return x.ID }))
}

// shopFile describes a release of a multiregion job. Its fields other than release are lines of the file.
type shopFile struct{ release, job, strategy, eu, us, update string }

const brokenRegion = `meta = { error = "no image" }`

func (r *rolloutRegions) file(f shopFile) string {
	update := fmt.Sprintf("update {\nmin_healthy_time = \"200ms\"\n%s\n}", f.update)
	if strings.Contains(f.job, "batch") {
		update = ""
	}
	return r.eu.file("shop.hcl", fmt.Sprintf(`job "shop" {
  %s
  meta = { release = %q, error = "" }
  multiregion {
    strategy { %s }
    region "eu" { %s }
    region "us" { %s }
  }
  group "g" {
    count = 0
    %s
    task "t" {
      driver = "fake"
      config {
        start_error   = "${NOMAD_META_error}"
        not_retryable = true
        run_for       = %q
      }
    }
  }
}`, f.job, f.release, f.strategy, f.eu, f.us, update, map[bool]string{true: "1ms", false: "1h"}[update == ""]))
}

func TestRolloutAcrossRegions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)

		file := r.file(shopFile{release: "1", eu: brokenRegion})
		r.want("job validate "+file, 0, "1 allocation in eu")
		r.want("job plan "+file, 1, "Region eu", "Region us")
		r.want("job run --detach "+file, 1, "require --region")
		r.want("apply -f "+file, 1, "drover job run")
		r.want("--region asia job run "+file, 1, "asia")
		r.want("--region asia job plan "+file, 255, "asia")
		r.want("job run "+file, 1, "no image", "not changed", "add --region eu")
		r.wantReleases("1", "")
		r.want("job status shop", 0, "missing")

		file = r.file(shopFile{release: "2", eu: "count = 0"})
		r.want("job run "+file, 0, "not verified", "version 0: healthy")
		before := r.allocs(r.us)
		r.want("job run "+file, 0, `us: Job "shop" is unchanged at version 0`)

		file = r.file(shopFile{release: "2"})
		r.want("--region eu job run --detach "+file, 0, "only region eu")
		r.want("job status shop", 0, "differs")
		r.want("job run "+file, 0, "version 1: healthy")
		if after := r.allocs(r.us); after != before {
			t.Errorf("a change in eu replaced the allocations in us: %s, then %s", before, after)
		}

		inspected := r.eu.file("us.json", r.us.must("job", "inspect", "shop"))
		r.want("job run "+inspected, 0, "unchanged at version 1")

		r.want("--region us job scale --detach shop 2", 0)
		r.want("job stop --detach shop", 0, "still runs in region us", "--region us")
		r.us.stop()
		r.want("job run "+r.file(shopFile{release: "3"}), 1, "region us", "No region was changed")
		r.want("job status shop", 0, "unknown", "stopped")
	})
}

func TestRolloutCoversTheRegionsOfTheFile(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)

		r.nomadRegion = "us" // as in a CI runner that is a task there
		r.want("job run "+r.file(shopFile{release: "1"}), 0)
		r.wantReleases("1", "1")
		r.nomadRegion = ""

		r.want("--region * job run "+r.file(shopFile{release: "2"}), 0)
		r.wantReleases("2", "2")

		const task = "task \"t\" { driver = \"fake\" }"
		r.want("--region * job run "+r.eu.file("one.hcl", "job \"one\" {\n"+task+"\n}"), 1, "no multiregion block")

		onlyEU := r.eu.file("eu.hcl", "job \"shop\" {\nmultiregion {\nregion \"eu\" {}\n}\n"+task+"\n}")
		r.want("job plan "+onlyEU, 1, "still runs in region us", "job stop --region us shop")
	})
}

func TestAPIRejectsUnexpandedJobs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newOpenStoryCluster(t).ready()
		const text = "job \"shop\" {\nmultiregion {\nregion \"global\" {}\n}\ntask \"t\" { driver = \"fake\" }\n}"
		job, diags := jobspecs.Parse(jobspecs.Source{Data: []byte(text)}, jobspecs.Inputs{})
		if job == nil {
			t.Fatal(diags)
		}

		_, planErr := h.api.PlanJobAs(t.Context(), &api.JobPlanRequest{Job: job}, api.QueryOptions{})
		_, runErr := h.api.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		for _, err := range []error{planErr, runErr} {
			if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "drover job run") {
				t.Errorf("got %v, want a refusal with a hint", err)
			}
		}
	})
}

func TestRolloutFailureStrategies(t *testing.T) {
	tier.Slow(t, "waits for many deployments")
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)
		run := func(f shopFile, code int, texts ...string) {
			t.Helper()
			f.update += "\nauto_revert = true"
			r.want("job run --fail-fast "+r.file(f), code, texts...)
		}
		run(shopFile{release: "1", strategy: "max_parallel = 2"}, 0)

		run(shopFile{release: "2", eu: brokenRegion}, 1, "not changed")
		r.wantReleases("1", "1")
		run(shopFile{release: "3", us: brokenRegion, strategy: `on_failure = "fail_all"`}, 1, "reverted to version")
		r.wantReleases("1", "1")
		run(shopFile{release: "4", eu: brokenRegion, strategy: `on_failure = "fail_local"`}, 1)
		r.wantReleases("1", "4")
		run(shopFile{release: "5", us: brokenRegion}, 1)
		r.wantReleases("5", "4")

		withoutDeployment := "job run " + r.file(shopFile{release: "6", eu: brokenRegion, update: "max_parallel = 0"})
		r.want(withoutDeployment, 1, "not changed")
		r.want(withoutDeployment, 1, "unchanged", "not changed")
		r.wantReleases("6", "4")
	})
}

func TestInterruptedRolloutResumes(t *testing.T) {
	tier.Slow(t, "waits for several deployments")
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)
		r.want("job run "+r.file(shopFile{release: "1", update: "canary = 1"}), 0)
		args := []string{"job", "run", r.file(shopFile{release: "2", update: "canary = 1"})}

		var first, second lockedBuffer
		exited := make(chan int, 1)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		go func() { exited <- execute(ctx, r.app(&first), args) }()
		r.eu.waitFor(&first, "eu: Waiting for the promotion")
		interrupt()
		if code := <-exited; code != cli.ExitInterrupted {
			t.Fatalf("exit code %d:\n%s", code, first.String())
		}
		r.wantReleases("2", "1")

		before := r.allocs(r.eu)
		go func() { exited <- execute(t.Context(), r.app(&second), args) }()
		r.eu.waitFor(&second, "eu: Waiting for the promotion")
		r.want("job promote shop", 0)
		r.us.waitFor(&second, "job promote --region us shop")
		r.want("job promote --region us shop", 0)
		if code := <-exited; code != 0 || r.allocs(r.eu) != before {
			t.Fatalf("exit code %d; allocations in eu: %s, then %s\n%s", code, before, r.allocs(r.eu), second.String())
		}
		r.wantReleases("2", "2")
	})
}

func TestRolloutOfBatchJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)
		r.want("job run "+r.file(shopFile{release: "1", job: `type = "batch"`}), 0, "registered")
		r.want("--region us job wait --for complete shop", 0)

		r.want("job run "+r.file(shopFile{release: "1", job: `type = "batch"`, eu: "count = 2"}), 0,
			"us: The job already finished")

		r.want("job stop --purge shop", 0)
		r.want("job run "+r.file(shopFile{release: "2"}), 1, "region us", "cannot change the type")
		r.wantReleases("", "1")

		file := r.eu.file("one.hcl", `job "one" {
  region = "us"
  group "g" {
    service {
      port   = "80"
      export = ["eu", "us"]
    }
    task "t" { driver = "fake" }
  }
}`)
		r.want("job run --detach "+file, 0, `region "eu", which is not paired`, "--region us")
		r.us.must("job", "status", "one")
	})
}

func TestRolloutTimeoutIsNotAFailedDeployment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRolloutRegions(t)

		r.want("job run --timeout 1ms "+r.file(shopFile{release: "1"}), 1, "version 0: not healthy yet when --timeout")
		r.wantReleases("1", "")
	})
}
