package imagenode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// checkTime is how long an upgradedNode takes to check an image on its disk.
const checkTime = 10 * time.Second

// upgradedNode has tasks whose images behave as their names say: valid, forged or damaged. Other names
// are pulled. An allocation's ID is the initial of its namespace and a number, and all belong to jobs of one name.
type upgradedNode struct {
	twoCopies
	conditions condition.Set

	mu       sync.Mutex
	tasks    []imageshare.UnverifiedTask
	polled   bool
	healthy  bool
	listErr  error
	registry map[string]error // by allocation ID
	pulls    []string         // allocation IDs
}

func startUpgradedNode(t *testing.T, tasks ...imageshare.UnverifiedTask) *upgradedNode {
	n := &upgradedNode{tasks: tasks, polled: true, healthy: true}
	cfg := Config{Logger: hclog.NewNullLogger(), Pull: n.pull, Assigned: n.assigned}
	cfg.HasPolled = func() (polled bool) {
		n.locked(func() { polled = n.polled })
		return polled
	}
	cfg.Node = func() *state.Node {
		n.mu.Lock()
		defer n.mu.Unlock()
		return &state.Node{Drivers: map[string]state.DriverInfo{"containerd": {Healthy: n.healthy}}}
	}

	go newTaskVerifier(newSharer(n, cfg)).run(condition.NewContext(t.Context(), &n.conditions))
	return n
}

func (n *upgradedNode) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *upgradedNode) UnverifiedTasks(context.Context) ([]imageshare.UnverifiedTask, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.tasks), n.listErr
}

func (n *upgradedNode) VerifyImage(_ context.Context, image string) (string, error) {
	switch {
	case strings.Contains(image, "/"):
		return image + ":pinned", nil
	case image == "damaged":
		return "", errors.New("input/output error")
	}

	time.Sleep(checkTime)
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, task := range n.tasks {
		n.tasks[i].Invalid = task.Invalid || task.Image == image && image == "forged"
	}
	passed := func(t imageshare.UnverifiedTask) bool { return t.Image == image && !t.Invalid }
	n.tasks = slices.DeleteFunc(n.tasks, passed)
	return "", nil
}

func (n *upgradedNode) assigned() (all []runtime.Local) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range n.tasks {
		group := &state.AllocGroup{Namespace: t.AllocID[:1], JobID: "web"}
		all = append(all, runtime.Local{Alloc: &state.Alloc{ID: t.AllocID, AllocGroup: group}})
	}
	return all
}

func (n *upgradedNode) pull(ctx context.Context, id runtime.TaskID, image string) error {
	if strings.HasPrefix(image, "hanging.example/") {
		<-ctx.Done()
		return ctx.Err()
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if !imageshare.IsVerification(ctx) || !strings.HasSuffix(image, ":pinned") {
		return nil // the cache has it
	}

	n.pulls = append(n.pulls, id.AllocID)
	if err := n.registry[id.AllocID]; err != nil {
		return err
	}
	n.tasks = slices.DeleteFunc(n.tasks, func(t imageshare.UnverifiedTask) bool { return t.AllocID == id.AllocID })
	return nil
}

// expect waits, and then checks the node's conditions and the pulls since the last call.
func (n *upgradedNode) expect(t *testing.T, after time.Duration, conditions string, pulls ...string) {
	t.Helper()
	time.Sleep(after)
	var got []string
	for _, c := range n.conditions.OnNode() {
		got = append(got, fmt.Sprintf("%s: %s", c.Code, c.Subject))
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if got := strings.Join(got, "; "); got != conditions || !slices.Equal(n.pulls, pulls) {
		t.Errorf("got %q and the pulls %q, want %q and %q", got, n.pulls, conditions, pulls)
	}
	n.pulls = nil
}

func TestInvalidTasksAreReportedAtOnce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := startUpgradedNode(t,
			imageshare.UnverifiedTask{AllocID: "known", Image: "removed", Invalid: true},
			imageshare.UnverifiedTask{AllocID: "new", Image: "forged"},
			imageshare.UnverifiedTask{AllocID: "unread", Image: "damaged"},
			imageshare.UnverifiedTask{AllocID: "fine", Image: "valid"})

		n.expect(t, time.Second, "ImageInvalid: known; ImageUnverified: unread")
		n.expect(t, checkTime, "ImageInvalid: known new; ImageUnverified: unread")
		n.expect(t, time.Hour, "ImageInvalid: known new; ImageUnverified: unread")

		n.locked(func() { n.tasks = nil })
		n.expect(t, relistInterval, "")
	})
}

func tasksOf(image string, allocIDs ...string) (tasks []imageshare.UnverifiedTask) {
	for _, id := range allocIDs {
		tasks = append(tasks, imageshare.UnverifiedTask{AllocID: id, Image: image})
	}
	return tasks
}

func TestPulledImagesAreVerifiedAfterTheUpgrade(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := startUpgradedNode(t, tasksOf("registry.example/app", "a1", "a2", "b1", "b2")...)
		n.locked(func() { n.polled, n.registry = false, map[string]error{"a1": errors.New("connection refused")} })
		n.expect(t, time.Hour, "")

		n.locked(func() { n.polled = true })
		n.expect(t, 2*busyInterval, "ImageUnverified: a1 a2", "a1", "b1", "b2")

		n.locked(func() { n.registry["a1"] = runtime.ErrNotRetryable })
		n.expect(t, maxVerifyDelay, "ImageUnverified: a1 a2", "a1")

		n.locked(func() { n.registry = nil })
		n.expect(t, 3*relistInterval, "", "a1", "a2")
	})
}

func TestReplacedImageDoesNotFailOtherReplicas(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := startUpgradedNode(t, tasksOf("registry.example/app", "a1", "a2")...)
		n.locked(func() { n.registry = map[string]error{"a1": imageshare.ErrReplaced} })
		n.expect(t, 2*busyInterval, "ImageUnverified: a1", "a1", "a2")
	})
}

func TestHangingRegistryIsReportedAndDelaysNoOther(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := startUpgradedNode(t, slices.Concat(tasksOf("hanging.example/first", "a1"),
			tasksOf("hanging.example/second", "a2"), tasksOf("registry.example/app", "b1"))...)
		n.expect(t, 2*busyInterval, "", "b1")
		n.expect(t, slowPull, "ImageUnverified: a1 a2")
	})
}

func TestTasksAreNotVerifiedWithoutContainerd(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := startUpgradedNode(t)
		n.locked(func() { n.healthy, n.listErr = false, errors.New("connection refused") })
		n.expect(t, time.Hour, "")

		n.locked(func() { n.healthy = true })
		n.expect(t, 2*relistInterval, "MaintenanceFailing: verify the images of running tasks")
	})
}
