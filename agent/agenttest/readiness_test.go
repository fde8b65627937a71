package agenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// TestReadyAfterReboot checks that an allocation whose first probe after a reboot passes becomes an endpoint again. An
// allocation that starts slowly is not an endpoint until its health check passes in the new run.
func TestReadyAfterReboot(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		slow := siteJob("slow", 1, "/")
		slow.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "20s"
		s.deploy(slow)
		s.deploy(siteJob("fast", 3, "/"))
		for _, n := range s.Nodes {
			n.Die()
		}
		for _, n := range s.Nodes {
			n.Restart()
		}
		time.Sleep(15 * time.Second)
		s.Always(time.Second, s.endpoints("fast", 3, 3))
		s.Always(time.Second, s.endpoints("slow", 0, 0))
		s.Eventually(20*time.Second, s.endpoints("slow", 1, 1))
	})
}

// TestUnchangedChecksKeepTheirStatus checks that a health check keeps passing when a tag is added, its interval
// changes, and a preceding check is removed.
func TestUnchangedChecksKeepTheirStatus(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := siteJob("web", 3, "/")
		service := &j.TaskGroups[0].Services[0]
		service.Checks[0].SuccessBeforePassing = 3
		other := service.Checks[0]
		other.Name, other.Path = "other", "/other"
		service.Checks = []state.ServiceCheck{other, service.Checks[0]}
		s.deploy(j)
		service.Tags = []string{"new"}
		service.Checks = service.Checks[1:]
		service.Checks[0].Interval = 20 * time.Second
		s.register(j)
		s.Always(time.Minute, s.endpoints("web", 3, 3))
		if d := s.waitDeployment(via, "web", time.Second); d.Status != state.RolloutSuccessful {
			t.Errorf("deployment: %+v", d)
		}
		s.wantCounts("web", 3, 3)
	})
}

// TestChangedCheckRollsOut checks that a changed health check replaces one allocation at a time, that a failing check
// is reverted, and that neither takes an endpoint out of service.
func TestChangedCheckRollsOut(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	withSite(t, func(t *testing.T, s *website, via *Node) {
		version := func(path string) *state.Job {
			j := siteJob("web", 3, path)
			u := &j.TaskGroups[0].Update
			u.AutoRevert = true
			u.HealthyDeadline = time.Minute
			u.ProgressDeadline = 2 * time.Minute
			return j
		}
		s.deploy(version("/"))
		for _, step := range []struct {
			path    string
			version uint64
		}{{"/missing", 2}, {"/other", 3}} {
			s.register(version(step.path))
			s.Always(3*time.Minute, s.endpoints("web", 3, 4))
			d := s.waitDeployment(via, "web", time.Second)
			if d.Status != state.RolloutSuccessful || d.JobVersion != step.version {
				t.Fatalf("after %s: %+v", step.path, d)
			}
			s.Always(time.Second, s.endpoints("web", 3, 3))
		}
		for _, a := range s.live("web") {
			if a.JobVersion != 3 {
				t.Errorf("%s has version %d, want 3", a.Name, a.JobVersion)
			}
		}
		s.wantCounts("web", 3, 3+1+3)
	})
}

// TestRestartsShareTheBudget checks that concurrent queued restarts, a variable change and allocation stops never take
// down more than max_parallel allocations of a slowly starting service.
func TestRestartsShareTheBudget(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := withConfig(siteJob("web", 3, "/"), state.ChangeRestart, `{{ with nomadVar "app/web" }}{{ .v }}{{ end }}`)
		j.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "6s"
		j.TaskGroups[0].Update.MaxSurge = new(0)
		s.putVariable("app/web", "one")
		s.deploy(j)
		queue := func() {
			for _, a := range s.live("web") {
				if _, err := via.API.QueueRestart(t.Context(), a.ID, "", time.Hour, api.WriteOptions{}); err != nil {
					t.Fatal(err)
				}
			}
		}
		queue()
		time.Sleep(time.Minute)
		s.wantCounts("web", 2, 6)

		queue()
		s.putVariable("app/web", "two")
		for _, a := range s.live("web") {
			if _, err := via.API.StopAllocation(t.Context(), a.ID, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		s.Always(3*time.Minute, s.endpoints("web", 2, 4))
		s.Eventually(time.Second, s.configured("web", "two", 3))
		s.locked(func() {
			if got := s.minServing["web"]; got != 2 {
				t.Errorf("the service was down to %d servers, want 2", got)
			}
		})
	})
}

