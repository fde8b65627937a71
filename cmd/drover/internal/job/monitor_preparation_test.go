package job

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestDownloadPostponesOnlyDefaultTimeout(t *testing.T) {
	for _, isDefault := range []bool{true, false} {
		task := state.TaskState{State: state.TaskPending, Events: []state.TaskEvent{{Cause: cause.DownloadAdvancing}}}
		m := &versionMonitor{jobWatcher: &jobWatcher{deadline: time.Now()}, defaultTimeout: isDefault}
		m.allocs = make([]api.AllocListItem, 1)
		x := &m.allocs[0]
		x.DesiredStatus, x.ClientStatus = state.DesiredRun, state.ClientPending
		x.TaskStates = map[string]state.TaskState{"a": task}

		m.followDownloads()
		m.downloadSeen = m.downloadSeen.Add(-time.Hour)
		m.followDownloads()
		if left := time.Until(m.deadline); (left > 0) != isDefault || left > 2*time.Hour {
			t.Errorf("default = %t: %s are left", isDefault, left)
		}
	}
}
