package logsend

import (
	"testing"
	"time"

	"github.com/drover-io/drover/runtime/tasklog"
)

func TestNoisyTasksStarveNobody(t *testing.T) {
	newTask := func(namespace string, stdout, stderr int64) *task {
		return &task{Info: tasklog.Info{Namespace: namespace, Sizes: tasklog.Offsets{stdout, stderr}}}
	}
	other, neighbor, moved := newTask("a", 200<<10, 0), newTask("b", 500, 0), newTask("a", 1<<30, 0)
	moved.sent, moved.gapSince = moved.Sizes, time.Unix(1, 0)
	tasks := []*task{other, neighbor}
	for range 500 {
		noisy := newTask("b", 1<<30, 100)
		noisy.gapSince = time.Unix(2, 0)
		tasks = append(tasks, noisy)
	}

	transfers, credit := plan(append(tasks, moved), maxBudget, 1)
	var total int64
	for _, x := range transfers {
		total += x.size()
		quiet := x.task == other || x.task == neighbor || x.task == moved
		if x.replaces() != quiet || x.from[tasklog.Stderr] != 0 {
			t.Fatalf("a task of size %v is sent from %v", x.Sizes, x.from)
		}
	}
	if len(transfers) != 503 || total > maxBudget+tasklog.CopyWindow || credit != 1-tasklog.CopyWindow {
		t.Errorf("%d transfers have %d bytes and leave a credit of %d", len(transfers), total, credit)
	}
}
