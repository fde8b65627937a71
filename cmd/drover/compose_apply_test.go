package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// composeShop returns the project "shop", whose services read DB_PASSWORD.
func composeShop(services ...string) string {
	text := "name: shop\nservices:\n"
	for _, name := range services {
		text += "  " + name + ": {image: " + kubeImage + ", environment: [DB_PASSWORD]}\n"
	}
	return text
}

func (h *storyCluster) wantPasswords(want map[string]string) {
	h.t.Helper()
	v, _, err := h.api.Variable(h.t.Context(), "compose/shop/web", nil, api.QueryOptions{})
	if err != nil || !maps.Equal(v.Items, want) {
		h.t.Errorf("got %+v (%v), want items %q", v, err, want)
	}
}

func TestComposePasswords(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml"
		h.file("compose.yml", composeShop("web"))

		h.file(".env", "DB_PASSWORD=sesame1")
		h.pipe("", apply+" --dry-run", 0, `"compose/shop/web" would be created`)
		h.pipe("", apply, 0, `"compose/shop/web" was created`)
		h.pipe("", "job inspect shop", 0, "${secret.env.DB_PASSWORD}")

		h.file(".env", "DB_PASSWORD=sesame2\nAPI_TOKEN=sesame3")
		h.pipe("", apply, 0, "DB_PASSWORD changed")
		h.wantJobs("default/shop:0")

		// The running service must not get a password whose update cannot start.
		h.file(".env", "DB_PASSWORD=sesame5")
		h.file("compose.yml", strings.ReplaceAll(composeShop("web"), kubeImage, "127.0.0.1:9/typo:1"))
		h.pipe("", apply, 1, "cannot resolve the digest of image 127.0.0.1:9/typo:1")
		h.file("compose.yml", strings.ReplaceAll(composeShop("web"), "{", "{mem_limit: 900g, "))
		h.pipe("", apply, 1, "web cannot be placed")
		h.file(".env", "API_TOKEN=sesame3")

		// A revert needs the item that the newer version does not use.
		h.file("compose.yml", strings.ReplaceAll(composeShop("web"), "DB_PASSWORD", "API_TOKEN"))
		h.pipe("", apply, 0, "API_TOKEN added")
		h.pipe("", "stack revert shop --detach", 0, "to version 0")
		h.wantPasswords(map[string]string{"DB_PASSWORD": "sesame2", "API_TOKEN": "sesame3"})

		// The node runs no containers, so passwords change only while the job does not.
		h.pipe("", apply, 0, "is unchanged")

		// Developers may write variables, but not read them.
		token := " --token " + h.must("acl", "token", "create", "--policy", "developer", "-t", "{{.SecretID}}")
		refusing := h.intercept("/v1/jobs/apply", func() *api.Error {
			return api.NewError(api.CodeConflict, "", "full")
		})
		h.file(".env", "API_TOKEN=sesame4")
		h.pipe("", apply+token+" --address "+refusing, 1, "full")
		h.wantPasswords(map[string]string{"DB_PASSWORD": "sesame2", "API_TOKEN": "sesame3"})
		h.pipe("", apply+token, 0, "API_TOKEN changed")
		h.pipe("", apply+token, 0, `"compose/shop/web" is unchanged`)

		// A pipeline may not even list them.
		pipeline := " --token " + h.must("acl", "token", "create", "--policy", "ci", "-t", "{{.SecretID}}")
		h.pipe("", apply+pipeline, 0, `"compose/shop/web" is unchanged`)
		h.file(".env", "API_TOKEN=sesame6")
		h.pipe("", apply+pipeline, 1, "differs from the project: API_TOKEN changed")

		h.file("compose.yml", strings.NewReplacer("DB_PASSWORD", "API_TOKEN", "{", "{mem_limit: 900g, ").
			Replace(composeShop("web")))
		h.pipe("", apply+token, 1, "web cannot be placed")
		h.wantPasswords(map[string]string{"DB_PASSWORD": "sesame2", "API_TOKEN": "sesame4"})
	})
}

