package agenttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// dataHistory changes the job "db", and models what a revert with data must then do by default.
type dataHistory struct {
	*releaseLog
	releases int
	current  string // the release that serves, or that a rollback tries to start
	down     bool

	// These describe the moment before the latest update at which the job last served.
	target, targetData string
	targetVersion      uint64
	undoable           bool // an update has run with a snapshot since, and nothing has been restored
}

// withDataHistory starts a first release. A release that has run before does not start after "bad!" has migrated.
func withDataHistory(t *testing.T, f func(h *dataHistory)) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.Nodes[1].Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
			file, _ := os.ReadFile(filepath.Join(spec.Volumes[0].Source, "data"))
			data, release := string(file), spec.Env["RELEASE"]
			if strings.Contains(data, release) && strings.Contains(data[strings.LastIndex(data, "+r"):], "!") {
				return nil, errors.New("unknown schema")
			}

			r := &releaseRun{log: l, spec: spec}
			r.write("+")
			if strings.HasPrefix(release, "bad") {
				return nil, errors.New("the release is broken")
			}
			return r, nil
		})

		l.deploy(releaseJob("db", "r00", "pg"))
		f(&dataHistory{releaseLog: l, current: "r00"})
	})
}

func (h *dataHistory) job() *api.JobView {
	j, _, err := h.via.API.Job(h.t.Context(), "db", api.QueryOptions{})
	h.check(err)
	return j
}

func (h *dataHistory) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *dataHistory) update(kind string) {
	if !h.down {
		h.target, h.targetData, h.targetVersion = h.current, h.data("pg", ""), h.job().Version
		h.undoable = false
	}

	h.releases++
	prefix := map[string]string{"failing": "bad", "breaking": "bad!"}[kind]
	release := fmt.Sprintf("%sr%02d", prefix, h.releases)
	job := releaseJob("db", release, "pg")
	g := &job.TaskGroups[0]
	g.Update.HealthyDeadline, g.Update.ProgressDeadline = 30*time.Second, time.Minute

	switch kind {
	case "good":
		h.current, h.down, h.undoable = release, false, true
	case "unlisted":
		h.current, h.down, h.undoable = release, false, true
		g.Update.Snapshot = nil
	case "unplaced":
		g.Tasks[0].Resources.MemoryMB = 1 << 20
	default:
		h.down, h.undoable = h.down || kind == "breaking", true
	}
	h.submit(h.via, job)
	time.Sleep(2 * time.Minute)
}

// undo reverts the job with its data twice, of which at most the first may have an effect.
func (h *dataHistory) undo() {
	_, err := h.revertData("db")
	if !h.undoable {
		h.wantRefusal(err, "")
		return
	}

	h.check(err)
	h.awaitRestore("pg", state.RestoreDone)
	h.settle("db")
	h.wantData("pg", "", h.targetData+"-"+h.target+"+"+h.target)
	h.current, h.down, h.undoable = h.target, false, false

	_, err = h.revertData("db")
	h.wantRefusal(err, "has already been restored")
}

func (h *dataHistory) do(step string) {
	h.t.Log(step)
	ctx, w := h.t.Context(), api.WriteOptions{}
	switch {
	case step == "undo":
		h.undo()
	case step == "revert" && h.target != "" && h.target != h.current:
		h.check(errOfResponse(h.via.API.RevertJob(ctx, "db", h.targetVersion, nil, w)))
		h.current = h.target
		h.settle("db")
	case step == "scale" && !h.down:
		for count := range 2 {
			h.check(errOfResponse(h.via.API.ScaleJob(ctx, "db", h.job().TaskGroups[0].Name, count, w)))
			time.Sleep(30 * time.Second)
		}
	case step != "revert" && step != "scale":
		h.update(step)
	}
}

func errOfResponse(_ *api.JobRegisterResponse, err error) error { return err }

func runDataHistory(t *testing.T, steps string) {
	t.Run(steps, func(t *testing.T) {
		withDataHistory(t, func(h *dataHistory) {
			for step := range strings.FieldsSeq(steps + " undo") {
				h.do(step)
			}
		})
	})
}

