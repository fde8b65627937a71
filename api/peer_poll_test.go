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

// samplePollResponse returns a poll response with a job and three allocations of one group, one of which has a port.
func samplePollResponse(group *state.AllocGroup, job *state.Job, node string) *PollResponse {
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

// TestPollResponseRoundTrip checks that a node decodes what the server encoded.
func TestPollResponseRoundTrip(t *testing.T) {
	group := &state.AllocGroup{Namespace: "default", JobID: "web", TaskGroup: "g", Priority: 50}
	job := &state.Job{Namespace: "default", ID: "web", Name: "two\nlines"}
	for _, node := range []string{"n1", "n2", "n1"} {
		got, err := new(PollDecoder).decode(bytes.NewReader(encoded(t, samplePollResponse(group, job, node))), node)
		if err != nil {
			t.Fatal(err)
		}
		want := samplePollResponse(group, job, node)
		want.Lines = 3
		want.Run[0].Alloc.ClientStatus = ""
		want.Run[0].Alloc.ModifyIndex = 0 // not sent
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %s, want %s", node, asJSON(t, got), asJSON(t, want))
		}
		if err := got.validate(); err != nil {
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

// TestMalformedPollResponse checks that truncated and overlong responses are rejected.
func TestMalformedPollResponse(t *testing.T) {
	data := encoded(t, samplePollResponse(&state.AllocGroup{JobID: "web"}, &state.Job{ID: "web"}, "n1"))
	decode := func(data []byte) error {
		_, err := new(PollDecoder).decode(bytes.NewReader(data), "n1")
		return err
	}
	for n := range len(data) {
		if decode(data[:n]) == nil {
			t.Errorf("a response truncated to %d of %d bytes was accepted", n, len(data))
		}
	}
	lines := bytes.SplitAfter(data, []byte{'\n'})
	lines[2] = []byte("{\n")
	if decode(bytes.Join(lines, nil)) == nil {
		t.Error("a truncated row was accepted")
	}
	if decode(append(slices.Clone(data), "{}\n"...)) == nil {
		t.Error("an extra line was accepted")
	}
}

// TestRenewalsSpread checks that synchronized agents spread out with their next poll, and poll at most once a period.
func TestRenewalsSpread(t *testing.T) {
	const nodes, period, part = 5000, 5 * time.Second, 100 * time.Millisecond
	const late = 3 * time.Millisecond // response latency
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

// TestRenewInRange checks that a poll waits between 0.5 and 1.5 lease periods, until the node's phase.
func TestRenewInRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		period := time.Duration(rapid.Int64Range(1, int64(time.Hour)).Draw(t, "period"))
		now := time.Unix(0, rapid.Int64Range(0, 4e18).Draw(t, "now"))
		node := rapid.String().Draw(t, "node")
		got := RenewIn(node, period, now)
		if got < period/2 || got >= period/2+period {
			t.Errorf("waits %s of %s", got, period)
		}
		// The server responds to this poll when its wait expires, and does not respond to the next one.
		if unrenewed := got + PollLimit(RenewIn(node, period, now.Add(got)), period); period >= 2*time.Second &&
			unrenewed > 3*period {
			t.Errorf("tries another server after %s, when its lease of %s has expired", unrenewed, period)
		}
		if again := RenewIn(node, period, now.Add(got)); again != period && period > 1 {
			t.Errorf("starting at its phase, the node waits %s of %s", again, period)
		}
	})
	if got := RenewIn("n", 0, time.Now()); got != 0 {
		t.Errorf("before the period is known: %s", got)
	}
}

// TestPollEncoderCache checks that cached jobs are sent like others, also after the cache has overflowed.
func TestPollEncoderCache(t *testing.T) {
	var e PollEncoder
	for i := range 12 {
		job := &state.Job{ID: "web", Version: uint64(i), Name: string(bytes.Repeat([]byte("x"), maxCachedJobBytes/8))}
		for _, node := range []string{"n1", "n2"} {
			resp := samplePollResponse(&state.AllocGroup{JobID: "web"}, job, node)
			data, err := e.Encode(resp)
			if err != nil {
				t.Fatal(err)
			}
			got, err := new(PollDecoder).decode(bytes.NewReader(data), node)
			if err != nil || !reflect.DeepEqual(got.Jobs, resp.Jobs) {
				t.Fatalf("version %d for %s: the job differs, or error %v", i, node, err)
			}
		}
		if e.bytes > maxCachedJobBytes || e.jobs[jobPart{job: job}] == nil {
			t.Fatalf("version %d: the cache holds %d bytes, and the job: %t",
				i, e.bytes, e.jobs[jobPart{job: job}] != nil)
		}
	}
}

func TestNodesDecodeTheirPartOfAJobOnce(t *testing.T) {
	job := &state.Job{Namespace: "default", ID: "web", TaskGroups: []state.TaskGroup{{Name: "a"}, {Name: "b"}}}
	var encoder PollEncoder
	var decoder PollDecoder
	receive := func(name string) *state.Job {
		group := &state.AllocGroup{Namespace: "default", JobID: "web", TaskGroup: name}
		data, err := encoder.Encode(samplePollResponse(group, job, "n1"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := decoder.decode(bytes.NewReader(data), "n1")
		if err != nil {
			t.Fatal(err)
		}

		if got := resp.Jobs[0].TaskGroups; len(got) != 1 || got[0].Name != name {
			t.Errorf("got the groups %+v, want only %s", got, name)
		}
		return resp.Jobs[0]
	}

	first := receive("b")
	receive("a")
	if receive("b") != first {
		t.Error("the job was decoded again")
	}
}
