package images

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const tag = "example.com/app:1"

func build(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// follows makes a job a healthy service with automatic updates that runs build 1.
func follows(j *state.Job) {
	g := &j.TaskGroups[0]
	g.Tasks[0].Config = map[string]any{"image": tag + "@" + build("1")}
	g.Update = state.UpdateStrategy{
		MaxParallel: 1, HealthCheck: state.HealthChecks, NewerImages: state.NewerImagesAuto, ImageAge: time.Hour,
	}
	groups := map[string]state.GroupRollout{"main": {Best: 1}}
	j.Rollout = &state.Rollout{Status: state.RolloutSuccessful, Groups: groups}
}

// moved gives the job a tag that moved to build 2 an hour ago.
func moved(edit func(*state.ImageCheck)) st.Change {
	return func(c *st.Cluster) {
		follows(c.Job)
		c.Alloc.Health = state.HealthHealthy
		row := &state.ImageCheck{
			Namespace: "default", Tag: tag, Digest: build("2"), Since: c.Now - int64(time.Hour),
			Older: []string{build("1")},
		}
		if edit != nil {
			edit(row)
		}
		c.Add(row)
	}
}

func movedAnd(change st.Change) st.Change { return st.All(moved(nil), change) }

func image(name string) st.Change {
	return movedAnd(func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config["image"] = name })
}

func job(edit func(*state.Job)) st.Change { return movedAnd(func(c *st.Cluster) { edit(c.Job) }) }

func source(text string) st.Change {
	row := &state.VersionSubmission{Namespace: "default", JobID: "db", Submission: state.Submission{Source: text}}
	return movedAnd(st.Row(row))
}

// emptyGroup adds a copy of the job's group that has a count of 0.
func emptyGroup(edit func(*state.TaskGroup)) st.Change {
	return job(func(j *state.Job) {
		g := j.TaskGroups[0]
		g.Name, g.Count, g.Volumes = "other", 0, nil
		edit(&g)
		j.TaskGroups = append(j.TaskGroups, g)
	})
}

// scaledToZero adds an empty group whose count has been changed to 0.
func scaledToZero(by string) st.Change {
	return st.All(emptyGroup(func(*state.TaskGroup) {}), func(c *st.Cluster) {
		c.Job.Scaled = map[string]state.GroupScale{"other": {Events: []state.ScalingEvent{{From: 1, By: by}}}}
	})
}

// emptyGroupWithData adds an empty group that has an image and keeps data.
func emptyGroupWithData(image string, scaling *state.Scaling) st.Change {
	return emptyGroup(func(g *state.TaskGroup) {
		g.Tasks = []state.Task{g.Tasks[0]}
		g.Tasks[0].Config = map[string]any{"image": image + "@" + build("1")}
		g.EphemeralDisk.Sticky, g.Scaling = true, scaling
	})
}

func imageVolume(c *st.Cluster) {
	c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
		"main": {State: state.TaskRunning, StartedAt: 1, ImageVolumes: state.ImageVolumesKept},
	})
}

func TestNewer(t *testing.T) {
	st.Check(t, nil, func(c *st.Cluster) int { return len(Newer(c.Snapshot(), c.Job)) }, st.Cases[int]{
		1: {
			"moved":             moved(nil),
			"tag in the source": source(tag),
			"periodic":          job(func(j *state.Job) { j.Type, j.Periodic = state.JobTypeBatch, &state.Periodic{} }),
		},
		0: {
			"current":                   image(tag + "@" + build("2")),
			"deployed after the check":  image(tag + "@" + build("3")),
			"unpinned":                  image(tag),
			"digest in the source":      source(tag + "@" + build("1")),
			"imported":                  movedAnd(st.Row(&state.Image{Digest: build("1"), Removed: true})),
			"tag of an imported image":  movedAnd(st.Row(&state.Image{Digest: build("4"), Names: []string{tag}})),
			"ignored":                   job(func(j *state.Job) { j.TaskGroups[0].Update.NewerImages = "ignore" }),
			"stopped":                   job(func(j *state.Job) { j.Stop = true }),
			"batch":                     job(func(j *state.Job) { j.Type = state.JobTypeBatch }),
			"job of a scheduled group":  job(func(j *state.Job) { j.ScheduleOf = "web" }),
			"row of another namespace":  moved(func(r *state.ImageCheck) { r.Namespace = "other" }),
			"digest without a tag name": st.All(moved(toLatest), setImage("example.com/app@"+build("1"))),
		},
	})
}