// TestRestartDeregistersFirst checks that a task without a health check is removed from its service for shutdown_delay
// before it is stopped.
func TestRestartDeregistersFirst(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := withConfig(siteJob("web", 1, "/"), state.ChangeRestart, `{{ with nomadVar "app/web" }}{{ .v }}{{ end }}`)
		j.TaskGroups[0].Services[0].Checks = nil
		j.TaskGroups[0].Tasks[0].ShutdownDelay = 10 * time.Second
		s.putVariable("app/web", "one")
		s.deploy(j)
		s.putVariable("app/web", "two")
		s.Eventually(2*time.Second, s.endpoints("web", 0, 0))
		s.Always(9*time.Second, s.configured("web", "one", 1))
		s.Eventually(5*time.Second, s.configured("web", "two", 1))
		s.Eventually(2*time.Second, s.endpoints("web", 1, 1))
	})
}

// TestBadVariableReachesOneAllocation checks that a value that breaks the service reaches only one allocation, although
// the check interval is longer than min_healthy_time. The corrected value reaches all allocations.
func TestBadVariableReachesOneAllocation(t *testing.T) {
	for _, mode := range []string{state.ChangeRestart, state.ChangeSignal} {
		t.Run(mode, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *website, via *Node) {
				s.putVariable("app/web", "one")
				s.deploy(withConfig(siteJob("web", 3, "/"), mode, `{{ with nomadVar "app/web" }}{{ .v }}{{ end }}`))
				s.putVariable("app/web", "bad")
				time.Sleep(6 * time.Minute)
				s.Always(time.Second, s.configured("web", "one", 2))
				s.Always(time.Second, s.endpoints("web", 2, 2))
				s.putVariable("app/web", "two")
				s.Eventually(2*time.Minute, s.configured("web", "two", 3))
			})
		})
	}
}

// TestVariablesDuringDeployment checks that a changed variable reaches both the old version and a canary that is
// waiting for promotion.
func TestVariablesDuringDeployment(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := withConfig(siteJob("web", 2, "/"), state.ChangeRestart, `{{ with nomadVar "app/web" }}{{ .v }}{{ end }}`)
		j.TaskGroups[0].Update.Canary = 1
		s.putVariable("app/web", "one")
		s.deploy(j)
		j.TaskGroups[0].Tasks[0].Env["WORK"] = "2"
		s.register(j)
		s.Eventually(time.Minute, s.configured("web", "one", 3))
		s.putVariable("app/web", "two")
		s.Eventually(time.Minute, s.configured("web", "two", 3))
	})
}

// TestTemplatesTrackDependencies checks that a template from a file is rendered again when its variable changes, that a
// listing reflects created and purged variables, and that a task that is waiting for a variable starts within a second
// of its creation.
func TestTemplatesTrackDependencies(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		s.putVariable("users/a", "")
		s.deploy(withConfig(siteJob("list", 1, "/"), state.ChangeRestart,
			`{{ range nomadVarList "users" }}{{ .Path }};{{ end }}`))
		s.putVariable("users/b", "")
		s.Eventually(5*time.Second, s.configured("list", "users/a;users/b;", 1))
		if _, err := via.API.DeleteVariable(t.Context(), "users/a", nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		s.Eventually(5*time.Second, s.configured("list", "users/b;", 1))

		j := withConfig(siteJob("own", 1, "/"), state.ChangeRestart, "")
		task := &j.TaskGroups[0].Tasks[0]
		task.Templates[0].SourcePath = "local/source"
		task.Templates = append([]state.Template{{
			DestPath: "local/source", ChangeMode: state.ChangeNoop, Perms: "0644", LeftDelim: "[[", RightDelim: "]]",
			EmbeddedTmpl: `{{ with nomadVar (print "nomad/" "jobs/" (env "NOMAD_JOB_ID")) }}{{ .v }}{{ end }}`,
		}}, task.Templates...)
		s.register(j)
		time.Sleep(2 * time.Minute)
		s.putVariable("nomad/jobs/own", "one")
		s.Eventually(time.Second, s.configured("own", "one", 1))
		s.putVariable("nomad/jobs/own", "two")
		s.Eventually(5*time.Second, s.configured("own", "two", 1))
	})
}

