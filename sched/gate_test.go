package sched

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestEachGateHasOneFile(t *testing.T) {
	var listed []string
	for _, g := range gates() {
		var files []string
		for _, stage := range []any{g.diff, g.stops, g.requests} {
			if f := reflect.ValueOf(stage); !f.IsNil() {
				file, _ := runtime.FuncForPC(f.Pointer()).FileLine(f.Pointer())
				files = append(files, filepath.Base(file))
			}
		}
		listed = append(listed, slices.Compact(files)...)
	}
	slices.Sort(listed)

	all, err := filepath.Glob("gate_*.go")
	if err != nil {
		t.Fatal(err)
	}
	all = slices.DeleteFunc(all, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	if !slices.Equal(listed, all) {
		t.Errorf("the rows of gates are in %q, want one in each of %q", listed, all)
	}

	for _, name := range all {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, comment, _ := strings.Cut(string(text), "\n// "); !strings.HasPrefix(comment, "A user") {
			t.Errorf("%s does not start with the user's situation", name)
		}
	}
}

func TestEachKindOfWaitHasOneScope(t *testing.T) {
	for kind, traits := range waitTraits {
		if scope := traits & (ofGroup | ofRequest); scope != ofGroup && scope != ofRequest {
			t.Errorf("kind %d has the traits %b, want either ofGroup or ofRequest", kind, traits)
		}
	}
}

// A gate only adds a wait. Everything that the user sees, and the next evaluation, must follow from its kind.
func TestConsequencesFollowFromTheKind(t *testing.T) {
	for kind, want := range map[waitKind]string{
		waitToStart:         "blocked idle explained",
		waitToUpdate:        "idle explained",
		waitForStop:         "unconverged pending demand",
		waitForTurn:         "unconverged rolling",
		waitForPreparation:  "unconverged pending",
		waitForAlloc:        "unconverged rolling explained",
		waitForDisplacement: "unconverged pending rolling explained",
		waitForSuccessor:    "unconverged rolling explained",
	} {
		w := newPreparingWorld(t, withoutSurge)
		p := newDryPass(w.snap(), w.now, BinPack)
		out := p.planJob(w.web())
		g := &out.groups[0]
		g.waits.delay(kind, "waits for a snapshot", request{spec: g.spec})
		p.updateBlocked(&out)

		var got []string
		note := func(name string, is bool) {
			if is {
				got = append(got, name)
			}
		}
		entry := out.requeueEntry(false)
		note("blocked", len(p.builder.plan.Blocked) > 0)
		note("idle", g.idle(out.diff))
		note("unconverged", !out.converges())
		note("pending", entry.pending)
		note("rolling", entry.rolling)
		note("demand", len(entry.unplaced) > 0)
		note("explained", fmt.Sprint(p.explainGroup(&out, g).Waits) == "[waits for a snapshot]")

		if got := strings.Join(got, " "); got != want {
			t.Errorf("kind %d: got %q, want %q", kind, got, want)
		}
	}
}
