package state_test

import (
	"compress/gzip"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/testing/replay"
	"github.com/drover-io/drover/state"
)

// releases have a recording in testdata/replay, which e2e/released/record wrote.
var releases = []struct {
	commit string
	level  int
}{
	{"bd5e0782", 5},
	{"1b5315fa", 6},
	{"e0bd149a", 7},
}

// TestReplay checks that apply treats every recorded entry as the release did. Otherwise, servers of the two versions
// diverge during an upgrade, and one exits. To fix a failure, put the change behind a new feature level.
func TestReplay(t *testing.T) {
	for _, release := range releases {
		t.Run(release.commit, func(t *testing.T) {
			t.Parallel()

			effective := map[string]bool{}
			for _, log := range readRecording(t, release.commit) {
				if err := log.Check(effective); err != nil {
					t.Errorf("release %s, %v", release.commit, err)
				}
			}
			if t.Failed() { // a log ends at its first difference, so commands would seem to be missing
				return
			}

			for _, kind := range commandsAtLevel(t, release.level) {
				if !effective[kind] {
					t.Errorf("release %s has level %d, but %s changes no table in its recording; "+
						"a new command needs a new level", release.commit, release.level, kind)
				}
			}
		})
	}
}

// commandsAtLevel returns the kinds of commands that a cluster at a feature level accepts.
func commandsAtLevel(t *testing.T, level int) (kinds []string) {
	t.Helper()
	for _, kind := range slices.Sorted(slices.Values(state.Kinds())) {
		cmd, err := replay.ZeroCommand(kind)
		if err != nil {
			t.Fatal(err)
		}
		if replay.LevelOf(cmd) <= level {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

func readRecording(t *testing.T, commit string) []replay.Log {
	t.Helper()
	file, err := os.Open("testdata/replay/" + commit + ".log.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()

	zip, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(zip)
	if err != nil {
		t.Fatal(err)
	}

	logs, err := replay.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return logs
}
