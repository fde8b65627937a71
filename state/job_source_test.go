package state

import (
	"fmt"
	"strings"
	"testing"
)

func newSourceStore(t *testing.T) *testStore {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: MaxLevel})
	h.must(TurnDataKey{ID: "k", Key: make([]byte, 32)})
	h.must(h.putSource("default", "shop", SourceSettings{Policy: "developer"}))
	return h
}

func (h *testStore) putSource(namespace, name string, settings SourceSettings) PutStackSource {
	c := PutStackSource{Namespace: namespace, Name: name, Settings: settings, Sealed: []byte("x"), DataKey: "k"}
	if old := h.snap().StackSource(namespace, name); old != nil {
		c.SettingsIndex = old.SettingsIndex
	}
	return c
}

func (h *testStore) shopSource() *StackSource { return h.snap().StackSource("default", "shop") }

// sourceApply returns the command with which the source of the stack shop applies a commit.
func (h *testStore) sourceApply(commit string, count int) ApplyJobs {
	c := h.applyCommand("shop", []*Job{testJob("web", count)})
	c.Source = &SourceApply{
		Term: h.snap().LeadTerm(), SettingsIndex: h.shopSource().SettingsIndex,
		Run: SourceRun{ID: commit, Commit: commit},
	}
	return c
}

func TestPutStackSource(t *testing.T) {
	h := newSourceStore(t)
	stale := h.putSource("default", "shop", SourceSettings{})
	input := h.shopSource().InputIndex
	h.must(h.putSource("default", "shop", SourceSettings{Policy: "developer", URL: "other"}))
	h.mustFail(stale, ErrIndexMismatch)
	if h.shopSource().InputIndex != input {
		t.Error("another URL counts as another input of apply")
	}

	plain := h.putSource("default", "other", SourceSettings{})
	plain.DataKey = "unknown"
	h.mustFail(plain, ErrInvalid)
	if _, err := Encode(h.putSource("default", "large", SourceSettings{URL: strings.Repeat("x", 1<<16)})); err == nil {
		t.Error("settings of any size are accepted")
	}

	for i := range maxStackSources - 1 {
		h.must(h.putSource("default", fmt.Sprint("s", i), SourceSettings{}))
	}
	h.mustFail(h.putSource("default", "last", SourceSettings{}), ErrLimit)
	h.must(h.putSource("default", "shop", SourceSettings{}))
}

func TestDeletingANamespaceAffectsSources(t *testing.T) {
	h := newSourceStore(t)
	h.must(h.putSource("team", "own", SourceSettings{Policy: "developer"}))
	h.must(h.putSource("default", "shop", SourceSettings{Policy: "developer@team"}))
	h.must(DeleteNamespace{Name: "team"})

	if own := h.snap().StackSource("team", "own"); own != nil || h.shopSource().Settings.Policy != "" {
		t.Errorf("a later namespace would inherit %+v or %+v", own, h.shopSource())
	}
}

func TestOutdatedRunAppliesNothing(t *testing.T) {
	h := newSourceStore(t)
	otherTerm := h.sourceApply("a", 1)
	otherTerm.Source.Term++
	h.mustFail(otherTerm, ErrStaleTerm)

	beforePause := h.sourceApply("a", 1)
	h.must(PauseStackSource{Namespace: "default", Name: "shop"})
	h.mustFail(h.sourceApply("a", 1), ErrConflict)
	h.must(PauseStackSource{Namespace: "default", Name: "shop", Resume: true})
	h.mustFail(beforePause, ErrConflict)

	beforeUnfollow := h.sourceApply("a", 1)
	h.must(DeleteStackSource{Namespace: "default", Name: "shop"})
	h.mustFail(beforeUnfollow, ErrNotFound)
	if got := h.jobSummary("web"); got != "web none" {
		t.Error(got)
	}
}

