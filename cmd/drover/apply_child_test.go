package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/state/cause"
)

// applyAsChild applies the temporary directory through an address, as the confined process does. The result must
// have an outcome, and an error that contains want.
func (h *storyCluster) applyAsChild(address string, outcome gitapply.Outcome, want string) gitapply.Result {
	h.t.Helper()
	return h.applyRequest(address, gitapply.Request{}, outcome, want)
}

// applyRequest is applyAsChild with further fields of the request. The result has the output.
func (h *storyCluster) applyRequest(
	address string, req gitapply.Request, outcome gitapply.Outcome, want string,
) gitapply.Result {
	h.t.Helper()
	var out lockedBuffer
	a := h.app(strings.NewReader(""), &out, &out)
	a.Address = address

	req.Stack, req.Namespace, req.Args = "shop", api.DefaultNamespace, append(req.Args, "-f", h.tmp)
	res := apply.FromGit(h.t.Context(), a, req)
	res.Output = out.String()
	if res.Outcome != outcome || !strings.Contains(res.Error, want) {
		h.t.Errorf("got %+v, want %s with %q\n%s", res, outcome, want, out.String())
	}
	return res
}

func TestApplyFromGitOutcomes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("web.yaml", kubeWorkload("Deployment", "web"))
		h.applyAsChild(h.unusedURL(), gitapply.Rejected, "")
		h.applyAsChild("", gitapply.Applied, "")
		h.applyAsChild("", gitapply.Unchanged, "")

		var conflicts atomic.Int32
		contested := h.intercept("/v1/jobs/apply", func() *api.Error {
			if conflicts.Add(-1) < 0 {
				return nil
			}
			return &api.Error{Code: api.CodeConflict, Message: "conflict", Cause: cause.IndexMismatch}
		})
		h.file("db.yaml", kubeWorkload("Deployment", "db"))
		conflicts.Store(100)
		h.applyAsChild(contested, gitapply.Rejected, "conflict")
		conflicts.Store(1)
		if res := h.applyAsChild(contested, gitapply.Applied, ""); res.StackVersion != 1 {
			t.Errorf("got version %d, want 1", res.StackVersion)
		}

		var refusals atomic.Int32
		refusing := h.intercept("/v1/jobs/apply", func() *api.Error {
			refusals.Add(1)
			return api.ErrConflict
		})
		h.applyAsChild(refusing, gitapply.Rejected, "conflict")
		if refusals.Load() != 1 {
			t.Errorf("a permanent conflict was tried %d times", refusals.Load())
		}

		h.tmp = t.TempDir()
		h.file("job.hcl", `job "web" { }`)
		h.applyAsChild("", gitapply.Rejected, "has no group")
	})
}

func TestApplyFromGitStaysInNamespace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("namespace", "apply", "other")
		h.file("web.yaml", strings.Replace(kubeWorkload("Deployment", "web"), "{name:", "{namespace: other, name:", 1))
		h.applyAsChild("", gitapply.Rejected, `namespace "other"`)
		h.wantJobs("")
	})
}

func TestApplyFromGitAppliesAllOrNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const project = "{name: shop, services: {web: {image: " + kubeImage + ", volumes: [./icon:/icon:ro]}}}"
		h.file("compose.yml", project)
		h.file("icon", "first\x00")

		// The node runs no containers, so the apply would find no place for a volume.
		req := api.VolumeCreateRequest{Name: h.converted(project).Fills[0].Volume, Unfilled: true}
		if _, err := h.api.CreateVolume(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		h.applyAsChild("", gitapply.Applied, "")

		h.token = h.must("acl", "token", "create", "--policy", "ci", "-t", "{{.SecretID}}")
		h.file("compose.yml", strings.Replace(project, "volumes", "user: a, volumes", 1))
		h.file("icon", "second\x00")
		h.applyAsChild("", gitapply.Rejected, "needs a new copy of icon")
		h.wantJobs("default/shop:0")
	})
}

func TestFirstRunFromGitOnlyPlansAChange(t *testing.T) {
	const project = "{name: shop, services: {web: {image: " + kubeImage + ", environment: {%s}}}}"
	workload := kubeWorkload("Deployment", "web") + kubeConfigMap("a")

	for name, tt := range map[string]struct {
		file, running, committed string
		command                  string // that follows the apply
		want                     string // in the plan; "" if the commit is applied
	}{
		"new stack":   {"compose.yml", "", fmt.Sprintf(project, "A: b"), "", ""},
		"same files":  {"compose.yml", fmt.Sprintf(project, "A: b"), fmt.Sprintf(project, "A: b"), "", ""},
		"other value": {"compose.yml", fmt.Sprintf(project, "A: prod"), fmt.Sprintf(project, "A: dev"), "", "dev"},
		"default of a secret": {"compose.yml", fmt.Sprintf(project, `PASSWORD: "${REAL}"`),
			fmt.Sprintf(project, `PASSWORD: "${REAL:-public}"`), "", ""},
		"stopped job":  {"a.hcl", plainJob("a"), plainJob("a"), "job stop a --yes --detach", "would be started"},
		"pruned job":   {"a.hcl", plainJob("a"), plainJob("b"), "", "would be stopped"},
		"other Secret": {"all.yaml", workload + kubeSecret("a: x"), workload + kubeSecret("a: y1"), "", "a changed"},
		"only Secrets": {"all.yaml", kubeSecret("a: x"), kubeSecret("a: y1"), "", "a changed"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newStoryCluster(t).ready()
				if tt.running != "" {
					h.file(tt.file, tt.running)
					h.file(".env", "REAL=sesame1")
					h.pipe("", "apply -f $TMP --stack shop", 0, "")
					h.removeFile(".env")
				}
				if tt.command != "" {
					h.pipe("", tt.command, 0, "")
				}
				stored := func() string {
					return h.must("job", "list", "-t", "{{range .}}{{.JobModifyIndex}} {{end}}") +
						h.must("var", "list", "-t", "{{range .}}{{.ModifyIndex}} {{end}}")
				}
				before := stored()

				req, outcome := gitapply.Request{Unconfirmed: true}, gitapply.Planned
				switch {
				case tt.running == "":
					outcome = gitapply.Applied
				case tt.want == "":
					outcome = gitapply.Unchanged
				case tt.file == "all.yaml":
					req.Args = []string{"--update-secrets"}
				default:
					req.Args = []string{"--prune"}
				}
				h.file(tt.file, tt.committed)
				res := h.applyRequest("", req, outcome, "")

				if !strings.Contains(res.Output, tt.want) || strings.Contains(res.Output, "sesame") {
					t.Errorf("got the output %q, want %q and no secret", res.Output, tt.want)
				}
				if changed := stored() != before; changed != (outcome == gitapply.Applied) {
					t.Errorf("the indexes went from %q to %q", before, stored())
				}
			})
		})
	}
}

func TestRunFromGitKeepsEveryWarning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("compose.yml", oneService)
		h.file("docker-bake.hcl", "group \"default\" {\n  targets = [\"web\"]\n}\n")

		res := h.applyAsChild("", gitapply.Applied, "") // the node runs no containers
		if !strings.Contains(fmt.Sprint(res.Warnings), `service "web" fits on no node`) {
			t.Errorf("got the warnings %q for the output %s", res.Warnings, res.Output)
		}
	})
}
