package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// fakeDocker builds and pushes the same image every time, and leaves a file when it has pushed.
const fakeDocker = `#!/bin/sh
digest=sha256:$(printf %064d 7)
case $1 in
build) [ "$2" = --help ] || echo $digest >"$5" ;;
inspect) echo ` + runtime.GOARCH + ` ;;
push) echo $digest; touch "$0.pushed" ;;
esac
`

// buildDirectory returns a project that fakeDocker builds.
func buildDirectory(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"docker":       fakeDocker,
		"Dockerfile":   "FROM scratch\n",
		"large.env":    "A=" + strings.Repeat("a", 900<<10),
		"compose.yaml": "name: stack\nservices:\n  web: {build: ., image: 127.0.0.1:1/shop, restart: always}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("DROVER_BUILDER", "docker")
	return dir
}

func TestBuildsAreRecordedWithoutANewVersion(t *testing.T) {
	dir := buildDirectory(t)
	aloneInVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		wantBuild := func(id string) {
			t.Helper()
			j, _, err := h.api.Job(t.Context(), id, api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if builds := j.Release.Builds; len(builds) != 1 || builds[0].Digest != "sha256:000000000000" {
				t.Errorf("job %s has the builds %+v", id, builds)
			}
		}

		deploy := "deploy " + dir + " --name shop --image 127.0.0.1:1/shop --no-pin --detach"
		h.wantOutput(deploy+" --env-file "+dir+"/large.env", 1, "the env file cannot be stored")
		if _, err := os.Stat(dir + "/docker.pushed"); err == nil {
			t.Error("the image was pushed although its env file was refused")
		}

		h.wantOutput(deploy, 0, "Registered")
		h.wantOutput(deploy, 0, "unchanged")
		h.wantOutput("deploy --name shop --env A=b --detach", 0)
		wantBuild("shop")

		apply := "apply --no-pin -f " + dir + "/compose.yaml"
		h.wantOutput(apply, 0, "Registered")
		h.wantOutput(apply, 0, "unchanged")
		wantBuild("stack")
	})
}

func TestRefusedApplyBuildsNothing(t *testing.T) {
	dir := buildDirectory(t)
	aloneInVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.pipe("{name: stack, services: {db: {image: db}}}", "apply --no-pin -f -", 0, "Registered")

		h.wantOutput("apply --no-pin -f "+dir+"/compose.yaml", 1, "--prune")
		if _, err := os.Stat(dir + "/docker.pushed"); err == nil {
			t.Error("the image was pushed although the apply was refused")
		}
	})
}
