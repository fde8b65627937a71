package main

import (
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
	var out lockedBuffer
	a := h.app(strings.NewReader(""), &out, &out)
	a.Address = address

	res := apply.FromGit(h.t.Context(), a, gitapply.Request{
		Stack: "shop", Namespace: api.DefaultNamespace, Args: []string{"-f", h.tmp},
	})
	if res.Outcome != outcome || !strings.Contains(res.Error, want) {
		h.t.Errorf("got %+v, want %s with %q\n%s", res, outcome, want, out.String())
	}
	return res
}

func TestApplyFromGitOutcomes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("web.yaml", kubeWorkload("Deployment", "web"))
		h.applyAsChild(h.unusedURL(), gitapply.Transient, "")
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
		h.applyAsChild(contested, gitapply.Transient, "conflict")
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