func toLatest(r *state.ImageCheck) { r.Tag = "example.com/app:latest" }

func setImage(name string) st.Change {
	return func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config["image"] = name }
}

func TestNextJob(t *testing.T) {
	updating := func(age time.Duration, by string) st.Change {
		return movedAnd(func(c *st.Cluster) {
			other := c.AddJob("web")
			follows(other)
			other.Rollout.Status, other.SubmittedBy, other.SubmitTime = state.RolloutRunning, by, c.Now-int64(age)
		})
	}
	inStack := func(paused string) st.Change {
		return st.All(job(func(j *state.Job) { j.Stack = "shop" }),
			st.Row(&state.StackSource{Namespace: "default", Name: "shop", Paused: paused}))
	}
	scheduled := func(age time.Duration) st.Change {
		return emptyGroup(func(g *state.TaskGroup) { g.Schedule, g.Update.ImageAge = &state.GroupSchedule{}, age })
	}

	sleeps := &state.Scaling{Max: 1, Enabled: true, Policy: &state.ScalingPolicy{}}
	ineligible := movedAnd(func(c *st.Cluster) { c.Node("a").Eligibility = state.NodeIneligible })

	isNext := func(c *st.Cluster) bool { return new(CheckSchedule).NextJob(c.Snapshot(), c.Now) != nil }
	st.Check(t, nil, isNext, st.Cases[bool]{
		true: {
			"due":                     moved(nil),
			"scheduled group":         scheduled(0),
			"sleeping group":          emptyGroupWithData(tag, sleeps),
			"declared with 0":         emptyGroup(func(*state.TaskGroup) {}),
			"edited to 0":             scaledToZero(state.ScaledByJob),
			"0 of another image":      emptyGroupWithData("example.com/tool:1", nil),
			"no data on that node":    st.All(ineligible, st.Stateless),
			"followed stack":          inStack(""),
			"a user deploys another":  updating(0, "ann"),
			"another update is stuck": updating(time.Hour, UpdateActor),
		},
		false: {
			"too young":               moved(func(r *state.ImageCheck) { r.Since++ }),
			"endless wait":            job(func(j *state.Job) { j.TaskGroups[0].Update.ImageAge = math.MaxInt64 }),
			"another group's wait":    scheduled(2 * time.Hour),
			"stopped group":           scaledToZero(state.ScaledByUser),
			"0 with data":             emptyGroupWithData(tag, nil),
			"0 that nothing wakes":    emptyGroupWithData(tag, &state.Scaling{Max: 1}),
			"last check has failed":   moved(func(r *state.ImageCheck) { r.Error = "down" }),
			"notify":                  job(func(j *state.Job) { j.TaskGroups[0].Update.NewerImages = "" }),
			"tried":                   job(func(j *state.Job) { j.TriedImages = []string{tag + "@" + build("2")} }),
			"deploying":               job(func(j *state.Job) { j.Rollout.Status = state.RolloutRunning }),
			"failed":                  job(func(j *state.Job) { j.Rollout.Status = state.RolloutFailed }),
			"never stable":            job(func(j *state.Job) { j.Rollout.Groups = nil }),
			"a replica is missing":    job(func(j *state.Job) { j.TaskGroups[0].Count = 2 }),
			"node down":               movedAnd(st.Down("a")),
			"data on ineligible node": ineligible,
			"paused stack":            inStack("user"),
			"data in a VOLUME":        movedAnd(imageVolume),
			"another update":          updating(time.Minute, UpdateActor),
		},
	})
}

