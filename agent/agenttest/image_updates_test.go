package agenttest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

const movingTag = "example.com/app:main"

// tagWatch is a cluster whose jobs follow movingTag. The build "broken" exits at once.
type tagWatch struct {
	*Cluster
	builds  map[string]string // by image
	queries atomic.Int32
	onQuery atomic.Pointer[func() error]

	mu      sync.Mutex
	started []string // builds
}

func withMovingTag(t *testing.T, servers int, f func(t *testing.T, w *tagWatch)) {
	inBubble(t, Options{Servers: servers, Alerts: true}, func(t *testing.T, c *Cluster) {
		w := &tagWatch{Cluster: c, builds: map[string]string{}}
		for _, build := range []string{"broken", "3", "2", "1"} {
			w.builds[c.pushImage(movingTag, build)] = build
		}
		for _, n := range c.Nodes {
			n.Machine.Launch(w.launch)
			n.Machine.Hook(w.hook)
		}
		time.Sleep(5 * time.Second) // until the feature level has risen
		f(t, w)
	})
}

func (w *tagWatch) launch(spec runtime.TaskSpec) (fake.Program, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	build := w.builds[fmt.Sprint(spec.Config["image"])]
	w.started = append(w.started, build)
	if build == "broken" {
		return nil, errors.New("crashed")
	}
	return idleProgram{}, nil
}

func (w *tagWatch) hook(op string, _ runtime.TaskID) error {
	if op != fake.OpResolve {
		return nil
	}
	w.queries.Add(1)
	if w.onQuery.Load() != nil {
		return (*w.onQuery.Load())()
	}
	return nil
}

// deploy pins and runs a job with some settings in its update block.
func (w *tagWatch) deploy(id, update string) {
	w.t.Helper()
	w.submit(w.Leader(), w.pinned(id, update))
	time.Sleep(time.Minute)
}

func (w *tagWatch) pinned(id, update string) *state.Job {
	job := parsedJob(w.t.(*testing.T), fmt.Appendf(nil, `job %q {
  update {
    %s
  }
  task "t" {
    driver = "fake"
    config { image = %q }
  }
}`, id, update, movingTag))

	resp, err := w.Leader().API.PinJobs(w.t.Context(), &api.JobPinRequest{Jobs: []*state.Job{job}})
	if err != nil {
		w.t.Fatal(err)
	}
	api.ApplyPins(job, resp.Pins[0])
	return job
}

// advance moves all clocks forward, and leaves time for a check, an update and its rollback.
func (w *tagWatch) advance(d time.Duration) {
	for _, n := range w.Nodes {
		n.Skew.Add(int64(d))
	}
	time.Sleep(4 * time.Minute)
}

func (w *tagWatch) job(id string) *api.JobView {
	w.t.Helper()
	j, _, err := w.Leader().API.Job(w.t.Context(), id, api.QueryOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	return j
}

// want checks the builds of all versions of a job, oldest first.
func (w *tagWatch) want(id, want string) {
	w.t.Helper()
	resp, _, err := w.Leader().API.JobVersions(w.t.Context(), id, api.QueryOptions{})
	if err != nil {
		w.t.Fatal(err)
	}

	var got []string
	for _, v := range slices.Backward(resp.Versions) {
		got = append(got, w.builds[v.TaskGroups[0].Tasks[0].Config["image"].(string)])
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("job %s has had the builds %v, want %s; newer images: %+v", id, got, want, w.job(id).NewerImages)
	}
}

func (w *tagWatch) warnings() (texts []string) {
	w.t.Helper()
	o, err := w.Leader().API.Overview(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	for _, p := range slices.Concat(o.Problems, o.Warnings) {
		if p.Subject.Type == "job" {
			texts = append(texts, p.What+": "+p.Why)
		}
	}
	return texts
}

func (w *tagWatch) electAnother() {
	old := w.Leader()
	old.Crash()
	time.Sleep(10 * time.Second)
	old.Restart()
	w.WaitReady(time.Minute)
}

const autoUpdate = `newer_images = "auto"`

func TestMovedTagIsAnnouncedOnceADay(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", "")
		w.deploy("wiki", "")
		w.deploy("quiet", `newer_images = "ignore"`)
		w.job("shop") // fills the cache

		w.pushImage(movingTag, "2")
		w.queries.Store(0)
		w.advance(7 * time.Hour)
		if n := w.job("shop").NewerImages; len(n) != 1 || w.builds[movingTag+"@"+n[0].Newest] != "2" {
			t.Errorf("newer images: %+v, want build 2", n)
		}
		if n := w.queries.Load(); n > 2 || len(w.warnings()) > 0 {
			t.Errorf("%d queries, and the warnings %q", n, w.warnings())
		}

		w.pushImage(movingTag, "3")
		w.advance(6 * time.Hour)
		w.Eventually(0, w.received("", "firing newer-images"))
		text := w.Alerts.Messages()[0].Text
		if !strings.Contains(text, "shop") || !strings.Contains(text, "wiki") || strings.Contains(text, "quiet") {
			t.Errorf("the notification is %q", text)
		}

		w.advance(18 * time.Hour)
		w.advance(24 * time.Hour)
		w.Eventually(0, w.received("", "firing newer-images", "firing newer-images"))
		if want := []string{"1", "1", "1"}; !slices.Equal(w.started, want) {
			t.Errorf("started the builds %v, want %v", w.started, want)
		}
	})
}

