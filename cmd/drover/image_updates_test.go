package main

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

const otherTag = "example.com/db:1"

// twoGroups returns a job whose group app runs example.com/app:1, and whose group db runs otherTag.
func twoGroups(appUpdate, dbUpdate string) string {
	group := func(name, image, update string) string {
		return fmt.Sprintf(`
  group %q {
    update {
      %s
    }
    task "t" {
      driver = "fake"
      config { image = %q }
    }
  }
`, name, update, image)
	}
	return `job "shop" {` + group("app", "example.com/app:1", appUpdate) + group("db", otherTag, dbUpdate) + "}"
}

func (h *storyCluster) allocOfGroup(job, group string) (id string) {
	h.t.Helper()
	allocs, _, err := h.api.JobAllocations(h.t.Context(), job, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, a := range allocs {
		if a.TaskGroup == group && a.DesiredStatus == "run" {
			id += a.ID
		}
	}
	return id
}

func TestJobUpdateChangesOnlyTheMovedTag(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		h.machine.Publish(otherTag, buildDigest("7"))
		file := h.file("shop.hcl", twoGroups("", ""))
		h.must("apply", "-f", file, "--stack", "shop", "--yes")
		h.must("job", "scale", "shop", "app", "2")
		db := h.allocOfGroup("shop", "db")
		h.wantOutput("image outdated", 0, "No job has a tag that has moved")
		h.wantOutput("job update shop", 0, "already has the newest builds")

		h.push("2")
		h.wantOutput("image outdated", 0, "shop", "example.com/app:1", "22222222", "manual")
		h.wantOutput("job status", 0, "newer image available")
		h.wantOutput("job status shop", 0, "Newer Images", "drover job update shop")
		h.pipe("n\n", "job update shop", 1, "nothing was updated")
		h.wantDigests("shop", "17")

		h.pipe("y\n", "job update shop", 0, `Group "db": 1 unchanged`)
		h.wantDigests("shop", "27")
		h.waitAllocs("shop", 3, "running")
		h.wantOutput("job inspect --hcl shop", 0, `image = "example.com/app:1"`)
		h.wantOutput("stack status shop", 0, "took the newest build of example.com/app:1")
		if out := h.must("job", "status"); strings.Contains(out, "newer") {
			t.Errorf("the notice remains:\n%s", out)
		}

		h.must("stack", "revert", "shop", "--yes")
		h.wantDigests("shop", "17")
		h.must("job", "update", "shop", "--yes")
		app := h.allocOfGroup("shop", "app")
		h.must("apply", "-f", file, "--stack", "shop", "--yes")
		if app != h.allocOfGroup("shop", "app") || db != h.allocOfGroup("shop", "db") {
			t.Error("a group was replaced although its image is unchanged")
		}

		h.stopRegistry()
		h.wantOutput("image outdated", 1, "unknown", "could not be checked: the registry is down")
		h.wantOutput("job update shop --yes", 1, "may not be up to date", "the registry is down")
		h.must("job", "stop", "shop")
		h.wantOutput("job update shop --yes", 1, "is stopped")
	})
}

func TestJobUpdateRefusesAnOutdatedPlan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		h.must("job", "run", h.file("web.hcl", `job "web" {`+pullingGroup("g", "", false)+"}"))
		h.push("2")
		plan, err := h.api.PlanJobUpdate(t.Context(), "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		update := func(index uint64, pin api.ImagePin) error {
			req := &api.JobUpdateRequest{JobID: "web", JobModifyIndex: index, Pins: []api.ImagePin{pin}}
			_, err := h.api.UpdateJob(t.Context(), req, api.WriteOptions{})
			return err
		}

		foreign := plan.Pins[0]
		foreign.Image = otherTag
		if err := update(plan.JobModifyIndex, foreign); !errors.Is(err, api.ErrConflict) {
			t.Errorf("another image: %v, want a conflict", err)
		}
		h.must("job", "scale", "web", "2")
		if err := update(plan.JobModifyIndex, plan.Pins[0]); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a changed job: %v, want a conflict", err)
		}
		h.wantDigests("web", "1")
	})
}

type quietProgram struct{}

func (quietProgram) Signal(syscall.Signal) {}
func (quietProgram) Close()                {}

