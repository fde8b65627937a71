package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// TestRevertData restores the data of a SQLite application, automatically and by command.
func TestRevertData(t *testing.T) {
	t.Parallel()
	n := newDataCluster(t, 1, 0).notes("notes")
	n.create(t, "--env", "STOP_SECONDS=1")

	runSteps(t, []step{
		{"a crash after the migration loses no write", n.crashAfterMigration},
		{"update", func(t *testing.T) {
			n.run(t, "deploy", "--name", n.job, "--env", "SCHEMA=2", "--env", "STOP_SECONDS=0")
			n.write(t, "text", "later")
		}},
		{"ci may not restore", n.refuseCI},
		{"revert", func(t *testing.T) {
			out := n.run(t, "job", "revert", n.job, "--data", "--yes")
			if slices.Contains(n.read(t, "body"), "later") {
				t.Error("the volume still has a write of the newer version")
			}

			aside := n.wantSnapshots(t, n.volume, "before-restore-", 2)[0]
			wantOutput(t, out, aside)
			if !slices.Contains(n.exported(t, "--snapshot", aside), "later") {
				t.Errorf("%s lacks the write of the newer version", aside)
			}
		}},
	})
}

func (n notesApp) crashAfterMigration(t *testing.T) {
	n.write(t, "body", "first")
	stop := n.keepWriting(t)
	n.fails(t, "deploy", "--name", n.job, "--env", "SCHEMA=2", "--env", "CRASH=start")
	n.await(t, "the old version is back", n.via.Deployed(n.job))
	n.write(t, "body", "last")

	acknowledged, stored := stop(), n.read(t, "body")
	if len(acknowledged) == 0 {
		t.Error("no write was acknowledged")
	}
	for _, note := range append(acknowledged, "first") {
		if !slices.Contains(stored, note) {
			t.Errorf("the acknowledged write %s is lost", note)
		}
	}
}

func (n notesApp) refuseCI(t *testing.T) {
	token := n.run(t, "acl", "token", "create", "--name", "pipeline", "--policy", "ci", "-t", "{{.SecretID}}")
	asCI := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), n.Drover, args...)
		cmd.Env = slices.Concat(os.Environ(), n.via.Env(), []string{"DROVER_TOKEN=" + strings.TrimSpace(token)})
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := asCI("job", "status", n.job); err != nil {
		t.Fatalf("the token does not work: %v\n%s", err, out)
	}

	before := n.identity(t, n.job)
	if out, err := asCI("job", "revert", n.job, "--data", "--yes"); err == nil || !strings.Contains(out,
		string(api.CapVolumeWrite)) {
		t.Errorf("got %v, want a refusal that names the capability:\n%s", err, out)
	}
	if after := n.identity(t, n.job); after != before {
		t.Errorf("the job has changed from %s to %s", before, after)
	}
}

// TestRevertDataRules checks when snapshots are taken, kept and restored.
func TestRevertDataRules(t *testing.T) {
	inDataSuite(t)
	c := newDataCluster(t, 1, 0)

	t.Run("a version that was ready keeps its data", c.notes("ready").crashAfterReady)
	t.Run("snapshots outlast small changes", c.notes("often").updateOften)
	t.Run("Compose", c.notes("site").composeDayTwo)
}

func (n notesApp) crashAfterReady(t *testing.T) {
	n.create(t, "--revert-data")
	n.write(t, "body", "first")

	// The deployment must still be running when the new version crashes.
	file := strings.Replace(n.printed(t, "--name", n.job, "--env", "SCHEMA=2", "--env", "CRASH=note"),
		`min_healthy_time = "1s"`, `min_healthy_time = "2m"`, 1)
	n.run(t, "job", "run", "--detach", jobFile(t, file))
	n.write(t, "text", "crash")
	n.await(t, "the new version stays", func(ctx context.Context) error {
		_, _ = n.via.Drover(ctx, "deployment", "fail", n.job) // it may have failed already
		return prints(n.via, "failed", "deployment", "status", n.job)(ctx)
	})

	n.wantSnapshots(t, n.volume, "before-restore-", 0)
	wantNotes(t, "the volume", n.exported(t), "first", "crash")
	n.run(t, "job", "stop", n.job)
}

func (n notesApp) updateOften(t *testing.T) {
	n.create(t)
	for i := range 20 {
		n.run(t, "deploy", "--name", n.job, "--env", fmt.Sprint("BUILD=", i))
	}

	var want []string
	for version := 20; version > 0; version-- {
		want = append(want, fmt.Sprint("update-often-", version))
	}
	if got := n.wantSnapshots(t, n.volume, "update-", len(want)); !slices.Equal(got, want) {
		t.Errorf("the snapshots are %q, want %q", got, want)
	}

	n.run(t, "job", "scale", n.job, "0")
	n.run(t, "job", "scale", n.job, "1")
	n.write(t, "body", "first")
	if got := n.wantSnapshots(t, n.volume, "update-", len(want)); !slices.Equal(got, want) {
		t.Errorf("after scaling, the snapshots are %q, want %q", got, want)
	}
	n.run(t, "job", "stop", n.job)
}

// siteProject has the verbs environment, further keys of the service, and keys of the volume.
const siteProject = `name: site
services:
  web:
    image: notes:1
    restart: always
    environment: {%s}
    volumes: [data:/data]
    x-drover: {hosts: [site.internal], port: 8080, %s}
  reader:
    image: notes:1
    restart: always
    init: true
    command: sleep 100000
    volumes: ["data:/data:ro"]
volumes:
  data: {name: site-data, %s}
`

// composeDayTwo gives the volume of a project a capacity, and then changes its settings.
func (n notesApp) composeDayTwo(t *testing.T) {
	const pooled = "x-drover: {capacity: 32MiB}"
	apply := func(env, service, volume string) []string {
		return applyArgs(t, fmt.Sprintf(siteProject, env, service, volume))
	}
	n.run(t, apply("", "", "")...)
	n.write(t, "body", "first")

	n.run(t, apply("", "", pooled)...)
	wantNotes(t, "the converted volume", n.read(t, "body"), "first")

	n.fails(t, apply("SCHEMA: 2, CRASH: start", "", pooled)...)
	n.await(t, "the old version is back", n.via.Deployed(n.job))
	wantNotes(t, "the restored volume", n.read(t, "body"), "first")

	_, allocs, _ := strings.Cut(strings.TrimPrefix(n.identity(t, n.job), "version "), " ")
	n.run(t, apply("", "", "x-drover: {capacity: 64MiB}")...)
	n.await(t, "the volume grows", prints(n.via, "64", "volume", "status", n.volume, "-t", "{{.Pool.CapacityMB}}"))
	wantOutput(t, n.identity(t, n.job), allocs)

	n.run(t, apply("", "", "")...)
	wantNotes(t, "the volume without x-drover", n.read(t, "body"), "first")
}

// applyArgs writes a Compose file, and returns the command that applies it.
func applyArgs(t *testing.T, project string) []string {
	t.Helper()
	file := t.TempDir() + "/compose.yml"
	must(t, os.WriteFile(file, []byte(project), 0o600))
	return []string{"apply", "--wait", "-f", file}
}