// TestServiceChangesReachEveryReader checks that the templates of two jobs on the same nodes both track a service, and
// ignore a brief failure of its health check.
func TestServiceChangesReachEveryReader(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		db := siteJob("db", 1, "/")
		db.TaskGroups[0].Services[0].Checks[0].Interval = time.Second
		s.deploy(db)
		readers := []string{"first", "second"}
		for _, id := range readers {
			s.deploy(withConfig(siteJob(id, 3, "/"), state.ChangeRestart, `{{ len (service "db") }}`))
		}
		fail := func(failing bool) {
			s.locked(func() {
				for w := range s.running {
					w.failing = failing && w.job == "db"
				}
			})
		}
		fail(true)
		s.Eventually(3*time.Second, s.endpoints("db", 0, 0))
		fail(false)
		time.Sleep(time.Minute)
		for _, id := range readers {
			s.wantCounts(id, 3, 3)
		}
		db.TaskGroups[0].Count = 2
		s.register(db)
		for _, id := range readers {
			s.Eventually(time.Minute, s.configured(id, "2", 3))
			s.wantCounts(id, 2, 6)
		}
	})
}

// TestTemplateListsOwnService checks that slowly starting peers that list each other stop restarting once all are
// listed.
func TestTemplateListsOwnService(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := withConfig(siteJob("peer", 3, "/"), state.ChangeRestart,
			`{{ range service "peer" }}{{ .Port }} {{ end }}`)
		j.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "15s"
		s.register(j)
		time.Sleep(5 * time.Minute)
		s.Always(5*time.Minute, s.endpoints("peer", 3, 3))
		s.locked(func() {
			for w := range s.running {
				if len(strings.Fields(w.config)) != 3 {
					t.Errorf("a peer has the configuration %q, want three ports", w.config)
				}
			}
		})
	})
}

// TestOneShotTasksDoNotAffectChecks checks that a failing poststart task that is first in its group does not affect the
// group's health check, and that a poststop task whose variable is missing is skipped.
func TestOneShotTasksDoNotAffectChecks(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := siteJob("web", 1, "/")
		g := &j.TaskGroups[0]
		announce := g.Tasks[0]
		announce.Name = "announce"
		announce.Lifecycle = &state.Lifecycle{Hook: state.HookPoststart}
		announce.Env = map[string]string{"START_DELAY": "1h"}
		announce.Config = map[string]any{"run_for": "1s", "exit_code": 1}
		announce.RestartPolicy.Attempts = 100
		missing := withConfig(Job("web", 1), state.ChangeNoop, `{{ with nomadVar "app/none" }}{{ end }}`)
		last := missing.TaskGroups[0].Tasks[0]
		last.Name = "last"
		last.Lifecycle = &state.Lifecycle{Hook: state.HookPoststop}
		g.Tasks = []state.Task{announce, g.Tasks[0], last}
		s.register(j)
		s.Eventually(5*time.Second, s.endpoints("web", 1, 1))
		s.Always(time.Minute, s.endpoints("web", 1, 1))

		g.Count = 0
		s.register(j)
		s.Eventually(15*time.Second, func() error {
			all, err := s.Allocs(via, "web")
			if err != nil || all[0].ClientStatus != state.ClientComplete {
				return fmt.Errorf("the allocation has not completed: %+v, %w", all, err)
			}
			events := all[0].TaskStates["last"].Events
			if got := events[len(events)-1].Message; !strings.HasPrefix(got, "skipped: ") {
				return fmt.Errorf("the poststop task's last event is %q", got)
			}
			return nil
		})
	})
}