// crashingCluster returns a cluster with the builds 1 and 7 for twoGroups, in which build 0 exits at once.
func crashingCluster(t *testing.T) *storyCluster {
	h := newStoryCluster(t).ready()
	h.machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
		if strings.HasSuffix(fmt.Sprint(spec.Config["image"]), "0") {
			return nil, errors.New("crashed")
		}
		return quietProgram{}, nil
	})
	h.push("1")
	h.machine.Publish(otherTag, buildDigest("7"))
	return h
}

// awaitAutomaticUpdate moves the tag of the group app, and waits until a deployment and its rollback would have ended.
func (h *storyCluster) awaitAutomaticUpdate(digit string) {
	h.push(digit)
	h.must("image", "outdated")
	time.Sleep(4 * time.Minute)
}

// withVolume lets the group db of twoGroups write to the pool volume "data".
func withVolume(text string) string {
	text = strings.Replace(text, `group "db" {`, `group "db" {
    volume "data" {
      type     = "host"
      source   = "data"
      capacity = "64MiB"
    }`, 1)
	return strings.Replace(text, `config { image = "`+otherTag, `volume_mount {
        volume      = "data"
        destination = "/data"
      }
      config { image = "`+otherTag, 1)
}

const (
	autoImages = "newer_images = \"auto\"\n"
	autoData   = autoImages + "revert_data = true\nsnapshot = [\"data\"]\nmin_healthy_time = \"0s\""
)

func TestAutomaticUpdateDoesNotRevertOntoMigratedData(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		h.must("job", "run", h.file("shop.hcl", withVolume(twoGroups(autoImages, autoData))))
		time.Sleep(time.Minute)

		h.machine.Publish(otherTag, buildDigest("8"))
		h.awaitAutomaticUpdate("0")
		h.wantOutput("job status shop", 0, "v1 failed", "drover job revert --data shop")
		h.wantDigests("shop", "08")

		// Nor does a user's change that fails as well, even with auto_revert in the other group.
		for _, update := range []string{autoImages + "max_surge = 0", "auto_revert = true\nfail_fast = true"} {
			h.wantOutput("job run "+h.file("shop.hcl", withVolume(twoGroups(update, autoData))), 1)
			time.Sleep(2 * time.Minute)
			h.wantDigests("shop", "08")
		}
	})
}

func TestSecondWriterHoldsAutomaticUpdates(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		h.must("job", "run", h.file("shop.hcl", withVolume(twoGroups("", autoData))))
		backup := strings.Replace(withVolume(twoGroups("", "")), `"shop"`, `"backup"`, 1)
		h.must("job", "run", "--detach", h.file("backup.hcl", backup))
		h.must("job", "stop", "backup")
		time.Sleep(time.Minute)

		h.machine.Publish(otherTag, buildDigest("8"))
		h.awaitAutomaticUpdate("1")
		h.wantDigests("shop", "17")
		h.wantOutput("health", 0, "not updated automatically", `"backup"`)
		h.wantOutput("image outdated", 0, "automatic, due")

		h.must("job", "stop", "--purge", "backup")
		time.Sleep(4 * time.Minute)
		h.wantDigests("shop", "18")
	})
}

func TestFailedUpdateDoesNotRepeatTheOldMigration(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		var mu sync.Mutex
		var migrations, served string // builds
		h.machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
			mu.Lock()
			defer mu.Unlock()
			image := fmt.Sprint(spec.Config["image"])
			switch build := image[len(image)-1:]; {
			case spec.Env["MIGRATES"] != "":
				migrations += build
				time.AfterFunc(time.Second, func() { _ = h.machine.Exit(spec.ID, runtime.Exit{}) })
			case build == "0":
				return nil, errors.New("crashed")
			default:
				served += build
			}
			return quietProgram{}, nil
		})

		// These are the settings of a Compose project.
		h.push("1")
		h.must("job", "run", h.file("shop.hcl", `job "shop" {
  update {
    newer_images = "auto"
    no_fallback  = true
    max_surge    = 0
  }
  group "migrate" {
    restart { on_failure = true }
    task "t" {
      driver = "fake"
      config { image = "example.com/app:1" }
      env { MIGRATES = "1" }
    }
  }
  group "web" {
    update { fall_back_together = true }
    depends_on {
      group     = "migrate"
      condition = "completed"
    }
    task "t" {
      driver = "fake"
      config { image = "example.com/app:1" }
    }
  }
}`))
		time.Sleep(time.Minute)
		h.awaitAutomaticUpdate("0")

		mu.Lock()
		defer mu.Unlock()
		if migrations != "10" || served != "11" {
			t.Errorf("the builds %s have migrated and %s have served, want 10 and 11", migrations, served)
		}
	})
}

