package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// converted converts a project whose files are in h.tmp.
func (h *storyCluster) converted(project string) *compose.Result {
	h.t.Helper()
	r, err := compose.Convert(h.t.Context(), compose.Input{
		Files: []compose.Source{{Name: "compose.yml", Text: []byte(project)}}, Dir: h.tmp, JobDir: h.tmp,
		Apply: true,
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return r
}

func TestCloneReleasesWithWhatTheClusterKeeps(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("volume", "create", "shop.host/srv/media")
		h.shopFile("compose.yml", "name: shop\nservices:\n  web: {image: "+kubeImage+", env_file: app.env, "+
			"volumes: [/srv/media:/media],\n    environment: {KEY: '${API_KEY:-dev}', DB: '${DB_NAME:-dev}'}}\n"+
			"  mail: {image: "+kubeImage+", profiles: [mail]}")
		h.shopFile("prod.yml", "services: {web: {user: app}}")
		h.inTemp(`cd shop; printf '*.env\n*.override.yml\n' >.gitignore; git init -q; commit .; git clone -q . ../clone
			printf 'API_KEY=sesame1\nDB_NAME=live\n' >.env; echo A=sesame2 >app.env`)
		h.pipe("", "apply -f $TMP/shop/compose.yml -f $TMP/shop/prod.yml --profile mail --host-paths volumes "+
			"--scale mail=2", 0, "")

		clone := "apply -f $TMP/clone --prune --yes " + h.secretFor("--policy", "ci")
		h.pipe("", clone, 0, "Kept from the previous release: -f compose.yml, -f prod.yml, --profile mail, "+
			"--scale mail=2, --host-paths volumes, app.env, API_KEY, DB_NAME.")
		h.pipe("", "apply -f $TMP/clone/compose.yml", 1, "applied with prod.yml")

		h.file("clone/.env", "API_KEY=dev-key")
		h.pipe("", clone, 1, "outside Git than the project runs with: .env (API_KEY)")
		h.pipe("", clone+" --no-local", 0, "unchanged")
		h.wantJobs("default/shop:0")

		h.inTemp("sed -i 's/user: app/user: web/' clone/prod.yml")
		h.pipe("", clone+" --no-local --profile=", 0, "")
		h.wantSecrets(1, "sesame1 sesame2")
		if job := h.must("job", "inspect", "shop"); !strings.Contains(job, "live") || strings.Contains(job, "mail") {
			t.Errorf("want the kept variable and no profile, got:\n%s", job)
		}

		h.shopFile(".env", "API_KEY=sesame3")
		h.pipe("", "apply -f $TMP/shop", 0, "API_KEY changed")
		h.wantSecrets(2, "sesame2 sesame3")
		h.wantNothingRevealed("shop")
	})
}

func TestRollbackKeepsTheSecretOfTheNewerRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.shopFile("compose.yml", oneService)
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.shopFile("compose.yml", composeShop("web"))
		h.shopFile(".env", "DB_PASSWORD=sesame")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.pipe("", "stack revert shop --to 0 --detach", 0, "")

		h.removeFile("shop/.env")
		h.pipe("", "apply -f $TMP/shop", 0, "Kept from the previous release: DB_PASSWORD.")
		h.wantSecrets(3, "sesame")

		// A conversion by an older CLI has used none of that.
		j, _, err := h.api.Job(t.Context(), "shop", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		source := &state.Submission{Source: "# Converted from compose.yml by `drover apply`."}
		old := api.ApplyJob{Job: j.Job, JobModifyIndex: j.JobModifyIndex, Submission: source}
		_, err = h.api.PlanApply(t.Context(), &api.ApplyRequest{Jobs: []api.ApplyJob{old}})
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Cause != cause.OldClient {
			t.Errorf("got %v", err)
		}
	})
}

func TestMissingOptionalEnvFileKeepsSecrets(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.shopFile("compose.yml",
			"services: {web: {image: "+kubeImage+", env_file: [a.env, {path: b.env, required: false}]}}")
		h.shopFile("a.env", "API_KEY=default")
		h.shopFile("b.env", "API_KEY=sesame")
		h.pipe("", "apply -f $TMP/shop", 0, "")

		h.removeFile("shop/b.env")
		h.shopFile("a.env", "API_KEY=default\nB=2")
		h.pipe("", "apply -f $TMP/shop", 0, "B added")
		h.wantSecrets(1, "2 sesame")
	})
}

