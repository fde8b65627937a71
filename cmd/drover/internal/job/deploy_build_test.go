package job

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
)

func deployWith(t *testing.T, line string) (*deployOptions, error) {
	t.Helper()
	o, cmd := &deployOptions{}, &cobra.Command{}
	o.addFlags(cmd)
	if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	return o, o.complete(cmd.Flags(), cmd.Flags().Args())
}

func writeDockerfile(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestBuildArgs(t *testing.T) {
	t.Chdir(t.TempDir())
	writeDockerfile(t, "shop", "")

	o, err := deployWith(t, "./shop --build-arg A=b,c --build-arg D")
	if want := []string{"--build-arg", "A=b,c", "--build-arg", "D"}; err != nil || !slices.Equal(o.build.Flags, want) {
		t.Errorf("got %+v, %v", o.build, err)
	}
	for _, line := range []string{"shop:1 --build-arg A=b", "./shop --build-arg =b"} {
		if _, err := deployWith(t, line); err == nil {
			t.Errorf("%s is accepted", line)
		}
	}
}

func TestDirectoryReplacesOnlyItsOwnJob(t *testing.T) {
	t.Chdir(t.TempDir())
	writeDockerfile(t, "crm/backend", "a")
	writeDockerfile(t, "other/backend", "b")
	writeDockerfile(t, "copy/backend", "a")

	first, _ := deployWith(t, "./crm/backend --port 80 --host crm.test")
	first.Settings.Image = "a:1@sha256:" + strings.Repeat("a", 64)
	built, err := jobfile.Generate(first.JobGenerateRequest, jobspecs.SubmissionParser(nil))
	if err != nil {
		t.Fatal(err)
	}
	first.build.Record = first.build.Origin(t.Context())
	first.build.Record.Digest = "sha256:aaaaaaaaaaaa"

	for line, want := range map[string][2]string{ // with and without a record
		"./crm/backend":                   {"accepted", "refused"},
		"./crm/backend --host new.test":   {"accepted", "refused"},
		"./copy/backend":                  {"refused", "refused"},
		"./other/backend":                 {"refused", "refused"},
		"./other/backend --host crm.test": {"refused", "refused"},
		"./other/backend --name backend":  {"accepted", "accepted"},
	} {
		for i, stored := range []state.Release{{Builds: first.buildRecords()}, {}} {
			o, _ := deployWith(t, line)
			o.Job, o.stored = built.Job, stored
			draft := &deploy.JobGenerateResponse{Group: "backend", Task: "backend"}

			got := "accepted"
			if o.checkProject(t.Context(), &cli.App{}, draft) != nil {
				got = "refused"
			}
			if got != want[i] {
				t.Errorf("%s, with a record %t: %s, want %s", line, i == 0, got, want[i])
			}
		}
	}
}
