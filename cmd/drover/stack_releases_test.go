package main

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

// commitAll commits the files of the test's directory, and returns the commit.
func (h *storyCluster) commitAll() string {
	h.t.Helper()
	script := exec.Command("sh", "-ec", "git init -q; git add -A; "+
		"git -c user.name=t -c user.email=t@example.com -c commit.gpgsign=false commit -qm release; git rev-parse HEAD")
	script.Dir = h.tmp
	out, err := script.Output()
	if err != nil {
		h.t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// lastNumber returns the last version that a command has printed.
func lastNumber(x cmdResult) string {
	all := regexp.MustCompile(`(?:\bv|version )(\d+)`).FindAllStringSubmatch("v0 "+x.all(), -1)
	return all[len(all)-1][1]
}

func TestPrintedNumberSelectsItsRelease(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		numbers, commits := map[string]string{}, map[string]string{}
		release := func(name string, exitCode int) {
			h.file("compose.yml", fmt.Sprintf("{name: shop, services: {web: {image: app:1, restart: always, "+
				"environment: {NAME: %s}, deploy: {update_config: {failure_action: rollback}}, x-drover: {}, "+
				"healthcheck: {test: [CMD, exit, '%d']}}}}", name, exitCode))
			commits[name] = h.commitAll()
			numbers[name] = lastNumber(h.pipe("", "apply --wait -f $TMP/compose.yml", exitCode, ""))
		}
		wantRow := func(name, result string) {
			t.Helper()
			row := fmt.Sprintf(`(?m)^\d+ +\S+ +1 +%s +.+ +%s +`, commits[name][:7], regexp.QuoteMeta(result))
			if out := h.must("stack", "status", "shop"); !regexp.MustCompile(row).MatchString(out) {
				t.Errorf("no row matches %s:\n%s", row, out)
			}
		}

		release("first", 0)
		h.pipe("", "job scale shop web 2", 0, "")
		wantRow("first", "succeeded (live)")
		release("second", 0)
		release("broken", 1)
		wantRow("broken", "rolled back")
		wantRow("second", "succeeded (live)")
		h.pipe("", "stack revert shop --yes --to 1", 0, `Reverted stack "shop" to version 0`) // the scaling
		release("third", 0)

		for _, selectors := range []map[string]string{numbers, commits} {
			for _, name := range []string{"first", "second", "third"} {
				h.pipe("", "stack revert shop --yes --to "+selectors[name], 0, "")
				h.pipe("", "job inspect shop", 0, `"NAME": "`+name)
				wantRow(name, "succeeded (live)")
			}
		}
		h.pipe("", "stack revert shop --to 0123456", 1, "none of its stored versions is from commit 0123456")
	})
}

func TestPrintedNumberIsThatOfTheStack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		release := func(id, name string) string {
			h.file(id+".hcl", h.must("deploy", "app:1", "--name", id, "--env", "NAME="+name, "--print"))
			return lastNumber(h.pipe("", "apply --wait --stack shop -f $TMP", 0, ""))
		}

		release("web", "first")
		release("api", "first")
		good := release("web", "good")
		release("web", "bad")

		h.pipe("", "stack revert shop --yes --to "+good, 0, "")
		h.pipe("", "job inspect web", 0, `"NAME": "good"`)
	})
}

// checkedJob takes the job's ID, the name of its release, and the exit code of its check.
const checkedJob = `job %[1]q {
  update {
    auto_revert       = true
    healthy_deadline  = "1m"
    progress_deadline = "2m"
  }
  group "main" {
    task "main" {
      driver = "docker"
      config { image = "app:1" }
      env { NAME = %[2]q }
      service {
        name = %[1]q
        check {
          type     = "script"
          command  = "exit"
          args     = ["%[3]d"]
          interval = "5s"
          timeout  = "1s"
        }
      }
    }
  }
}`

func TestFailureInAStackHasTheNumbersOfItsReleases(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		release := func(id, name string, exitCode int) string {
			h.file(id+".hcl", fmt.Sprintf(checkedJob, id, name, exitCode))
			return h.pipe("", "apply --wait --stack shop -f $TMP", exitCode, "").all()
		}

		release("api", "first", 0)
		release("api", "second", 0)
		release("web", "good", 0)
		out := release("web", "bad", 1) + h.pipe("", "health", 0, "").all()
		for _, want := range []string{
			`Version 3 of stack "shop" failed`, `Registered version 4 of stack "shop"`,
			`version 3 of stack "shop" failed and was rolled back`,
		} {
			if !strings.Contains(out, want) {
				t.Errorf("the output lacks %s:\n%s", want, out)
			}
		}

		// The job's own versions are 0, 1 and 2. A line may name them only as such.
		own := regexp.MustCompile(`(?i)(\bv|version )[01]\b`)
		for line := range strings.Lines(out) {
			if own.MatchString(line) && !strings.Contains(line, "job version") {
				t.Errorf("this line names another release: %s", line)
			}
		}
	})
}

func TestRecordOutlivesAnOversizedFile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.pipe("", "deploy app:1 --name web --detach", 0, "")
		large := "#" + strings.Repeat("a", state.MaxSubmissionBytes) + "\n"
		file := h.must("job", "inspect", "--hcl", "web") + large

		for want, text := range map[state.ReleaseOrigin]string{
			state.FromDeploy: strings.Replace(file, "30s", "20s", 1), state.FromJobFile: large + file,
		} {
			h.pipe(text, "job run --detach -", 0, "the job file is not stored")
			j, _, err := h.api.Job(t.Context(), "web", api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if j.Release.Origin != want {
				t.Errorf("got %+v, want the origin %q", j.Release, want)
			}
		}
	})
}
