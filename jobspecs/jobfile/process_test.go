package jobfile

import (
	"testing"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

func TestProcessSettingsAreKeptAndRemoved(t *testing.T) {
	change := func(old *version, s settings) *version {
		req := deploy.JobGenerateRequest{Settings: s, Job: old.Job, Submission: old.Submission, Level: state.MaxLevel}
		v, err := Generate(req, jobspecs.SubmissionParser(nil))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	all := settings{
		Command: &[]string{"work", "a b"}, Before: new(`migrate "${A:-b}"`), EnvFile: new("a/b"), Arch: new("arm64"),
	}
	none := settings{Command: &[]string{}, Before: new(""), EnvFile: new(""), Arch: new("")}

	plain := change(shop(t), none)
	set := change(plain, all)
	g := set.Job.TaskGroups[0]
	if task := g.Tasks[0]; task.Config["command"] != "work" || task.BeforeDeploy.Command != *all.Before ||
		len(task.Templates) == 0 || g.Constraints[0].RTarget != "arm64" {
		t.Errorf("a setting is missing:\n%s", set.Submission.Source)
	}

	wantChanges(t, set, change(set, all), "")
	wantChanges(t, set, change(set, settings{Image: "shop:2"}), "image=shop:2")
	wantChanges(t, plain, change(set, none), "")
}

func TestJobInDefaultPoolOfNamespaceIsEditable(t *testing.T) {
	old := shop(t)
	old.Job.NodePool = "team"
	wantChanges(t, old, apply(t, old, settings{Command: &[]string{"work"}}), "command=work")
}
