package main

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// converted converts a project whose files are in h.tmp.
func (h *storyCluster) converted(project string, running ...string) *compose.Result {
	h.t.Helper()
	r, err := compose.Convert(h.t.Context(), compose.Input{
		Files: []compose.Source{{Name: "compose.yml", Text: []byte(project)}}, Dir: h.tmp, JobDir: h.tmp,
		Apply: true, Running: running,
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return r
}

func TestUnsetVariableKeepsSecret(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.file("web.env", "URL=pg://bob:${DB_PW}@db$ALWAYS_UNSET")

		for i, keys := range []string{
			"environment: [DB_PW]", "environment: {A: $DB_PW}", "environment: {PGPASSWORD: $OTHER}",
			"command: run $DB_PW", "env_file: web.env",
		} {
			apply := fmt.Sprint("apply -f $TMP/compose.yml -p p", i)
			h.file("compose.yml", "services:\n  web:\n    image: "+kubeImage+"\n    "+keys)

			h.file(".env", "DB_PW=sesame\nOTHER=sesame")
			h.pipe("", apply, 0, "was created")
			h.pipe("", apply, 0, "is unchanged")
			h.file(".env", "")
			h.pipe("", apply, 1, "would empty secrets of web")
			h.file(".env", "DB_PW=\nOTHER=\nALWAYS_UNSET=")
			h.pipe("", apply, 0, "")
		}
	})
}

func TestVisibleValuesWaitForAChange(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml"
		const service = ": {image: " + kubeImage + ", env_file: .env, volumes: [./key:/key:ro], mem_limit: 64m"
		project := "name: shop\nservices:\n  db" + service + "}\n  web" + service
		h.file(".env", "HOOK=sesame")
		h.file("key", "-----BEGIN PRIVATE KEY-----")

		r := h.converted(project+"}", "db", "web")
		h.must("apply", "--stack", "shop", "-f", h.file("shop.hcl", string(r.Job)))

		h.file("compose.yml", project+"}")
		h.pipe("", apply, 0, "db, web: the values of HOOK stay visible")
		h.pipe("", apply, 0, "db, web: the private keys in key stay visible")
		h.wantJobs("default/shop:0")

		h.file("compose.yml", project+", user: bob}")
		h.pipe("", apply, 0, "Warning: db: the values of HOOK")
		j, _, err := h.api.Job(t.Context(), "shop", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		shows := func(g *state.TaskGroup) bool { return g.Tasks[0].Env["HOOK"] == "sesame" }
		if !shows(j.Group("db")) || shows(j.Group("web")) {
			t.Errorf("want only web to hide its values, got %+v", j.TaskGroups)
		}
	})
}