func TestImageChecksFollowTheInterval(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", "")
		w.advance(7 * time.Hour)

		index := w.Leader().agent.Self().Stats["state"]["index"]
		w.queries.Store(0)
		time.Sleep(6 * time.Hour)
		if now := w.Leader().agent.Self().Stats["state"]["index"]; now != index || w.queries.Load() != 1 {
			t.Errorf("six hours took %d queries, and moved the log from %s to %s", w.queries.Load(), index, now)
		}
	})
}

func TestAutomaticUpdateWaitsForImageAge(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate+"\nimage_age = \"72h\"")
		w.pushImage(movingTag, "2")
		w.advance(7 * time.Hour)
		w.advance(71*time.Hour + 30*time.Minute)
		w.want("shop", "1")

		// The push comes after the last scheduled check, unless that falls into this half hour.
		w.pushImage(movingTag, "3")
		w.advance(30 * time.Minute)
		w.advance(71 * time.Hour)
		w.want("shop", "1")

		w.advance(time.Hour)
		w.want("shop", "1 3")
		if j := w.job("shop"); j.SubmittedBy != "image-update" || len(j.NewerImages) > 0 {
			t.Errorf("submitted by %q, with the newer images %+v", j.SubmittedBy, j.NewerImages)
		}
	})
}

func TestCrashingImageIsTriedOnce(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withMovingTag(t, 3, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate)
		w.pushImage(movingTag, "broken")
		w.advance(7 * time.Hour)
		w.want("shop", "1 broken 1")

		w.electAnother()
		w.advance(7 * time.Hour)
		w.want("shop", "1 broken 1")

		w.pushImage(movingTag, "2")
		w.electAnother()
		w.advance(6 * time.Hour)
		w.want("shop", "1 broken 1 2")
	})
}

func TestRevertOfAnImageLasts(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate)
		w.pushImage(movingTag, "2")
		w.advance(7 * time.Hour)
		if _, err := w.Leader().API.RevertJob(t.Context(), "shop", 0, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		w.advance(7 * time.Hour)
		w.want("shop", "1 2 1")
		if n := w.job("shop").NewerImages; len(n) != 1 || !n[0].Tried {
			t.Errorf("newer images: %+v, want one that was tried", n)
		}
	})
}

func TestAutomaticUpdateKeepsAConcurrentSubmission(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate)
		w.pushImage(movingTag, "3")
		later := w.pinned("shop", autoUpdate)
		w.pushImage(movingTag, "2")
		if _, err := w.Leader().API.OutdatedImages(t.Context(), api.QueryOptions{}); err != nil {
			t.Fatal(err)
		}

		// The job is submitted while the leader confirms build 2.
		w.onQuery.Store(new(func() error {
			w.onQuery.Store(nil)
			return w.Run(w.Leader(), later)
		}))
		time.Sleep(5 * time.Minute)
		w.want("shop", "1 3")
	})
}