func TestComposeInRestrictedNamespace(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f $TMP/compose.yml --namespace team"
		h.must("namespace", "apply", "--restricted", "team")
		h.file(".env", "DB_PASSWORD=sesame")
		project := composeShop("web") + "  db: {image: " + kubeImage + ", mem_limit: 200m, mem_reservation: 50m"

		h.file("compose.yml", project+", volumes: [./.env:/.env]}")
		x := h.pipe("", apply+" --dry-run", 0, `Job "shop" would be created`)
		if strings.Contains(x.all(), "use secrets/") {
			t.Errorf("got advice for job files:\n%s", x.all())
		}

		h.file("compose.yml", project+"}")
		h.pipe("", apply, 0, `task "web" reserves and is limited to 512 MiB`)
		h.pipe("", apply, 0, `task "db" reserves and is limited to 200 MiB`)
		h.wantJobs("team/shop:0")
	})
}

func TestComposePrune(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.pipe("", "apply -f testdata/web.hcl", 0, "")
		h.pipe(composeShop("web"), "apply -f - -p blog --stack shop", 0, "")
		h.pipe(composeShop("web"), "apply -f - -p blog", 0, "unchanged")
		h.pipe(composeShop("web", "db"), "apply -f - --prune", 0, "")

		renamed := composeShop("web", "database")
		h.pipe(renamed, "apply -f -", 1, "that the project lacks: db")
		h.pipe(renamed, "apply -f - --dry-run", 1, "that the project lacks: db")
		h.pipe(renamed, "apply -f - --prune --dry-run", 0, "1 service would be stopped")
		h.pipe(renamed, "apply -f - --prune", 1, "Stop 1 service?")
		h.wantJobs("default/blog:0 default/shop:0 default/web:0")

		h.pipe(renamed, "apply -f - --prune --yes", 0, `Service "db" is no longer`)
		h.wantJobs("default/blog:0 default/shop:1 default/web:0")
		h.pipe(renamed, "apply -f - --prune --yes --stack shop", 0, `Stopping job "blog"`)
		h.wantJobs("default/shop:1 default/web:0")
	})
}

func TestComposeDirectory(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const plan = "apply --dry-run -f $TMP"
		h.file("compose.yml", composeShop("web")+"x-grafana:\n  apiVersion: 1\n")
		h.file("compose.override.yml", "services: {mail: {image: "+kubeImage+", profiles: [mail]}}")
		h.file("package.json", `{"name": "shop"}`)
		h.file("acme.json", "")
		h.file("cron.yml", composeShop("cron"))
		h.file("cron.env", "COMPOSE_FILE=compose.yml:cron.yml")
		h.file("prod.env", "COMPOSE_PROJECT_NAME=prod")

		h.pipe("", plan+" --profile mail", 0, `group "mail"`)
		h.pipe("", plan+" --env-file $TMP/prod.env", 0, `Job "prod"`)
		h.pipe("", plan+" --env-file $TMP/cron.env", 0, `group "cron"`)
		h.pipe("", plan+"/compose.yml", 0, "compose.override.yml, as `docker compose -f` does")
		h.pipe("", plan+" -f testdata/compose.yml", 1, "separate Compose projects")
		h.pipe("", plan+" -f testdata/web.hcl", 1, "add --stack")
		h.pipe("", plan+" --var a=b", 1, "only to job files")
		h.pipe("", plan+" --host-paths disks", 1, "use volumes or node")

		// Manifests and job files take precedence.
		h.file("acme.json", "{}")
		h.file("api.yaml", kubeConfigMap("a")+kubeWorkload("Deployment", "api"))
		h.file("compose.yml", composeShop("web"))
		h.pipe("", "apply -f $TMP", 0, "")
		web, err := os.ReadFile(filepath.Join("testdata", "web.hcl"))
		if err != nil {
			t.Fatal(err)
		}
		h.file("web.hcl", string(web))
		h.pipe("", "apply -f $TMP", 0, "because its directory has job files")
		h.pipe("", plan+" --profile mail", 1, "only to Compose files")
		h.wantJobs("default/api:0 default/web:0")
	})
}

// TestTaskSelectsGroup checks that --task finds each service of a job that has one group for each.
func TestTaskSelectsGroup(t *testing.T) {
	tier.Slow(t, "starts an agent and runs a job")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		group := func(name string) string {
			return "group \"" + name + "\" {\ntask \"" + name + "\" { driver = \"fake\" }\n}\n"
		}

		h.pipe("job \"shop\" {\n"+group("web")+group("db")+"}", "job run -", 0, "")
		h.pipe("", "alloc restart --task web shop", 0, "")
		h.pipe("", "alloc restart --task db shop", 0, "")
	})
}