func TestEnvFileIsPartOfTheVersion(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := "apply -f $TMP/compose.yml --token " + h.must("acl", "token", "create", "--policy", "ci", "-t",
			"{{.SecretID}}")
		const service = ": {image: " + kubeImage + ", env_file: .env"
		h.file("compose.yml", "name: shop\nservices:\n  web"+service+"}\n  worker"+service+"}\n  db"+service+
			", environment: [MODE=own], volumes: [./key:/key:ro]}")
		h.file("key", "-----BEGIN PRIVATE KEY-----")

		// want checks the number of variables, and returns the templates of db.
		want := func(n int) string {
			t.Helper()
			all, _, err := h.api.Variables(t.Context(), api.QueryOptions{})
			if err != nil || len(all) != n || slices.ContainsFunc(all, func(v api.VariableMetadata) bool {
				return v.Version != 1
			}) {
				t.Fatalf("got %+v (%v), want %d variables that never change", all, err, n)
			}
			j, _, err := h.api.Job(t.Context(), "shop", api.QueryOptions{})
			if err != nil {
				return ""
			}
			return fmt.Sprint(j.Group("db").Tasks[0].Templates)
		}

		h.file(".env", "MODE=one\nDB_PASSWORD=sesame")
		if x := h.pipe("", apply+" --dry-run", 0, "web would be stored"); strings.Contains(x.all(), "var put") {
			t.Errorf("the checklist asks for a variable:\n%s", x.all())
		}
		want(0)
		h.pipe("", apply, 0, "The file key of db was stored")
		db := want(3) // the kept env file and key share those of the services
		h.pipe("", apply+" --dry-run", 0, `Job "shop" is unchanged`)
		h.pipe("", apply, 0, "unchanged")

		h.file(".env", "MODE=two\nDB_PASSWORD=sesame")
		h.pipe("", apply+" --dry-run", 0, "MODE changed")
		want(3)
		h.pipe("", apply, 0, "MODE changed")
		h.wantJobs("default/shop:1")
		if want(4) != db {
			t.Error("db has changed, although it overrides the value")
		}

		h.file("key", "-----BEGIN PRIVATE KEY-----\nrenewed")
		h.pipe("", apply, 0, "")
		h.wantJobs("default/shop:2")
		want(5)

		if err := os.Remove(filepath.Join(h.tmp, "key")); err != nil {
			t.Fatal(err)
		}
		h.pipe("", apply, 0, "unchanged")
	})
}

// storeAsLevel7 stores the project shop like a CLI of 0.7.0, with one variable for all passwords that web ever had.
func (h *storyCluster) storeAsLevel7(project string) {
	h.t.Helper()
	h.must("var", "put", "compose/shop/web", "DB_PASSWORD=sesame1", "UNUSED=sesame0")
	r := h.converted(project)
	source := string(r.Job)
	for placeholder := range r.Values {
		source = strings.ReplaceAll(source, placeholder, "compose/shop/web")
	}

	j, diags := jobspecs.Parse(jobspecs.Source{Data: []byte(source)}, jobspecs.Inputs{})
	if diags.HasErrors() {
		h.t.Fatal(diags)
	}
	applied := api.ApplyJob{Job: j, Release: &state.Release{Origin: state.FromCompose}}
	req := &api.ApplyRequest{Stack: "shop", Jobs: []api.ApplyJob{applied}}
	if _, err := h.api.ApplyJobs(h.t.Context(), req, api.WriteOptions{}); err != nil {
		h.t.Fatal(err)
	}
}

func TestProjectWithoutARecordOfItsInputs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml "
		h.file("compose.yml", composeShop("web"))
		h.file(".env", "DB_PASSWORD=sesame1")
		h.storeAsLevel7(composeShop("web"))

		h.removeFile(".env")
		h.pipe("", apply+"--prune --yes", 1, "variables are not set")

		h.file(".env", "DB_PASSWORD=dev")
		h.pipe("", apply+h.secretFor("--policy", "developer"), 1, "outside Git than the project runs with: DB_PASSWORD")
		h.pipe("", apply+"--dry-run", 0, "DB_PASSWORD changed")

		h.file(".env", "DB_PASSWORD=sesame1")
		h.pipe("", apply, 0, "unchanged")
		h.removeFile(".env")
		h.pipe("", apply, 0, "unchanged")

		h.file(".env", "DB_PASSWORD=sesame2")
		h.pipe("", apply, 0, "DB_PASSWORD changed")
		h.wantSecrets(0, "sesame0 sesame1")
		h.wantSecrets(1, "sesame2")
	})
}
