package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// timeline runs a leader's tracker.
type timeline struct {
	tracker
	elapsed time.Duration
}

func (l *timeline) pass(d time.Duration, problems ...state.Problem) {
	for end := l.elapsed + d; l.elapsed < end; l.elapsed += checkInterval {
		o := observation{now: time.Unix(1e9, 0).Add(l.elapsed), mayFire: true}
		o.addProblems(&state.Overview{Problems: problems})
		l.update(&o)
	}
}

// expect delivers the pending messages, and compares their statuses and subjects.
func (l *timeline) expect(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, d := range l.pending() {
		got = append(got, newMessage(&d.alert.Alert, "", d.resolved).Status+" "+d.alert.Subject.ID)
		l.finish(d)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func problem(id, cause string) state.Problem {
	return state.Problem{ID: id, Cause: cause, What: "fails", Subject: state.Subject{Type: "job", ID: id, Name: id}}
}

func TestResolutionFromAClockThatWasBehindIsSent(t *testing.T) {
	var l timeline
	l.pass(time.Minute, problem("web", ""))
	l.expect(t, "firing web")

	l.alerts[0].FiredAt, l.alerts[0].ResolvedAt = 1, 2
	l.pass(time.Minute)
	l.expect(t, "resolved web")
}

func TestOnlyCausesFire(t *testing.T) {
	var l timeline
	l.pass(time.Minute, problem("early", ""))
	l.expect(t, "firing early")

	l.pass(time.Hour, problem("node", ""), problem("early", "node"), problem("web", "node"))
	l.expect(t, "firing node")
	if text := newMessage(&l.alerts[1].Alert, "", false).Text; !strings.Contains(text, "- early: fails\n- web: fails") {
		t.Errorf("the consequences are missing from %q", text)
	}

	l.pass(debounce, problem("early", ""), problem("web", ""))
	l.expect(t)
	l.pass(checkInterval, problem("early", ""), problem("web", ""))
	l.expect(t, "resolved node", "firing web")
}

func TestAlertsAreBounded(t *testing.T) {
	var problems []state.Problem
	for i := range state.MaxAlerts + 1 {
		problems = append(problems, problem(fmt.Sprint(i), ""))
	}

	var l timeline
	l.pass(time.Minute, problems...)
	if len(l.alerts) != state.MaxAlerts || !l.postponed {
		t.Fatalf("%d alerts; postponed: %t", len(l.alerts), l.postponed)
	}

	l.pass(time.Minute, problems[1:]...)
	if len(l.alerts) != state.MaxAlerts || l.postponed {
		t.Fatalf("after one has ended: %d alerts; postponed: %t", len(l.alerts), l.postponed)
	}

	l.pass(time.Minute)
	l.elapsed += retention
	l.pass(checkInterval)
	l.expect(t)
}

func TestUnstoredAlertSurvivesAChangeOfRole(t *testing.T) {
	var l timeline
	l.pass(time.Minute, problem("disk", ""))
	l.expect(t, "firing disk")

	empty := state.NewStore().Snapshot()
	l.dropStored(empty)
	l.load(empty)
	if cmd := l.changes(empty); len(cmd.Put) != 1 || !cmd.Put[0].Sent {
		t.Errorf("it would store %+v", cmd)
	}

	l.pass(time.Minute)
	l.expect(t, "resolved disk")
}

func TestAlertKeysOfOlderServersAreKept(t *testing.T) {
	node, all := state.Subject{Type: "node", ID: "n1"}, state.Subject{Type: "cluster", Name: "Pod network"}
	for want, p := range map[string]state.Problem{
		"driver/node//n1":  {Kind: state.ProblemDriver, Condition: state.ConditionDriverFailing, Subject: node},
		"service/node//n1": {Kind: state.ProblemService, Condition: state.ConditionIngressFailing, Subject: node},

		"mtu/cluster//The pod network": {Kind: state.ProblemMTU, Condition: state.ConditionPathMTUTooLow, Subject: all},
		"DiskFailing/node//n1":         {Kind: state.ProblemNode, Condition: state.ConditionDiskFailing, Subject: node},
	} {
		if got := problemKey(&p); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFailingRunsShareAnAlert(t *testing.T) {
	var l timeline
	for i := range int64(10) {
		l.pass(debounce/2, problem(state.PeriodicID("backup", i), ""))
	}
	l.expect(t, "firing backup/periodic-2")

	l.pass(time.Minute)
	l.expect(t, "resolved backup/periodic-2")
}