func TestNothingToCheck(t *testing.T) {
	pinned := func(c *st.Cluster) { follows(c.Job) }
	st.Check(t, nil, func(c *st.Cluster) bool { return NothingToCheck(c.Snapshot()) }, st.Cases[bool]{
		true: {
			"no pinned tag": st.All(pinned, setImage(tag)),
			"ignored":       st.All(pinned, func(c *st.Cluster) { c.Job.TaskGroups[0].Update.NewerImages = "ignore" }),
			"passive":       movedAnd(st.Passive),
		},
		false: {"pinned tag": pinned, "a row to delete": image(tag)},
	})
}

func TestPostpone(t *testing.T) {
	c, s := st.New(t, moved(nil)), new(CheckSchedule)
	s.Postpone(c.Job, c.Now)
	if s.NextJob(c.Snapshot(), c.Now+int64(retryInterval)-1) != nil {
		t.Error("a refused update is retried at once")
	}
	if s.NextJob(c.Snapshot(), c.Now+int64(retryInterval)) == nil || len(s.retryAt) > 0 {
		t.Error("a refused update is not retried")
	}
}

func TestObstacle(t *testing.T) {
	failingFor := func(d time.Duration) st.Change {
		return moved(func(r *state.ImageCheck) { r.Error, r.FailingSince = "down", r.Since+int64(time.Hour-d) })
	}
	refused := func(id string) st.Change {
		return moved(func(r *state.ImageCheck) { r.Refusals = map[string]string{id: "wrong architecture"} })
	}

	hasObstacle := func(c *st.Cluster) bool { return UpdateObstacle(c.Snapshot(), c.Job, c.Now) != "" }
	st.Check(t, nil, hasObstacle, st.Cases[bool]{
		true: {
			"two days": failingFor(warnAfter), "refused": refused("db"), "VOLUME": movedAnd(imageVolume),
			"nothing to follow": image(tag), "stopped group": scaledToZero(state.ScaledByUser),
		},
		false: {
			"moved": moved(nil), "less than two days": failingFor(warnAfter - 1), "another job": refused("web"),
			"stopped": job(func(j *state.Job) { j.Stop = true }), "passive": st.All(refused("db"), st.Passive),
			"declared with 0": emptyGroup(func(*state.TaskGroup) {}),
			"stopped group, nothing due": st.All(scaledToZero(state.ScaledByUser), func(c *st.Cluster) {
				c.Job.TaskGroups[1].Update.ImageAge = 2 * time.Hour
			}),
		},
	})
}

// registry records checks of the job's tag, an hour apart.
type registry struct {
	*testing.T
	snap *state.Snapshot
	job  *state.Job
	now  int64
}

func newRegistry(t *testing.T) *registry {
	c := st.New(t, func(c *st.Cluster) { follows(c.Job) })
	return &registry{t, c.Snapshot(), c.Job, c.Now}
}

func (r *registry) store(rows []state.ImageCheck) (written bool) {
	next, result := r.snap.With(r.snap.Index()+1, r.snap.LeadTerm(),
		state.RecordImageChecks{Term: r.snap.LeadTerm(), Put: rows, Time: r.now})
	if err, failed := result.(error); failed {
		r.Fatal(err)
	}
	r.snap = next
	return len(rows) > 0
}

// check records a build, or a failure for "".
func (r *registry) check(digit string) (written bool) {
	r.now += int64(time.Hour)
	result := CheckResult{Use: Pinned(r.job)[0], Error: strings.Repeat("é", 1000)}
	if digit != "" {
		result.Newest, result.Error = build(digit), ""
	}
	return r.store(RecordChecks(r.snap, []CheckResult{result}, r.now))
}