func TestStackRevertSkipsAFailedUpdate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		h.must("apply", "-f", h.file("shop.hcl", twoGroups(`newer_images = "auto"`, "")), "--stack", "shop", "--yes")
		time.Sleep(time.Minute)
		h.awaitAutomaticUpdate("0")
		h.push("2")
		h.must("job", "update", "shop", "--yes")
		h.wantDigests("shop", "27")

		h.must("stack", "revert", "shop", "--yes")
		time.Sleep(4 * time.Minute)
		h.wantDigests("shop", "17")
	})
}

func TestJobUpdateReachesScheduledGroups(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		scheduled := strings.Replace(pullingGroup("report", "", false), "task ",
			"count = 0\nschedule { cron = \"@daily\" }\ntask ", 1)
		h.must("job", "run", h.file("web.hcl", `job "web" {`+pullingGroup("g", "", false)+scheduled+"}"))
		time.Sleep(time.Minute)

		h.push("2")
		h.wantOutput("job update web-report --yes", 1, "drover job update web")
		h.must("job", "update", "web", "--yes")
		time.Sleep(time.Minute)
		h.wantDigests("web-report", "2")
	})
}

func TestAutoOverridesNoFallbackOnlyInItsGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		const asInCompose = "no_fallback = true\nmax_surge = 0\n"
		h.must("job", "run", h.file("shop.hcl", twoGroups(asInCompose+`newer_images = "auto"`, asInCompose)))
		time.Sleep(time.Minute)

		h.awaitAutomaticUpdate("0")
		h.wantDigests("shop", "17")
		h.wantOutput("job status shop", 0, "v1 failed, rolled back", "tried before")
		h.wantOutput("audit", 0, "image-update")

		// The database may have migrated its data.
		h.machine.Publish(otherTag, buildDigest("8"))
		h.wantOutput("job update shop --yes", 1)
		time.Sleep(2 * time.Minute)
		h.wantDigests("shop", "08")
	})
}

func TestSubmissionDeploysADigestThatWasTried(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		file := h.file("shop.hcl", twoGroups(autoImages, ""))
		for _, build := range []string{"1", "2", "1"} {
			h.push(build)
			h.must("job", "run", "--pin=required", file)
			h.wantDigests("shop", build+"7")
		}
	})
}

func TestStackRevertAfterAnAutomaticUpdateNeedsAVersion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		h.must("apply", "-f", h.file("shop.hcl", withVolume(twoGroups("", autoData))), "--stack", "shop", "--yes")
		time.Sleep(time.Minute)
		h.machine.Publish(otherTag, buildDigest("8"))
		h.awaitAutomaticUpdate("1")

		h.wantOutput("stack revert shop --yes", 1, "version 1 is an automatic update", "--to 0")
		h.wantOutput("stack revert shop --data --yes", 1, "version 1 is an automatic update")
		h.wantDigests("shop", "18")

		h.wantOutput("stack revert shop --to 0 --yes", 0, `group "db" of job "shop" gets another image`, "--data")
		h.wantDigests("shop", "17")
	})
}

func TestAdviceUndoesAFailedAutomaticUpdateOfAStack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		file := h.file("shop.hcl", withVolume(twoGroups(autoImages, autoData)))
		h.must("apply", "-f", file, "--stack", "shop", "--yes")
		time.Sleep(time.Minute)
		h.machine.Publish(otherTag, buildDigest("8"))
		h.awaitAutomaticUpdate("0")

		h.wantOutput("job status shop", 0, "v1 failed", "drover stack revert --data shop")
		h.wantOutput("stack revert --data shop --yes", 0, `snapshot "update-shop-1"`)
		h.wantDigests("shop", "17")
	})
}

func TestRepeatedJobUpdateReportsTheFailure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := crashingCluster(t)
		h.must("job", "run", h.file("shop.hcl", twoGroups("", "")))
		h.push("0")
		h.must("job", "update", "shop", "--yes", "--detach")
		h.wantOutput("job update shop --yes", 1, "already has the newest builds")

		time.Sleep(15 * time.Minute)
		h.wantOutput("job update shop --yes", 1, "version 1 has failed")
	})
}
