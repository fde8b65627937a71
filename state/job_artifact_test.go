package state

import (
	"strings"
	"testing"
)

// TestArtifactsNeedLevel3 checks that artifacts require level 3.
func TestArtifactsNeedLevel3(t *testing.T) {
	j := testJob("a", 1)
	task(j).Artifacts = []Artifact{{GetterSource: "https://e.org/a", GetterMode: ArtifactAny, RelativeDest: "local/"}}
	if got := (RegisterJob{Job: j}).info().level; got != 3 {
		t.Errorf("level %d, want 3", got)
	}
	changed := testJob("a", 1)
	task(changed).Artifacts = []Artifact{{GetterSource: "https://e.org/a", GetterMode: ArtifactAny,
		RelativeDest: "local/x", GetterOptions: map[string]string{"archive": "zip"}}}
	var got []string
	for _, d := range DiffJobs(j, changed) {
		got = append(got, d.Path+": "+d.Old+" → "+d.New)
	}
	want := `group.web.task.server.artifact."https://e.org/a".destination: local/ → local/x
group.web.task.server.artifact."https://e.org/a".options.archive:  → zip`
	if strings.Join(got, "\n") != want {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
	if SameWork(j, changed, "web") {
		t.Error("a changed artifact must replace allocations")
	}
}