func TestRecord(t *testing.T) {
	r := newRegistry(t)
	start := r.now
	for i, step := range []struct {
		build   string
		written bool
		newer   string // the build, and the hour in which it was first seen
	}{
		{"1", true, ""}, {"1", false, ""},
		{"2", true, "2 3"}, {"2", false, "2 3"},
		{"", true, "2 3"}, {"", false, "2 3"}, {"2", true, "2 3"},
		{"3", true, "3 8"},
		{"1", true, ""},
	} {
		written, newer := r.check(step.build), ""
		for _, n := range Newer(r.snap, r.job) {
			newer = fmt.Sprintf("%c %.0f", n.Newest[7], time.Duration(n.Since-start).Hours())
		}
		if written != step.written || newer != step.newer {
			t.Errorf("check %d: written %t and newer %q, want %+v", i+1, written, newer, step)
		}
		if row := r.snap.ImageCheck("default", tag); len(row.Error) > maxErrorBytes {
			t.Errorf("check %d stored an error of %d bytes", i+1, len(row.Error))
		}
	}
}

func TestRefusalLastsUntilTheTagMoves(t *testing.T) {
	r := newRegistry(t)
	r.check("2")
	refuse := func() bool { return r.store(RefuseUpdate(r.snap, Newer(r.snap, r.job), errors.New("no"))) }
	if !refuse() || refuse() || r.check("2") || Newer(r.snap, r.job)[0].Refusal != "no" {
		t.Errorf("a refusal is not stored exactly once: %+v", Newer(r.snap, r.job))
	}
	r.check("3")
	if Newer(r.snap, r.job)[0].Refusal != "" {
		t.Error("the refusal applies to the next build")
	}
}

func TestOneAnnouncementADay(t *testing.T) {
	r := newRegistry(t)
	var hours []int
	for hour := range 80 {
		r.check(fmt.Sprint(min(hour/5, 3) + 1)) // moves in the hours 5, 10 and 15
		if r.store(Announce(r.snap, r.now)) {
			hours = append(hours, hour)
		}
		if kept := len(UnusedChecks(r.snap, "default", nil, r.now)) == 0; kept != (hour >= 5 && hour < 53) {
			t.Errorf("hour %d: an unused row is kept: %t", hour, kept)
		}
	}
	if want := []int{5, 29}; !slices.Equal(hours, want) {
		t.Errorf("announced in the hours %v, want %v", hours, want)
	}
	if rows := UnusedChecks(r.snap, "default", Pinned(r.job), r.now); len(rows) > 0 {
		t.Errorf("a row in use is deleted: %v", rows)
	}
}

func TestScheduleSurvivesElections(t *testing.T) {
	c := st.New(t, st.Row(&state.Namespace{Name: "default"}))
	snap := c.Snapshot()
	for name, term := range map[string]struct {
		length, outage time.Duration
		least, most    int // checks in ten days
	}{
		"one leader":            {240 * time.Hour, 0, 40, 41},
		"elections every hour":  {time.Hour, 0, 40, 81},
		"constant elections":    {10 * time.Minute, 0, 40, 122},
		"up for an hour of day": {time.Hour, 23 * time.Hour, 9, 20},
	} {
		checks, lastEntry := 0, c.Now
		for start := c.Now; start < c.Now+int64(240*time.Hour); start += int64(term.length + term.outage) {
			s := NewCheckSchedule(lastEntry, start)
			lastEntry = start // an idle leader writes only when it is elected
			for date := start + int64(CheckTick); date <= start+int64(term.length); date += int64(CheckTick) {
				checks += len(s.DueNamespaces(snap, date))
			}
		}
		if checks < term.least || checks > term.most {
			t.Errorf("%s: %d checks, want %d to %d", name, checks, term.least, term.most)
		}
	}

	s := NewCheckSchedule(c.Now, c.Now)
	s.DueNamespaces(snap, c.Now+int64(1000*time.Hour))
	s.DueNamespaces(snap, c.Now)
	if len(s.DueNamespaces(snap, c.Now+int64(checkInterval))) != 1 {
		t.Error("a clock that was corrected postpones the checks")
	}
}
