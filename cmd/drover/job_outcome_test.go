package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// webJobFile writes a job file for the job "web" with one fake task, and returns its path. group and task are inserted
// into the blocks of those names.
func (h *storyCluster) webJobFile(group, task string) string {
	const job = "job \"web\" {\ngroup \"g\" {\n%s\ntask \"t\" {\ndriver = \"fake\"\n%s\n}\n}\n}\n"
	return h.file("web.hcl", fmt.Sprintf(job, group, task))
}

// scriptCheck returns a service block whose health check exits with code.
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

// wantOutput runs a command, and fails the test unless it exits with code and prints all the texts.
func (h *storyCluster) wantOutput(command string, code int, texts ...string) {
	h.t.Helper()
	if err := h.checkOutput(command, code, texts); err != nil {
		h.t.Error(err)
	}
}

// waitOutput repeats a command until it exits with code and prints all the texts.
func (h *storyCluster) waitOutput(command string, code int, texts ...string) {
	h.t.Helper()
	h.wait(command, func(context.Context) error { return h.checkOutput(command, code, texts) })
}

func (h *storyCluster) checkOutput(command string, code int, texts []string) error {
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
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.webJobFile(scriptCheck(2)+"update {\nmin_healthy_time = \"0s\"\nhealthy_deadline = \"3s\"\n}\n"+
			"migrate {\nmin_healthy_time = \"0s\"\nhealthy_deadline = \"3s\"\n}", "")
		const reason = `its check "up" is critical`
		h.wantOutput("job run "+file, 1, "The allocation did not become ready", reason)
		h.wantOutput("job wait --for running web", 0)
		h.wantOutput("job wait --for healthy --timeout 2s web", 1, "is not healthy", reason)
		h.wantOutput("job status web", 0, "= 0 of 1\n", `Check "up" is failing`, "has no endpoints")
		h.wantOutput("job why web", 0, `Check "up" is failing`)
		h.wantOutput("why web", 0, "web: its allocation is not ready")
		h.wantOutput("alloc status web", 0, "= no: "+reason)
		h.waitOutput("health", 1, "web: its allocation is not ready", "Service web has no endpoints")
		h.must("job", "stop", "web")
		h.waitOutput("health", 0, "Cluster is healthy")
	})
}

func TestHealthyComesAfterReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.wantOutput("job run "+h.webJobFile(scriptCheck(0)+`update { min_healthy_time = "4m" }`, ""), 0)
		h.wantOutput("job status web", 0, "= 1 of 1\n", "= version 0, running\n")
		h.wantOutput("health", 0, "Cluster is healthy")
		h.wantOutput("job wait --for healthy --timeout 2s web", 1, "is not healthy")
	})
}

func TestRenamedGroupThatCannotBePlaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const job = `job "web" {
		group %q {
			update { max_parallel = 0 }
			task "t" {
				driver = "fake"
				resources { memory = %d }
			}
		}
	}`
		h.wantOutput("job run "+h.file("old.hcl", fmt.Sprintf(job, "old", 64)), 0)
		h.wantOutput("job run --timeout 30s "+h.file("new.hcl", fmt.Sprintf(job, "new", 9_000_000)), 2,
			"memory: needs", "Condition: serving v0")
	})
}

func TestStatusShowsACrashBeforeTheRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.webJobFile(`restart { delay = "10m" }`,
			"config {\nrun_for = \"20ms\"\nexit_code = 3\nstderr = \"no route to the database\"\n}"))
		h.waitOutput("job status web", 0, "keeps crashing", "Exit code 3", "no route to the database")
		h.wantOutput("job why web", 0, "Exit code 3", "no route to the database")
		h.wantOutput("health", 1, "keeps crashing", "no route to the database")
	})
}

func TestCheckRestartIsAFailure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		service := strings.Replace(scriptCheck(2), "timeout ",
			"check_restart {\nlimit = 1\ngrace = \"0s\"\n}\ntimeout ", 1)
		h.must("job", "run", "--detach", h.webJobFile(service+`restart { delay = "10m" }`, ""))
		h.waitOutput("job status web", 0, "keeps crashing", `"up" failed`)
		h.waitOutput("health", 1, "keeps crashing")
	})
}

func TestStatusShowsTheDeployment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const update = "update {\ncanary = 1\nmin_healthy_time = \"0s\"\n}"
		h.must("job", "run", h.webJobFile(update, ""))
		h.must("job", "wait", "--for", "healthy", "web")
		h.must("job", "run", h.webJobFile(update, `env { V = "2" }`))
		h.wantOutput("job status web", 0, "= 1 of 1, and 1 canary\n", "are waiting for promotion",
			"drover job promote web")
		h.must("job", "promote", "web")
		h.wantOutput("job status web", 0, "= 1 of 1\n", "= version 1, successful\n")
	})
}

func TestStatusShowsOldValuesOfVariables(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("var", "put", "app/db", "password=old")
		// The first allocation to restart must stay ready for minutes before the second one follows.
		h.must("job", "run", h.webJobFile("count = 2\nupdate { min_healthy_time = \"4m\" }", `template {
		destination = "secrets/db"
		splay       = "0s"
		data        = "{{ with nomadVar \"app/db\" }}{{ .password }}{{ end }}"
	}`))
		h.wantOutput("var put --force app/db password=new", 0, "restart if a value they use has changed: web")
		h.waitOutput("job status web", 0, "Stale Variables", "is using an old value of app/db")
		h.wantOutput("var get app/db", 0, "Old Value In = web.g[")
		if got := h.must("var", "get", "--item", "password", "app/db"); got != "new" {
			t.Errorf("var get --item prints %q", got)
		}
		id := h.must("var", "get", "-t", "{{range .StaleAllocations}}{{.ID}} {{end}}", "app/db")
		ids := strings.Fields(id)
		h.wantOutput("alloc status "+ids[len(ids)-1], 0, "Stale Variables", "app/db")
		h.wantOutput("health", 0)
	})
}

func TestWhyReportsFailedRun(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", "--detach", h.file("sweep.hcl", `job "sweep" {
		type = "sysbatch"
		group "g" {
			restart { attempts = 0 }
			task "t" {
				driver = "fake"
				config {
					run_for   = "20ms"
					exit_code = 3
				}
			}
		}
	}`))
		h.waitOutput("job why sweep", 0, `Job "sweep" has failed`, "code 3")
	})
}
