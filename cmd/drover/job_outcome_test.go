package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// scripted writes a job web of one fake task. group and task are added to its blocks.
func (h *storyCluster) scripted(group, task string) string {
	const job = "job \"web\" {\ngroup \"g\" {\n%s\ntask \"t\" {\ndriver = \"fake\"\n%s\n}\n}\n}\n"
	return h.file("web.hcl", fmt.Sprintf(job, group, task))
}

// scriptCheck is a service whose check exits with a code.
func scriptCheck(code int) string {
	return fmt.Sprintf(`service {
		name = "web"
		port = "80"
		check {
			name     = "up"
			type     = "script"
			command  = "exit"
			args     = ["%d"]
			interval = "1s"
			timeout  = "1s"
		}
	}
	`, code)
}

// prints runs a command, and fails unless it exits with code and prints all the texts.
func (h *storyCluster) prints(command string, code int, texts ...string) {
	h.t.Helper()
	if err := h.printed(command, code, texts); err != nil {
		h.t.Error(err)
	}
}

// comesToPrint repeats a command until it exits with code and prints all the texts.
func (h *storyCluster) comesToPrint(command string, code int, texts ...string) {
	h.t.Helper()
	h.wait(command, func(context.Context) error { return h.printed(command, code, texts) })
}

func (h *storyCluster) printed(command string, code int, texts []string) error {
	x := h.run(strings.Fields(command)...)
	var errs []error
	if x.code != code {
		errs = append(errs, fmt.Errorf("exit code %d, want %d", x.code, code))
	}
	for _, text := range texts {
		if !strings.Contains(x.all(), text) {
			errs = append(errs, fmt.Errorf("%q is missing", text))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("drover %s: %w\n%s", command, err, x.all())
	}
	return nil
}

func TestChecksThatNeverPass(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	file := h.scripted(scriptCheck(2)+"update {\nmin_healthy_time = \"0s\"\nhealthy_deadline = \"3s\"\n}\n"+
		"migrate {\nmin_healthy_time = \"0s\"\nhealthy_deadline = \"3s\"\n}", "")
	const reason = `its check "up" is critical`
	h.prints("job run "+file, 1, "The allocation did not become ready", reason)
	h.prints("job wait --for running web", 0)
	h.prints("job wait --for healthy --timeout 2s web", 1, "is not healthy", reason)
	h.prints("job status web", 0, "= 0 of 1\n", "up is critical")
	h.prints("job why web", 0, reason)
	h.prints("alloc status web", 0, "= no: "+reason)
	h.comesToPrint("health", 1, "web: its allocation is not ready", "web: the service has no endpoint")
	h.must("job", "stop", "web")
	h.comesToPrint("health", 0, "All is well")
}

func TestHealthyComesAfterReady(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	h.prints("job run "+h.scripted(scriptCheck(0)+`update { min_healthy_time = "4m" }`, ""), 0)
	h.prints("job status web", 0, "= 1 of 1\n", "= version 0, running\n")
	h.prints("health", 0, "All is well")
	h.prints("job wait --for healthy --timeout 2s web", 1, "is not healthy")
}

func TestStatusShowsACrashBeforeTheRestart(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	h.must("job", "run", "--detach", h.scripted(`restart { delay = "10m" }`,
		"config {\nrun_for = \"20ms\"\nexit_code = 3\nstderr = \"no route to the database\"\n}"))
	h.comesToPrint("job status web", 0, "Last Failure", "exit code 3", "no route to the database")
	h.prints("job why web", 0, "exit code 3", "no route to the database")
	h.prints("health", 1, "keeps crashing", "no route to the database")
}

func TestCheckRestartIsAFailure(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	service := strings.Replace(scriptCheck(2), "timeout ", "check_restart {\nlimit = 1\ngrace = \"0s\"\n}\ntimeout ", 1)
	h.must("job", "run", "--detach", h.scripted(service+`restart { delay = "10m" }`, ""))
	h.comesToPrint("job status web", 0, "Last Failure", `check "up" failed`)
	h.comesToPrint("health", 1, "keeps crashing")
}

func TestStatusShowsTheDeployment(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	const update = "update {\ncanary = 1\nmin_healthy_time = \"0s\"\n}"
	h.must("job", "run", h.scripted(update, ""))
	h.must("job", "wait", "--for", "healthy", "web")
	h.must("job", "run", h.scripted(update, `env { V = "2" }`))
	h.prints("job status web", 0, "= 1 of 1, and 1 canary\n", "wait to be promoted", "drover job promote web")
	h.must("job", "promote", "web")
	h.prints("job status web", 0, "= 1 of 1\n", "= version 1, successful\n")
}

func TestStatusShowsOldValuesOfVariables(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	h.must("var", "put", "app/db", "password=old")
	// The first allocation to restart must stay ready for minutes before the second one follows.
	h.must("job", "run", h.scripted("count = 2\nupdate { min_healthy_time = \"4m\" }", `template {
		destination = "secrets/db"
		splay       = "0s"
		data        = "{{ with nomadVar \"app/db\" }}{{ .password }}{{ end }}"
	}`))
	h.must("var", "put", "--force", "app/db", "password=new")
	h.comesToPrint("job status web", 0, "Stale Variables", "has an old value of app/db")
	h.prints("var get app/db", 0, "Old Value In = web.g[")
	if got := h.must("var", "get", "--item", "password", "app/db"); got != "new" {
		t.Errorf("var get --item prints %q", got)
	}
	id := h.must("var", "get", "-t", "{{range .StaleAllocations}}{{.ID}} {{end}}", "app/db")
	ids := strings.Fields(id)
	h.prints("alloc status "+ids[len(ids)-1], 0, "Stale Variables", "app/db")
	h.prints("health", 0)
}
