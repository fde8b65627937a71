package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// ordersOf is the answer to a poll of a node: allocations of one group, one with a port of its own, and their job.
func ordersOf(group *state.AllocGroup, job *state.Job, node string) *PollResponse {
	at := &state.AllocNode{NodeID: node, NodeName: "name of " + node}
	return &PollResponse{
		ClusterID: "c", Index: 7, NodeName: at.NodeName, ToRun: state.Digest{}.With("a").With("b").With("c"),
		Run: []RunOrder{
			{IDs: []string{"a", "b"}, Indexes: []int{0, 1}, Alloc: &state.Alloc{
				AllocGroup: group, AllocNode: at, CreateIndex: 7, ModifyIndex: 9,
				DesiredStatus: state.DesiredRun, ClientStatus: state.ClientPending,
			}},
			{IDs: []string{"c"}, Indexes: []int{2}, Alloc: &state.Alloc{
				AllocGroup: group, AllocNode: at, CreateIndex: 7, Ports: []state.AllocPort{{Label: node,
					HostPort: 20000}},
			}},
		},
		Jobs: []*state.Job{job},
	}
}

func encoded(t *testing.T, resp *PollResponse) []byte {
	t.Helper()
	data, err := resp.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestPollAnswer: what a node reads is what the server meant for it.
func TestPollAnswer(t *testing.T) {
	group := &state.AllocGroup{Namespace: "default", JobID: "web", TaskGroup: "g", Priority: 50}
	job := &state.Job{Namespace: "default", ID: "web", Name: "two\nlines"}
	for _, node := range []string{"n1", "n2", "n1"} {
		got, err := decodePoll(bytes.NewReader(encoded(t, ordersOf(group, job, node))), node)
		if err != nil {
			t.Fatal(err)
		}
		want := ordersOf(group, job, node)
		want.Lines = 3
		want.Run[0].Alloc.ClientStatus = ""
		want.Run[0].Alloc.ModifyIndex = 0 // not sent
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %s, want %s", node, asJSON(t, got), asJSON(t, want))
		}
		if err := got.whole(); err != nil {
			t.Error(err)
		}
	}
}

func asJSON(t *testing.T, resp *PollResponse) string {
	t.Helper()
	data, err := json.Marshal(struct {
		Head *PollResponse
		Jobs []*state.Job
		Rows []*state.Alloc
	}{resp, resp.Jobs, []*state.Alloc{resp.Run[0].Alloc, resp.Run[1].Alloc}})
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestCutPollAnswer: an answer of which a part is missing is none.
func TestCutPollAnswer(t *testing.T) {
	data := encoded(t, ordersOf(&state.AllocGroup{JobID: "web"}, &state.Job{ID: "web"}, "n1"))
	decode := func(data []byte) error {
		_, err := decodePoll(bytes.NewReader(data), "n1")
		return err
	}
	for n := range len(data) {
		if decode(data[:n]) == nil {
			t.Errorf("%d of %d bytes are taken for an answer", n, len(data))
		}
	}
	lines := bytes.SplitAfter(data, []byte{'\n'})
	lines[2] = []byte("{\n")
	if decode(bytes.Join(lines, nil)) == nil {
		t.Error("half a row is taken for one")
	}
	if decode(append(slices.Clone(data), "{}\n"...)) == nil {
		t.Error("a line too many is taken for none")
	}
}

// TestRenewalsSpread: agents that all poll at the same moment spread out with the next poll, and poll no more than
// once a period.
func TestRenewalsSpread(t *testing.T) {
	const nodes, period, part = 5000, 5 * time.Second, 100 * time.Millisecond
	const late = 3 * time.Millisecond // an answer is on its way
	start := time.Unix(1_800_000_000, 123)
	busy, polls := map[time.Duration]int{}, 0
	for i := range nodes {
		id, at := fmt.Sprint("node-", i), start
		for {
			at = at.Add(RenewIn(id, period, at) + late)
			if at.Sub(start) > 11*period {
				break
			}
			if at.Sub(start) > 2*period {
				busy[at.Sub(start)/part]++
				polls++
			}
		}
	}
	mean := nodes / int(period/part)
	for when, n := range busy {
		if n > mean*3/2 {
			t.Errorf("%d renewals in the %s from %s on, want about %d", n, part, when*part, mean)
		}
	}
	if polls > nodes*9 {
		t.Errorf("%d polls in nine periods, want at most %d", polls, nodes*9)
	}
}

// TestRenewInIsBounded: a poll waits for half a lease period up to one and a half, until the node's own moment.
func TestRenewInIsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		period := time.Duration(rapid.Int64Range(1, int64(time.Hour)).Draw(t, "period"))
		now := time.Unix(0, rapid.Int64Range(0, 4e18).Draw(t, "now"))
		node := rapid.String().Draw(t, "node")
		got := RenewIn(node, period, now)
		if got < period/2 || got >= period/2+period {
			t.Errorf("waits %s of %s", got, period)
		}
		// A server answered this poll when it ended, and does not answer the next one.
		if silent := got + PollLimit(RenewIn(node, period, now.Add(got)), period); period >= 2*time.Second &&
			silent > 3*period {
			t.Errorf("asks another server after %s, when its lease of %s is overdue", silent, period)
		}
		if again := RenewIn(node, period, now.Add(got)); again != period && period > 1 {
			t.Errorf("from its own moment on it waits %s of %s", again, period)
		}
	})
	if got := RenewIn("n", 0, time.Now()); got != 0 {
		t.Errorf("before the period is known: %s", got)
	}
}