func TestSourceRetainsWhatItApplied(t *testing.T) {
	h := newSourceStore(t)
	h.must(h.sourceApply("a", 1))
	h.must(h.sourceApply("b", 1))
	if k, src := h.snap().Stack("default", "shop"), h.shopSource(); k.Versions[0].Commit != "a" ||
		src.Applied.Commit != "b" {
		t.Errorf("after a commit that changed no job: %+v and %+v", k.Versions, src.Applied)
	}

	h.must(RecordStackSource{
		Term: h.snap().LeadTerm(), Namespace: "default", Name: "shop", SettingsIndex: h.shopSource().SettingsIndex,
		Run: &SourceRun{ID: "b", Commit: "b", Error: "timeout"},
	})
	if !h.shopSource().LastRun.Applied {
		t.Error("a run whose jobs were stored counts as rejected")
	}

	for i := range 40 {
		h.must(h.applyCommand("shop", []*Job{testJob("web", i+2)}))
	}
	if h.snap().JobVersion("default", "web", 0) == nil {
		t.Fatal("the version that drift is measured against was pruned")
	}
	h.must(h.sourceApply("c", 1))
	if h.snap().JobVersion("default", "web", 0) != nil {
		t.Error("the version of an earlier commit is still retained")
	}
}

func TestRestoreKeepsTheAccessOfSources(t *testing.T) {
	h := newSourceStore(t)
	h.must(h.putSource("default", "removed", SourceSettings{URL: "old", Policy: "management"}))
	file := readBackup(t, backedUp(t, h.snap()))

	narrowed := h.putSource("default", "shop", SourceSettings{URL: "new", Policy: "ci"})
	narrowed.Sealed = []byte("new keys")
	h.must(narrowed)
	h.must(DeleteStackSource{Namespace: "default", Name: "removed"})
	restored, err := h.snap().Adopt(file, 9)
	if err != nil {
		t.Fatal(err)
	}

	shop := restored.StackSource("default", "shop")
	isCurrent := shop.Settings.URL == "new" && shop.Settings.Policy == "ci" && string(shop.Sealed) == "new keys"
	if !isCurrent || shop.InputIndex != h.shopSource().InputIndex || shop.Paused != SourcePausedByRestore {
		t.Errorf("the changed source is %+v", shop)
	}
	if removed := restored.StackSource("default", "removed"); removed.Settings.Policy != "" || removed.Sealed == nil {
		t.Errorf("the removed source is %+v, want its keys and no policy", removed)
	}
}

func TestRevertPausesItsSource(t *testing.T) {
	for name, revert := range map[string]Command{
		"stack": RevertStack{Namespace: "default", Name: "shop"},
		"job":   RegisterJob{Job: testJob("web", 1), PausesSource: true},
	} {
		h := newSourceStore(t)
		h.must(h.sourceApply("a", 1))
		h.must(h.sourceApply("b", 2))
		running := h.sourceApply("c", 3).Source

		h.must(revert)
		if got := h.shopSource().Paused; got != SourcePausedByRevert {
			t.Errorf("%s: the source is paused by %q", name, got)
		}

		// A run that began before the revert stays void.
		h.must(PauseStackSource{Namespace: "default", Name: "shop", Resume: true})
		late := h.sourceApply("c", 3)
		late.Source = running
		h.mustFail(late, ErrConflict)
	}
}

func TestOnlyResumingConfirmsAPlan(t *testing.T) {
	h := newSourceStore(t)
	pause, resume := PauseStackSource{Namespace: "default", Name: "shop"}, PauseStackSource{
		Namespace: "default", Name: "shop", Resume: true,
	}
	record := func(planned bool) {
		h.must(RecordStackSource{
			Term: h.snap().LeadTerm(), Namespace: "default", Name: "shop", SettingsIndex: h.shopSource().SettingsIndex,
			Run: &SourceRun{ID: "a"}, Planned: planned,
		})
	}
	want := func(paused string, unconfirmed bool) {
		t.Helper()
		if src := h.shopSource(); src.Paused != paused || h.snap().NeedsConfirmation(src) != unconfirmed {
			t.Errorf("got %+v, want the pause %q and unconfirmed = %t", src, paused, unconfirmed)
		}
	}

	h.must(pause)
	h.must(resume)
	want("", true)

	record(true)
	want(SourcePausedByPlan, true)
	h.must(h.putSource("default", "shop", SourceSettings{}))
	want("", true)

	record(true)
	h.must(resume)
	record(false)
	want("", false)
}
