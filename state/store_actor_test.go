package state

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestActors checks that every encoding of a command carries its actor.
func TestActors(t *testing.T) {
	job := testJob("a", 1)
	for _, cmd := range []Command{
		RegisterJob{Job: job, Time: 1}, ApplyJobs{Jobs: []AppliedJob{{Job: job}}, Time: 1},
		StopJob{Namespace: "default", JobID: "a", Time: 1},
	} {
		kind := cmd.info().kind
		data, err := EncodeCompact(By{"alice", cmd})
		if err != nil {
			t.Fatal(kind, err)
		}
		got, err := Decode(data)
		if err != nil {
			t.Fatal(kind, err)
		}

		if diff := cmp.Diff(Command(By{"alice", cmd}), got); diff != "" {
			t.Errorf("%s: %s", kind, diff)
		}
		if KindOf(data) != kind {
			t.Errorf("%s is counted as %q", kind, KindOf(data))
		}
	}
	if _, err := Encode(By{Actor: "alice"}); !errors.Is(err, ErrInvalid) {
		t.Error("a nil command with an actor:", err)
	}
}

// TestDeeds checks that each user action is recorded once with its result, and that a job version records its
// submitter.
func TestDeeds(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	var told []string
	h.store.Witness(func(deeds []Deed) {
		for _, d := range deeds {
			told = append(told, fmt.Sprintf("%s %s %s %t", d.Actor, d.Kind, d.Object, d.Err == nil))
		}
	})
	register := RegisterJob{RequestID: "1", Job: testJob("a", 1), Time: 5}
	h.must(By{"alice", register})
	h.must(By{"alice", register}) // a retry
	h.must(RegisterJob{Job: testJob("a", 2), Time: 6})
	h.try(By{"bob", StopJob{Namespace: "default", JobID: "nope", Time: 7}})
	want := []string{"alice RegisterJob job default/a true", "bob StopJob job default/nope false"}
	if !slices.Equal(told, want) {
		t.Errorf("got %q, want %q", told, want)
	}
	for version, want := range []string{"alice", ""} {
		if got := h.snap().JobVersion("default", "a", uint64(version)).SubmittedBy; got != want {
			t.Errorf("version %d was submitted by %q, want %q", version, got, want)
		}
	}
	forged := testJob("b", 1)
	forged.SubmittedBy = "root"
	h.must(By{"eve", RegisterJob{Job: forged, Time: 8}})
	if got := h.snap().Job("default", "b").SubmittedBy; got != "eve" {
		t.Errorf("the job's own SubmittedBy was accepted: %q", got)
	}
}