// TestJobsThatListEachOther checks that, of two jobs whose templates list each other, a voluntary restart of one does
// not trigger a restart loop.
func TestJobsThatListEachOther(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		for id, other := range map[string]string{"a": "b", "b": "a"} {
			j := withConfig(siteJob(id, 1, "/"), state.ChangeRestart, `{{ len (service "`+other+`") }}`)
			j.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "10s"
			j.TaskGroups[0].Services[0].Checks[0].Interval = time.Second
			s.register(j)
		}
		time.Sleep(2 * time.Minute)
		for _, id := range []string{"a", "b"} {
			s.wantCounts(id, 0, 2)
			s.Eventually(time.Second, s.configured(id, "1", 1))
		}
	})
}

// TestInitialStatusAppliesToFirstRun checks that initial_status does not make a restarted allocation ready.
func TestInitialStatusAppliesToFirstRun(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := siteJob("web", 3, "/")
		j.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "8s"
		j.TaskGroups[0].Services[0].Checks[0].InitialStatus = state.CheckPassing
		s.deploy(j)
		for _, a := range s.live("web") {
			if _, err := via.API.QueueRestart(t.Context(), a.ID, "", time.Hour, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		s.wantCounts("web", 2, 6)
	})
}

// TestStopDuringRestartUpdatesTemplates checks that templates stop listing an allocation that is stopped during a
// restart, although the set of endpoints does not change.
func TestStopDuringRestartUpdatesTemplates(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		db := siteJob("db", 2, "/")
		db.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "20s"
		s.deploy(db)
		s.deploy(withConfig(siteJob("app", 1, "/"), state.ChangeRestart, `{{ len (service "db") }}`))
		for _, a := range s.live("db") {
			if a.Index != 1 {
				continue
			}
			if _, err := via.API.RestartAllocation(t.Context(), a.ID, "", api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		s.Always(15*time.Second, s.configured("app", "2", 1))
		db.TaskGroups[0].Count = 1
		s.register(db)
		s.Eventually(15*time.Second, s.configured("app", "1", 1))
	})
}

// TestBudgetOfPartlyReadyAllocations checks that the disruption budget still protects a service when a second service
// of the group fails in all allocations, both for a variable change and for a deployment.
func TestBudgetOfPartlyReadyAllocations(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, via *Node) {
		j := withConfig(siteJob("web", 3, "/"), state.ChangeRestart, `{{ with nomadVar "app/web" }}{{ .v }}{{ end }}`)
		g := &j.TaskGroups[0]
		g.Tasks[0].Env["START_DELAY"] = "6s"
		g.Update.MaxSurge = new(0)
		g.Update.HealthyDeadline = 30 * time.Second
		g.Migrate.HealthyDeadline = 30 * time.Second
		g.Services = append(g.Services, siteJob("metrics", 1, "/missing").TaskGroups[0].Services...)
		s.putVariable("app/web", "one")
		s.register(j)
		s.Eventually(time.Minute, s.endpoints("web", 3, 3))
		s.locked(func() { s.minServing["web"] = 3 })
		s.putVariable("app/web", "two")
		s.Eventually(2*time.Minute, s.configured("web", "two", 3))
		s.Eventually(10*time.Second, s.endpoints("web", 3, 3))
		s.wantCounts("web", 2, 6)

		g.Services, g.Tasks[0].Env["WORK"] = g.Services[:1], "2"
		s.register(j)
		if d := s.waitDeployment(via, "web", 3*time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("deployment: %+v", d)
		}
		s.wantCounts("web", 2, 9)
	})
}
