package backup

import (
	"testing"
	"time"

	"github.com/drover-io/drover/backup/restic"
)

func TestAnotherWritersBackupMustBeNamed(t *testing.T) {
	rehearsal := Successor("p")
	snapshots := []restic.Snapshot{
		{Time: time.Unix(1, 0), Tags: []string{"manifest", "backup=old"}},
		{Time: time.Unix(2, 0), Tags: []string{"manifest", "backup=production", "writer=p"}},
		{Time: time.Unix(3, 0), Tags: []string{"manifest", "backup=rehearsal", "writer=" + rehearsal}},
	}

	for _, tc := range []struct {
		writer string
		at     time.Time
		want   string
	}{
		{"p", time.Time{}, "production"}, {Successor("p"), time.Time{}, "production"},
		{"p", time.Unix(4, 0), "production"}, {"p", time.Unix(1, 0), "old"},
		{"p", time.Unix(3, 0), "rehearsal"}, {rehearsal, time.Time{}, "rehearsal"},
	} {
		if got, err := choose(selectable(entriesOf(snapshots), tc.writer, tc.at), tc.at, false); got.ID != tc.want {
			t.Errorf("%+v: got %q, %v", tc, got.ID, err)
		}
	}
}

func TestWriterIsInferredOnlyIfUnambiguous(t *testing.T) {
	for _, tc := range []struct {
		first, second string
		at            time.Time
		want          string
	}{
		{"", "a", time.Time{}, "a"},
		{"a.b", "a.b", time.Time{}, "a.b"},
		{"a", "a.b", time.Time{}, ""},
		{"", "a.b", time.Unix(3, 0), ""},
		{"a", "a.b", time.Unix(1, 0), "a"},
	} {
		entries := []ManifestEntry{
			{Writer: tc.first, Time: time.Unix(1, 0)}, {Writer: tc.second, Time: time.Unix(2, 0)},
		}
		if got, err := inferWriter(entries, tc.at); got != tc.want || (err != nil) != (got == "") {
			t.Errorf("%+v: got %q, %v", tc, got, err)
		}
	}
}

func TestBackupMustBeNamedAfterACopyWithAnEarlierRelease(t *testing.T) {
	for name, tc := range map[string]struct {
		first, second, marker string
		at                    time.Time
		ambiguous             bool
	}{
		"copy has taken over":       {"", "p", "copy", time.Time{}, true},
		"time before the upgrade":   {"", "p", "copy", time.Unix(2, 0), false},
		"copy has written a backup": {"p", "", "copy", time.Time{}, false},
		"location was taken back":   {"p", "", SuccessorOfUnfenced("p"), time.Time{}, true},
		"marker is revoked":         {"p", "", "", time.Time{}, true},
		"nothing names a writer":    {"", "", "", time.Time{}, true},
		"backup is named":           {"p", "", SuccessorOfUnfenced("p"), time.Unix(3, 0), false},
		"upgrade was rolled back":   {"p", "", "p", time.Time{}, false},
		"rehearsal at level 6":      {"", Successor("p"), "p", time.Time{}, false},
	} {
		entries := []ManifestEntry{
			{Writer: tc.first, Time: time.Unix(1, 0)}, {Writer: tc.second, Time: time.Unix(3, 0)},
		}
		chosen, err := choose(selectable(entries, tc.marker, tc.at), tc.at, false)
		if err != nil {
			t.Fatal(err)
		}
		if err := checkUnambiguous(entries, chosen, tc.marker, tc.at); (err != nil) != tc.ambiguous {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestFollowsUnrelated(t *testing.T) {
	doubtful := SuccessorOfUnrelated("p")
	for name, tc := range map[string]struct {
		writer, displaced string
		want              bool
	}{
		"ordinary restore":               {"p", "p", false},
		"marker is lost":                 {"p", "", false},
		"rehearsal":                      {"p", SuccessorOfUnfenced("p"), false},
		"two restores of one cluster":    {Successor("p"), Successor("p"), false},
		"doubt is already inherited":     {doubtful, Successor(doubtful), false},
		"copy with an earlier release":   {"p", "copy", true},
		"successor of such a copy":       {"p", Successor("copy"), true},
		"writer that displaced the copy": {"p", doubtful, true},
		"ID is only a prefix":            {"pq", "p", true},
	} {
		if got := FollowsUnrelated(tc.writer, tc.displaced); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
