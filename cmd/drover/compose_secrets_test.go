package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/compose"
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

func TestUnsetVariableKeepsSecret(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.file("web.env", "URL=pg://bob:${DB_PW}@db$ALWAYS_UNSET")

		for i, keys := range []string{
			"environment: [DB_PW]", "environment: {A: $DB_PW}", "environment: {PGPASSWORD: $OTHER}",
			"command: run $DB_PW", "env_file: web.env", "environment: {A: $DB_PW}\n    working_dir: $TITLE",
		} {
			apply := fmt.Sprint("apply -f $TMP/compose.yml -p p", i)
			h.file("compose.yml", "services:\n  web:\n    image: "+kubeImage+"\n    "+keys)

			h.file(".env", "DB_PW=sesame\nOTHER=sesame")
			h.pipe("", apply, 0, "")
			h.pipe("", apply, 0, "unchanged")
			h.file(".env", "")
			if x := h.pipe("", apply, 1, "would empty secrets of web"); strings.Contains(x.all(), "DB_PW, TITLE\n") {
				t.Errorf("the refusal names a variable that is no secret:\n%s", x.all())
			}
			h.file(".env", "DB_PW=\nOTHER=\nALWAYS_UNSET=\nTITLE=")
			h.pipe("", apply, 0, "")
		}
	})
}

func TestMissingOptionalEnvFileKeepsSecrets(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const project = "services: {web: {image: " + kubeImage + ", env_file: [a.env, {path: b.env, required: false}]}}"
		h.file("compose.yml", project)
		token := h.must("acl", "token", "create", "--policy", "ci", "-t", "{{.SecretID}}")
		remove := func() {
			if err := os.Remove(filepath.Join(h.tmp, "b.env")); err != nil {
				t.Fatal(err)
			}
		}

		for i, others := range []string{"A=1", "A=1\nAPI_KEY=default"} {
			apply := fmt.Sprint("apply -f $TMP/compose.yml --token ", token, " -p p", i)
			h.file("a.env", others)
			h.file("b.env", "API_KEY=sesame")
			h.pipe("", apply, 0, "")
			remove()
			h.pipe("", apply, 1, `b.env is missing, and service "web" would lose the values of API_KEY`)

			h.file("b.env", "")
			h.pipe("", apply, 0, "")
			remove()
			h.pipe("", apply, 0, "unchanged")

			// A file that was already missing does not block edits of the others.
			h.file("a.env", "B=2")
			h.pipe("", apply, 0, "B added")
		}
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
		db := want(3)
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
		h.pipe("", apply, 1, `service "db" would lose the files in /key`)
	})
}

func TestPasswordMovesToAnEnvFile(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const project = "{name: shop, services: {web: {image: " + kubeImage + ", env_file: .env}}}"
		h.file("compose.yml", project)
		h.file(".env", "DB_PASSWORD=old")
		h.must("var", "put", "compose/shop/web", "DB_PASSWORD=old")
		stored := h.converted(strings.Replace(project, "env_file: .env", "environment: [DB_PASSWORD]", 1))
		h.must("apply", "--stack", "shop", "-f", h.file("shop.hcl", string(stored.Job)))

		h.file(".env", "DB_PASSWORD=$UNSET")
		h.pipe("", "apply -f $TMP/compose.yml", 1, "would empty secrets of web")
		h.file(".env", "DB_PASSWORD=new")
		h.pipe("", "apply -f $TMP/compose.yml", 0, "")
		h.wantJobs("default/shop:1")
		h.wantPasswords(map[string]string{"DB_PASSWORD": "old"})
	})
}