func TestRevertDataUndoesTheLatestUpdate(t *testing.T) {
	tier.Slow(t, "runs 8 clusters")
	for _, steps := range []string{
		"failing", "good revert", "good unplaced", "good unlisted", "unlisted revert", "failing good",
		"breaking breaking failing breaking good", "good scale scale scale scale",
	} {
		runDataHistory(t, steps)
	}
}

func TestRevertDataAfterRandomHistories(t *testing.T) {
	tier.Slow(t, "runs 12 clusters")
	all := strings.Fields("good failing breaking unplaced unlisted revert scale undo")
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		var steps []string
		for range 6 {
			steps = append(steps, all[r.IntN(len(all))])
		}
		runDataHistory(t, strings.Join(steps, " "))
	}
}

func TestRevertDataNamesEarlierAttempts(t *testing.T) {
	tier.Slow(t, "deploys four failing releases")
	withDataHistory(t, func(h *dataHistory) {
		for range 4 {
			h.do("failing")
		}

		overview, err := h.via.API.Overview(h.t.Context())
		h.check(err)
		if text := fmt.Sprintf("%+v", overview); !strings.Contains(text, "drover job revert --data db 0") {
			h.t.Errorf("health has %s", text)
		}

		notes := fmt.Sprint(h.mustRevertData("db").Notes)
		if !strings.Contains(notes, "versions 7 to 8") || !strings.Contains(notes, "drover job revert --data db 0") {
			h.t.Errorf("the notes are %s", notes)
		}
		h.awaitRestore("pg", state.RestoreDone)
		h.settle("db")

		_, err = h.revertData("db")
		h.wantRefusal(err, "drover job revert --data db 0  # snapshot update-db-1, ")
		h.mustRevertData("db", 0)
		h.awaitRestore("pg", state.RestoreDone)
		h.settle("db")
		h.wantData("pg", "", "+r00-r00+r00")
	})
}

// Without auto_revert, no version records that the old tasks have served again.
func TestRevertDataKeepsWritesAfterAFallback(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		for _, release := range []string{"a", "bad", "stop", "b"} {
			job := releaseJob("db", release, "pg")
			g := &job.TaskGroups[0]
			g.Update.AutoRevert, g.Update.NoFallback = false, false

			// The versions may share the volume, and the other writer rules out an automatic restore.
			shared := g.Volumes["pg"]
			shared.AccessMode = "single-node-multi-writer"
			g.Volumes["pg"] = shared
			if release == "bad" {
				l.addIdleWriter("pg")
			}

			if release != "stop" {
				l.submit(l.via, job)
			} else if _, err := l.via.API.StopJob(t.Context(), "db", false, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Minute)
		}

		want := strings.TrimSuffix(l.data("pg", ""), "+b") + "+a"
		if resp := l.mustRevertData("db"); resp.Version != 0 || !strings.HasSuffix(want, "+bad+a-a+a") {
			t.Errorf("the target is version %d, with %q", resp.Version, want)
		}
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("pg", "", want)
	})
}

func TestRevertDataOfASharedDatabase(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg"))
		for _, release := range []string{"1", "2"} {
			for _, id := range []string{"shop", "blog"} {
				job := releaseJob(id, release)
				job.TaskGroups[0].Update.Snapshot = &[]string{"pg"}
				l.deploy(job)
			}
		}

		if notes := fmt.Sprint(l.mustRevertData("shop").Notes); !strings.Contains(notes, `"blog" also takes`) {
			t.Errorf("the notes are %s", notes)
		}
		l.awaitRestore("pg", state.RestoreDone)
		_, err := l.revertData("blog")
		l.wantRefusal(err, "has already been restored")
	})
}

func TestRevertDataRefusesAnUnclearStepBack(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		for _, release := range []string{"a", "b", "a"} {
			l.deploy(releaseJob("db", release, "pg"))
		}
		_, err := l.revertData("db")
		l.wantRefusal(err, "it is unclear")
	})
}
