package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
)

// shopFile writes a file below the directory shop.
func (h *storyCluster) shopFile(name, text string) {
	h.t.Helper()
	if err := os.MkdirAll(filepath.Dir(filepath.Join(h.tmp, "shop", name)), 0o755); err != nil {
		h.t.Fatal(err)
	}
	h.file(filepath.Join("shop", name), text)
}

// applyAsLeader applies the directory shop as for a commit, and checks the outcome like pipe.
func (h *storyCluster) applyAsLeader(run apply.GitRun, succeeds bool, want string, flags ...string) (
	warnings string,
) {
	h.t.Helper()
	var out lockedBuffer
	a := h.app(strings.NewReader(""), &out, &out)
	root := newRootWith(a, apply.NewGitApplyCommand(a, &run))
	defer releaseCommands(root)

	args := []string{"apply", "-f", filepath.Join(h.tmp, "shop"), "--stack", "shop", "--yes", "--prune"}
	root.SetArgs(append(args, flags...))
	err := root.ExecuteContext(h.t.Context())
	got := fmt.Sprint(out.String(), err, run.Warnings)
	if (err == nil) != succeeds || !strings.Contains(got, want) || strings.Contains(got, "sesame") {
		h.t.Errorf("want success %t and %q, got:\n%s", succeeds, want, got)
	}

	isUnplaced := func(w string) bool { return strings.Contains(w, "fits on no node") } // the node runs no containers
	return strings.Join(slices.DeleteFunc(run.Warnings, isUnplaced), "\n")
}

func TestPinKeep(t *testing.T) {
	for name, text := range map[string]func(tag string, services ...string) string{
		"web.hcl": func(tag string, services ...string) string {
			text := ""
			for _, name := range services {
				text += strings.ReplaceAll(pullingGroup(name, "", true), "app:1", "app:"+tag)
			}
			return `job "shop" {` + text + "}"
		},
		"compose.yml": func(tag string, services ...string) string {
			text := strings.ReplaceAll(composeShop(services...), "environment: [DB_PASSWORD]", "pull_policy: always")
			return strings.ReplaceAll(text, kubeImage, "example.com/app:"+tag)
		},
		"web.yaml": func(tag string, services ...string) (text string) {
			for _, name := range services {
				text += strings.ReplaceAll(kubeWorkload("Deployment", name), kubeImage, "example.com/app:"+tag)
			}
			return text + kubeSecret("password: x") + kubeConfigMap(fmt.Sprint("m", len(services)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newStoryCluster(t).ready()
				apply := func(digit, tag string, services ...string) {
					t.Helper()
					h.shopFile(name, text(tag, services...))
					h.applyAsLeader(apply.GitRun{}, true, "")
					if name != "web.yaml" {
						h.wantDigests("shop", strings.Repeat(digit, len(services)))
						return
					}
					for _, id := range services {
						h.wantDigests(id, digit)
					}
				}

				h.push("1")
				apply("1", "1", "web")
				h.push("2")
				apply("1", "1", "web", "worker")
				apply("1", "1", "front")

				id := "shop"
				if name == "web.yaml" {
					id = "front"
				}
				h.must("job", "stop", "--yes", "--detach", id)
				apply("1", "1", "front")

				h.machine.Publish("example.com/app:2", buildDigest("3"))
				apply("3", "2", "front")
				h.must("stack", "revert", "shop", "--yes", "--detach")
				apply("1", "1", "front")
			})
		})
	}
}

func TestPinKeepIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.push("1")
		h.file("web.hcl", `job "web" {`+pullingGroup("web", "", false)+"}")
		h.pipe("", "apply -f $TMP/web.hcl --pin=keep --pull", 1, "contradict")

		// A registration needs no earlier request for that.
		h.must("apply", "-f", h.tmp+"/web.hcl")
		j, _, err := h.api.Job(t.Context(), "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		j.TaskGroups[0].Tasks[0].Config["image"] = "example.com/app:1"
		resp, err := h.api.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: j.Job, Pin: api.PinKeep},
			api.WriteOptions{})
		if err != nil || resp.Changed {
			t.Errorf("got %+v, %v", resp, err)
		}
	})
}

func TestApplyFromGit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		group := pullingGroup("g", "@"+buildDigest("1"), false)
		h.must("job", "run", "--detach", h.file("other.hcl", `job "other" {`+group+"}"))
		h.applyAsLeader(apply.GitRun{}, false, "no such file")

		// The environment of the process does not count.
		project := "name: shop\nservices:\n  web: {image: " + kubeImage + ", environment: {A: $PATH}"
		h.shopFile("compose.yml", project+"}")
		h.applyAsLeader(apply.GitRun{}, false, "compose.yml:3: the variable PATH is not set\n  To fix that, run "+
			"`drover var put stacks/shop/env PATH=…`")
		h.applyAsLeader(apply.GitRun{Env: map[string]string{"B": "b"}}, false, "drover var set stacks/shop/env")

		run := apply.GitRun{Env: map[string]string{"PATH": "sesame"}}
		h.applyAsLeader(run, true, "")
		h.pipe("", "job inspect shop", 0, "${secret.env.A}")
		h.shopFile("compose.yml", project+", mem_limit: $PATH}")
		h.applyAsLeader(run, false, "[redacted]")
		h.shopFile("compose.yml", project+", volumes: ['/$PATH:/a']}")
		h.applyAsLeader(run, false, "/[redacted]")
		h.shopFile("compose.yml", project+", volumes: ['$PATH:/a']}\nvolumes: {sesame: {external: true}}")
		h.applyAsLeader(run, true, "[redacted]")

		if err := os.Remove(h.tmp + "/shop/compose.yml"); err != nil {
			t.Fatal(err)
		}
		h.applyAsLeader(run, false, "contains no job files")
		h.wantJobs("default/other:0 default/shop:1")

		h.shopFile("one.env", sopsSample(t, "one.env"))
		job := `job "web" {` + "\n meta { a = %s }\n" + group + "}"
		h.shopFile("web.hcl", fmt.Sprintf(job, `file("one.env")`))
		h.applyAsLeader(run, false, "job files do not decrypt them")
		h.pipe("", "apply -f $TMP/shop --dry-run", 0, "job files do not decrypt them")

		h.shopFile("web.hcl", "variable \"a\" {}\n"+fmt.Sprintf(job, `file(var.a)`))
		h.applyAsLeader(apply.GitRun{}, false, "[redacted]", "--var", "a=sesame")

		h.shopFile("web.hcl", fmt.Sprintf(job, `env("MODE")`))
		h.applyAsLeader(apply.GitRun{Env: map[string]string{"MODE": "fast"}}, true, `Stopping job "shop"`)
		h.pipe("", "job inspect web", 0, "fast")
		h.wantJobs("default/other:0 default/web:0")
	})
}

func TestPinKeepAfterAnotherTag(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := func(tag, want string) {
			t.Helper()
			text := `job "web" {` + strings.ReplaceAll(pullingGroup("g", "", false), "app:1", "app:"+tag) + "}"
			h.must("apply", "--pin=keep", "-f", h.file("web.hcl", text))
			h.wantDigests("web", want)
		}
		h.push("1")
		h.machine.Publish("example.com/app:2", buildDigest("3"))
		apply("1", "1")
		time.Sleep(time.Minute) // until the version is stable

		h.push("2")
		apply("2", "3")
		apply("1", "1")

		apply("2", "3")
		time.Sleep(time.Minute)
		apply("1", "1")
	})
}