func TestJobsAreUpdatedOneAtATime(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		for _, id := range []string{"a", "b"} {
			w.submit(w.Leader(), w.pinned(id, autoUpdate+"\nmin_healthy_time = \"2m\""))
		}
		time.Sleep(3 * time.Minute)
		w.pushImage(movingTag, "2")
		w.advance(7 * time.Hour)
		time.Sleep(3 * time.Minute)

		w.want("b", "1 2")
		if gap := time.Duration(w.job("b").SubmitTime - w.job("a").SubmitTime); gap < 2*time.Minute {
			t.Errorf("the second update started %s after the first", gap)
		}
	})
}

func TestUnreachableRegistryIsReportedAfterTwoDays(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate)
		w.deploy("wiki", "")
		w.pushImage(movingTag, "2")
		w.onQuery.Store(new(func() error { return errors.New("the registry is down") }))
		w.advance(7 * time.Hour)
		w.advance(47 * time.Hour)
		if len(w.warnings()) > 0 {
			t.Errorf("early warnings: %q", w.warnings())
		}

		w.advance(time.Hour)
		if got := w.warnings(); len(got) != 1 || !strings.Contains(got[0], "the registry is down") {
			t.Errorf("warnings: %q", got)
		}
		w.want("shop", "1")

		w.onQuery.Store(nil)
		w.advance(6 * time.Hour)
		if len(w.warnings()) > 0 {
			t.Errorf("remaining warnings: %q", w.warnings())
		}
		w.want("shop", "1 2")
	})
}

func TestRefusedUpdateIsReportedAndRetried(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate)
		w.pushImage(movingTag, "2")
		w.setScheduler(api.SchedulerConfigRequest{RejectJobRegistration: true})
		w.advance(7 * time.Hour)
		if got := w.warnings(); len(got) != 1 || !strings.Contains(got[0], "rejects job registrations") {
			t.Errorf("warnings: %q", got)
		}

		w.setScheduler(api.SchedulerConfigRequest{})
		w.advance(time.Hour)
		w.want("shop", "1 2")
	})
}

func (w *tagWatch) setScheduler(req api.SchedulerConfigRequest) {
	w.t.Helper()
	req.SchedulerAlgorithm = state.AlgorithmBinPack
	if _, err := w.Leader().API.SetSchedulerConfig(w.t.Context(), req, nil, api.WriteOptions{}); err != nil {
		w.t.Fatal(err)
	}
}

func TestImageChecksCanBeTurnedOff(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", autoUpdate+"\nimage_age = \"1h\"")
		w.pushImage(movingTag, "2")
		w.advance(7 * time.Hour)

		w.setScheduler(api.SchedulerConfigRequest{ImageChecks: new(false)})
		w.setScheduler(api.SchedulerConfigRequest{MemoryOversubscriptionEnabled: true}) // as an older client sends it
		w.queries.Store(0)
		w.advance(7 * time.Hour)
		w.want("shop", "1")
		if n := w.job("shop").NewerImages; len(n) > 0 || w.queries.Load() > 0 {
			t.Errorf("%d queries, and the newer images %+v", w.queries.Load(), n)
		}

		w.setScheduler(api.SchedulerConfigRequest{ImageChecks: new(true)})
		time.Sleep(time.Minute)
		w.advance(7 * time.Hour)
		w.advance(time.Hour)
		w.want("shop", "1 2")
	})
}

func TestCheckThatRunsOutOfTimeIsNotStored(t *testing.T) {
	withMovingTag(t, 1, func(t *testing.T, w *tagWatch) {
		w.deploy("shop", "")
		w.pushImage(movingTag, "2")
		w.advance(7 * time.Hour)

		w.onQuery.Store(new(func() error {
			time.Sleep(26 * time.Second)
			return errors.New("no response")
		}))
		found, err := w.Leader().API.OutdatedImages(t.Context(), api.QueryOptions{})
		if err != nil || len(found) != 1 || !strings.Contains(found[0].Error, "ran out") {
			t.Errorf("found %+v, %v", found, err)
		}
		if n := w.job("shop").NewerImages; len(n) != 1 || n[0].Error != "" {
			t.Errorf("stored %+v", n)
		}
	})
}
