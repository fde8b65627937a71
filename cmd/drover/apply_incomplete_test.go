package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
)

const oneService = "services: {web: {image: " + kubeImage + "}}"

func plainJob(id string) string {
	return `job "` + id + `" {` + pullingGroup("g", "@"+buildDigest("1"), false) + "}"
}

func (h *storyCluster) removeFile(name string) {
	h.t.Helper()
	if err := os.Remove(filepath.Join(h.tmp, name)); err != nil {
		h.t.Fatal(err)
	}
}

func TestAnotherFormatStopsNothing(t *testing.T) {
	files := map[string]string{
		"compose.yml": oneService, "web.yaml": kubeWorkload("Deployment", "web"), "nightly.hcl": plainJob("nightly"),
	}
	for _, c := range []struct{ first, added, job string }{
		{"compose.yml", "nightly.hcl", "shop"}, {"compose.yml", "web.yaml", "shop"}, {"web.yaml", "nightly.hcl", "web"},
	} {
		t.Run(c.first+"+"+c.added, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newStoryCluster(t).ready()
				h.shopFile(c.first, files[c.first])
				h.applyAsLeader(apply.GitRun{}, true, "")

				h.shopFile(c.added, files[c.added])
				h.applyAsLeader(apply.GitRun{}, false, c.first+" would be skipped")
				if c.added == "web.yaml" {
					h.applyAsLeader(apply.GitRun{}, false, "manifest "+filepath.Join(h.tmp, "shop", "web.yaml"))
				}
				h.pipe("", "apply -f $TMP/shop --stack shop --prune --yes", 1, c.first+" is skipped")
				h.wantJobs("default/" + c.job + ":0")

				h.removeFile("shop/" + c.added)
				h.shopFile("more/"+c.added, files[c.added])
				h.pipe("", "apply -f $TMP/shop -f $TMP/shop/more --stack shop --prune --yes", 0, "No jobs to prune")
			})
		})
	}
}

func TestSkippedFileDoesNotBlockOtherPruning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("compose.yml", oneService)
		h.file("a.hcl", plainJob("a"))
		h.file("b.hcl", plainJob("b"))
		h.pipe("", "apply -f $TMP --stack shop", 0, "Skipped")
		h.removeFile("b.hcl")
		h.pipe("", "apply -f $TMP --stack shop --prune --yes", 0, `Stopping job "b"`)
	})
}

func TestGitKeepsTheProjectName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.shopFile("compose.yml", oneService)
		h.pipe("", "apply -f $TMP/shop -p production", 0, "")
		h.applyAsLeader(apply.GitRun{Directory: "production"}, false, `a second copy of project "production"`)
		h.shopFile("compose.yml", "name: production\n"+oneService)
		h.applyAsLeader(apply.GitRun{}, false, `follow the repository as stack "production"`)

		h.shopFile("compose.yml", oneService)
		h.applyAsLeader(apply.GitRun{Directory: "staging"}, true, "")
		h.shopFile("compose.yml", "name: store\n"+oneService)
		h.applyAsLeader(apply.GitRun{}, false, "set `name: shop`")
		h.wantJobs("default/production:0 default/shop:0")

		h.must("job", "stop", "--yes", "--detach", "shop")
		h.applyAsLeader(apply.GitRun{}, true, `Registered job "store"`)
	})
}

func TestGitBuildsNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.shopFile("Dockerfile", "FROM scratch")
		h.shopFile("compose.yml", "services: {web: {build: .}}")
		h.applyAsLeader(apply.GitRun{}, false, `service "web" has no image`)

		h.shopFile("compose.yml", "services: {web: {build: ., image: "+kubeImage+"}}")
		if got := h.applyAsLeader(apply.GitRun{}, true, ""); !strings.Contains(got, `"web" is not built`) {
			t.Errorf("got the warnings %q", got)
		}
	})
}

func TestGitRejectsASecretThatItWouldNotStore(t *testing.T) {
	for name, workload := range map[string]string{"workload": kubeWorkload("Deployment", "web"), "alone": ""} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newStoryCluster(t).ready()
				h.file("all.yaml", workload+kubeSecret("a: first, b: first"))
				h.pipe("", "apply -f $TMP --stack shop", 0, "")
				h.file("all.yaml", workload+kubeSecret("a: second, b: first"))
				h.applyAsChild("", gitapply.Rejected, "differs from its Secret in a")

				h.file("all.yaml", workload+kubeSecret("a: first"))
				if res := h.applyAsChild("", gitapply.Unchanged, ""); len(res.Warnings) != 1 {
					t.Errorf("got the warnings %q for a removed item", res.Warnings)
				}
			})
		})
	}
}

func TestGitWarnsOfAJobWithoutFile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("a.hcl", plainJob("a"))
		h.file("b.hcl", plainJob("b"))
		h.applyAsChild("", gitapply.Applied, "")
		h.removeFile("b.hcl")
		res := h.applyAsChild("", gitapply.Unchanged, "")
		if len(res.Warnings) != 1 || !strings.Contains(res.Warnings[0], `job "b" has no file`) {
			t.Errorf("got the warnings %q", res.Warnings)
		}
	})
}

func TestCommitNeitherCausesNorUndoesAnImageUpdate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		commit := func(note, digit string) {
			t.Helper()
			h.shopFile("web.hcl", `job "shop" {`+"\n meta { note = \""+note+"\" }\n"+pullingGroup("g", "", false)+"}")
			h.applyAsLeader(apply.GitRun{}, true, "")
			h.wantDigests("shop", digit)
		}

		h.push("1")
		commit("first", "1")
		h.push("2")
		if _, err := h.api.OutdatedImages(t.Context(), api.QueryOptions{}); err != nil {
			t.Fatal(err)
		}
		commit("second", "1")

		h.must("job", "update", "shop", "--yes", "--detach")
		h.push("3")
		commit("second", "2")
		commit("third", "2")
	})
}
