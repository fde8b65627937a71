package origin

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRecordFollowsItsImage(t *testing.T) {
	const file = "job \"shop\" {}\n"
	digest := "sha256:" + strings.Repeat("a", 64)
	task := state.Task{Config: map[string]any{"image": "shop:1@" + digest}}
	job := &state.Job{TaskGroups: []state.TaskGroup{{Tasks: []state.Task{task, task}}}}
	source := &state.Submission{Source: file, Format: state.FormatHCL}

	for _, digit := range []string{"1", "2"} {
		r := Build{Digest: state.ShortDigest(digest), Commit: strings.Repeat(digit, 40), Dirty: true}
		WriteBuilds(source, job, append([]Build{r}, Builds(source)...))
	}
	if r, _ := FindBuild(source, "shop:1@"+digest); r.Revision() != "2222222-dirty" || len(Builds(source)) != 1 {
		t.Errorf("got %+v from:\n%s", r, source.Source)
	}
	if r, found := FindBuild(source, "shop:1"); found || r.Revision() != "" {
		t.Errorf("another image has the record %+v", r)
	}

	task.Config["image"] = "shop:2"
	WriteBuilds(source, job, Builds(source))
	if source.Source != file {
		t.Errorf("the record outlives its image:\n%s", source.Source)
	}
}

func TestCompare(t *testing.T) {
	built := Project{Root: "r", Remote: "o", Subdir: "s", Path: "p"}
	for name, c := range map[string]struct {
		next          Project
		same, certain bool
	}{
		"fork or template":         {Project{Root: "r", Remote: "x", Subdir: "s"}, false, false},
		"local clone":              {Project{Root: "r", Subdir: "s"}, true, true},
		"shallow clone":            {Project{Remote: "o", Subdir: "s"}, true, true},
		"rewritten history":        {Project{Root: "x", Subdir: "s", Path: "p"}, true, true},
		"same repository":          {Project{Root: "r", Remote: "o", Subdir: "x"}, false, true},
		"other repository":         {Project{Root: "x", Subdir: "s"}, false, true},
		"other clone at same path": {Project{Root: "x", Remote: "x", Subdir: "s", Path: "p"}, false, true},
		"renamed shallow clone":    {Project{Remote: "x", Subdir: "s", Path: "p"}, false, false},
		"edited without Git":       {Project{Path: "p"}, true, true},
		"exported without Git":     {Project{Path: "x"}, false, false},
	} {
		if same, certain := built.Compare(c.next); same != c.same || certain != c.certain {
			t.Errorf("%s: got same %t, certain %t", name, same, certain)
		}
	}
}
