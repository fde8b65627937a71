package sched

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// prune applies a new job and stops another in one step.
func (s scalingStory) prune(old string, j *state.Job) {
	at := state.JobAt{Namespace: "default", ID: old, JobModifyIndex: s.w.snap().Job("default", old).JobModifyIndex}
	s.w.must(state.ApplyJobs{Jobs: []state.AppliedJob{{Job: j}}, Stops: []state.JobAt{at}, Time: s.w.now})
	s.w.converge()
}

func TestRenamedJobWaitsForPrunedOne(t *testing.T) {
	for name, settings := range map[string]string{
		"stateless": "", "singleton": "", "volume": "volume=data", "bind mount": "mount=/data:/data",
		"named volume": "docker_volume=pg:/data", "system": "volume=data",
		"single writer": "volume=data access=single-node-single-writer",
	} {
		for _, then := range []string{"", "purge one; garbage", "disconnected a"} {
			t.Run(name+"/"+then, func(t *testing.T) {
				s := newScalingStory(t, "node a volumes=data drivers=fake,containerd")
				named := func(id string) *state.Job {
					j := s.job([]string{id}, [][]string{split(id + " " + settings)})
					if name == "system" {
						j.Type = state.JobTypeSystem
					}
					j.TaskGroups[0].Singleton = name == "singleton"
					return j
				}
				s.w.register(named("one"))
				s.run("decide; obey")

				s.prune("one", named("two"))
				s.prune("two", named("web"))
				s.run(then)
				s.w.converge()
				if placed := len(s.w.allocsNamed("web.web[0]")) > 0; placed != (name == "stateless") {
					t.Fatalf("while the old job is stopping: %q", s.show())
				}

				s.run("returns a; decide; obey; decide; obey")
				if len(s.w.allocsNamed("web.web[0]")) != 1 {
					t.Fatalf("after the old job has stopped: %q", s.show())
				}
			})
		}
	}
}

func TestRenamedJobFindsItsData(t *testing.T) {
	for _, volume := range []string{"volume=data", "docker_volume=pg:/data"} {
		for _, then := range []string{"obey", "obey; purge old", "purge old; obey"} {
			s := newScalingStory(t, "node a volumes=data drivers=fake,containerd; job old "+volume+"; decide; obey")
			s.run("node b volumes=data drivers=fake,containerd")

			s.prune("old", s.job(split(`web affinity="100 ${node.unique.name} = b" `+volume), nil))
			s.run(then + "; wait 100h; garbage; decide")
			if got := s.w.latest("web.web[0]").NodeID; got != "a" {
				t.Errorf("%s, %s: the job starts on node %s, without its data", volume, then, got)
			}

			s.run("obey; garbage")
			if then != "obey" && len(s.w.allocsNamed("old.old[0]")) > 0 {
				t.Errorf("%s, %s: the deleted job's allocation is never collected", volume, then)
			}
		}
	}
}

func TestRenamedGroupKeepsScaledAmounts(t *testing.T) {
	s := newScalingStory(t, "node a")
	j := s.vertical("web update=default")
	s.grow(s.planner(), j, state.ScaleMemory)

	j.TaskGroups[0].Name = "new"
	s.w.register(j)
	s.run("play 5s")
	if got := s.w.latest("web.new[0]").Resources.MemoryMB; got != 1000 {
		t.Errorf("got %d MiB, want 1000", got)
	}
}

func TestTasksOfOneGroupShareCapacity(t *testing.T) {
	s := newScalingStory(t, "node a mem=1400")
	j := s.vertical("web count=0")
	g := &j.TaskGroups[0]
	g.Count, g.Tasks = 1, append(g.Tasks, g.Tasks[0])
	g.Tasks[1].Name = "side"
	s.w.register(j)
	s.run("decide; obey")

	gp := s.planner()
	first, _ := s.grow(gp, j, state.ScaleMemory)
	from, unit := g.Tasks[1].Resources.Amount(state.ScaleMemory)
	second, _ := gp.Grant(state.ScaleTask{Namespace: "default", JobID: "web", Group: "web", Time: s.w.now,
		Resize: state.TaskResize{Task: "side", Resource: state.ScaleMemory, From: from, To: 1000, Unit: unit}})
	if first != 1000 || second != 400 {
		t.Errorf("got %d and %d MiB, want 1000 and 400", first, second)
	}
}

func TestRenamedSleepingGroup(t *testing.T) {
	s := newScalingStory(t, "node a")
	s.sleep(s.onDemand("", split("a update=default")))

	s.w.register(s.onDemand("", split("b update=default image=hang")))
	s.run("play 2s")
	s.wantServing(70, "v1")

	s.w.register(s.onDemand("", split("b update=default image=v2")))
	s.run("play 5s")
	s.wantServing(1, "v2")
}

func TestGroupHeldAtZero(t *testing.T) {
	s := newScalingStory(t, "node a")
	s.sleep(s.onDemand("update=default"))
	s.scaleGroups(0, state.ScaledByUser)
	if s.w.snap().ServiceSleeps(state.ServiceKey{Namespace: "default", Name: "web"}) {
		t.Error("a service that no request wakes is shown as sleeping")
	}

	s.w.register(s.onDemand("", split("new update=default")))
	if !pinnedAtZero(s.web(), "new", s.w.now) {
		t.Error("the rename has ended the override")
	}
}

func TestSleepingGroupIsNotUpdatedInPlace(t *testing.T) {
	for _, c := range []struct{ settings, path string }{{"", "/other"}, {"mem=20", "/"}} {
		s := newScalingStory(t, "node a")
		version := func(settings, path string) *state.Job {
			j := s.onDemand("update=default " + settings)
			j.TaskGroups[0].Services[0].Checks = checkedAt(path).Checks
			return j
		}
		s.sleep(version("", "/"))

		s.w.register(version(c.settings, c.path))
		s.w.converge()
		s.run("unhealthy web.web[0]; play 2s")
		s.wantServing(70, "v1")
		if !s.web().Rollout.Failed() {
			t.Errorf("%+v: %s", c, s.availability())
		}
	}
}

func TestDeploymentOfPlacementChange(t *testing.T) {
	for _, change := range []string{"dc=dc2", `constraint="${node.unique.name} = b"`} {
		for _, c := range []struct {
			update, then string
			want         []string // the deployments, newest first
		}{
			{"default", "play 10s", []string{"running", "successful"}},
			{"canary=1", "node b dc=dc2; play 10s", []string{"successful", "successful"}},
			{"default", "play 70s; node c; down a; play 5s", []string{"failed", "successful"}},
			{"auto_revert", "play 140s", []string{"successful", "failed", "successful"}},
		} {
			run := "job web count=2 update=" + c.update
			s := newScalingStory(t, "node a; "+run+"; play 3s; "+run+" "+change+"; "+c.then)
			s.wantServing(1, "v1", "v1")

			var got []string
			for d := range s.w.snap().Deployments(s.web()) {
				if !d.Rollout.Proven {
					got = append(got, d.Rollout.Status)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s, %+v: got %q", change, c, got)
			}
		}
	}
}

func TestUnprovenGroupReturnsAndFails(t *testing.T) {
	s := newScalingStory(t, "node a; node b")
	rename := func(group string) {
		s.w.register(s.job(split("web"), [][]string{split(group + " count=2 update=default mount=/var/log:/log")}))
	}
	rename("a image=v1")
	s.run("play 4s")
	rename("c image=v1")
	s.run("play 4s")

	rename("b image=hang")
	rename("c image=hang")
	s.run("play 80s")
	s.wantServing(1, "v1", "v1")
}
