package jobfile

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func tryAt(level int, old *version, s settings) (*version, error) {
	req := deploy.JobGenerateRequest{Name: "shop", Settings: s, Job: old.Job, Submission: old.Submission, Level: level}
	return Generate(req, jobspecs.SubmissionParser(nil))
}

func listed(v *version) string {
	return strings.Join(v.Job.TaskGroups[0].Update.SnapshotVolumes(), " ")
}

func TestNewVolumeIsListed(t *testing.T) {
	for _, c := range []struct {
		req  deploy.JobGenerateRequest
		want string
	}{
		{deploy.JobGenerateRequest{Level: state.MaxLevel}, ""},
		{deploy.JobGenerateRequest{Level: feature.DefaultSnapshots - 1}, "shop-data"},
		{deploy.JobGenerateRequest{Level: feature.DefaultSnapshots - 1, Unpooled: true}, ""},
	} {
		c.req.Name, c.req.Settings = "shop", settings{Image: "shop:1", Volume: "/data"}
		v, err := Generate(c.req, jobspecs.SubmissionParser(nil))
		if err != nil || listed(v) != c.want {
			t.Fatalf("%+v: got %v, want the list %q", c.req, err, c.want)
		}

		if v, err = tryAt(state.MaxLevel, v, c.req.Settings); err != nil || listed(v) != c.want {
			t.Errorf("%+v: repeating the command has changed the list (%v)", c.req, err)
		}
	}
}

func TestUpdateSettingsAreKeptAndRemoved(t *testing.T) {
	v := shop(t)
	step := func(s settings, want string) state.UpdateStrategy {
		t.Helper()
		next, err := tryAt(state.MaxLevel, v, s)
		if err != nil {
			t.Fatal(err)
		}
		if v = next; listed(v) != want {
			t.Errorf("%+v: the list is %q, want %q", s, listed(v), want)
		}
		return v.Job.TaskGroups[0].Update
	}
	step(settings{Volume: "/data"}, "")
	original := v.Submission.Source

	step(settings{Snapshots: []string{"db", "db"}}, "db")
	step(settings{RevertData: new(true), AutoUpdate: new(72 * time.Hour)}, "db")
	u := step(settings{Image: "shop:1"}, "db")
	if !u.RevertData || u.NewerImages != state.NewerImagesAuto || u.ImageAge != 72*time.Hour {
		t.Errorf("a later deployment has %+v", u)
	}
	if u = step(settings{AutoUpdate: new(time.Duration)}, "db"); u.ImageAge != 0 {
		t.Errorf("image_age is %s", u.ImageAge)
	}

	step(settings{RemoveSnapshots: []string{"db"}, RemoveAutoUpdate: true}, "")
	if u = step(settings{RevertData: new(false)}, ""); u.RevertData || !u.NoFallback {
		t.Errorf("--revert-data=false leaves %+v", u)
	}
	if u = step(settings{RevertData: new(true)}, ""); u.NoFallback {
		t.Errorf("--revert-data leaves %+v", u)
	}
	if strings.Replace(v.Submission.Source, "      revert_data      = true\n", "", 1) != original {
		t.Errorf("the file is now:\n%s\nwant:\n%s", v.Submission.Source, original)
	}
}

func TestInheritedUpdateSettingsAreRemoved(t *testing.T) {
	update := "update {\nsnapshot = [\"db\"]\nnewer_images = \"auto\"\nimage_age = \"1h\"\n}\n"
	old := written(t, strings.Replace(handwritten, `group "g"`, update+`group "g"`, 1))

	v, err := tryAt(state.MaxLevel, old, settings{Task: "app", RemoveSnapshots: []string{"db"}, RemoveAutoUpdate: true})
	if err != nil {
		t.Fatal(err)
	}
	if u := v.Job.TaskGroups[0].Update; listed(v) != "" || u.NewerImages != state.NewerImagesNotify || u.ImageAge != 0 {
		t.Errorf("the file is:\n%s", v.Submission.Source)
	}
}

func TestInvalidUpdateSettings(t *testing.T) {
	db, plain := []string{"db"}, shop(t)
	for _, c := range []struct {
		old  *version
		s    settings
		want string
	}{
		{plain, settings{RevertData: new(true)}, "needs the snapshot of a pool volume"},
		{plain, settings{Volume: "/data", RevertData: new(false), AutoUpdate: new(time.Hour)}, "must restore its data"},
		{plain, settings{Snapshots: db, RemoveSnapshots: db}, "both added and removed"},
		{plain, settings{AutoUpdate: new(time.Hour), RemoveAutoUpdate: true}, "give either"},
		{&version{Job: plain.Job}, settings{Snapshots: db}, "its job file is not stored"},
	} {
		if _, err := tryAt(state.MaxLevel, c.old, c.s); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.s, err, c.want)
		}
	}
}

func TestRetryKeepsTheSnapshot(t *testing.T) {
	h := newHistory(t)
	h.fail(settings{Image: "shop:2", Before: new("migrate"), Snapshots: []string{"db"}, Volume: "/data"})

	v := h.generate(settings{Image: "shop:3"})
	warnings := strings.Join(v.Warnings, "\n")
	if listed(v) != "db" || !strings.Contains(warnings, "its --snapshot db") {
		t.Errorf("the list is %q, with the warnings:\n%s", listed(v), warnings)
	}
	if v := h.generate(settings{Image: "shop:3", RemoveSnapshots: []string{"db"}}); listed(v) != "" {
		t.Errorf("after a removal, the list is %q", listed(v))
	}
}

func TestGeneratedJobIsRecognizedWithoutItsFile(t *testing.T) {
	if got := state.InferRelease(shop(t).Job, nil).Origin; got != state.FromDeploy {
		t.Errorf("the skeleton has the origin %q", got)
	}
	if got := state.InferRelease(written(t, handwritten).Job, nil).Origin; got != state.FromJobFile {
		t.Errorf("a user's job has the origin %q", got)
	}
}
