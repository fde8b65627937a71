package job

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestSlowStartIsNotReportedAsAFailure(t *testing.T) {
	var out strings.Builder
	m := &versionMonitor{jobWatcher: newJobWatcher(&cli.App{Out: &out}, nil, "default", "shop")}
	m.job = webJob()
	var x api.AllocListItem
	x.Name, x.CreateIndex, m.changeIndex = "shop.shop[0]", 8, 7

	for _, step := range []struct {
		cause   cause.Code
		running time.Duration
		want    string
	}{
		{cause.NotListening, 0, "  shop[0]  starting: its port is not open yet"},
		{"", time.Second, "starting: its check has not passed yet: reason"},
		{cause.CheckClientError, time.Second, "is failing: reason"},
		{cause.ListensElsewhere, time.Second, "is failing: reason"},
		{cause.NotListening, usualStartTime, "is failing: reason"},
	} {
		out.Reset()
		clear(m.reported)
		m.runningSince[runKey(x)] = time.Now().Add(-step.running)
		m.printCheck(x, state.CheckState{Cause: step.cause, Output: "reason"})
		if !strings.Contains(out.String(), step.want) {
			t.Errorf("got %q, want %q", &out, step.want)
		}
	}
}

func TestEventLines(t *testing.T) {
	for want, c := range map[string]struct {
		desired string
		event   state.TaskEvent
	}{
		"is killed; if it needs longer": {
			state.DesiredStop, state.TaskEvent{Type: state.TaskEventSignaling, Signal: 9, Message: "is killed"},
		},
		"a@sha256:000000000000\n": {
			state.DesiredRun,
			state.TaskEvent{Type: state.TaskEventDownloading, Message: "a@sha256:" + strings.Repeat("0", 64)},
		},
	} {
		var out strings.Builder
		var x api.AllocListItem
		x.DesiredStatus, x.TaskStates = c.desired, map[string]state.TaskState{"a": {Events: []state.TaskEvent{c.event}}}

		newJobWatcher(&cli.App{Out: &out}, nil, "default", "shop").printEvents(x, false)
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}

func TestIsUnfinished(t *testing.T) {
	for raw, want := range map[string]bool{"": false, "Applying...": true, "OK\r\n": false} {
		if got := isUnfinished(api.LogLine{Raw: base64.StdEncoding.EncodeToString([]byte(raw))}); got != want {
			t.Errorf("%q: got %t", raw, got)
		}
	}
}
