package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestComposePasswords(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := "apply -f $TMP/compose.yml " + h.secretFor("--policy", "ci")
		h.file("compose.yml", composeShop("web"))

		h.file(".env", "DB_PASSWORD=sesame1")
		h.pipe("", apply+" --dry-run", 0, "passwords of web would be stored")
		h.pipe("", apply, 0, "passwords of web was stored")
		h.pipe("", "job inspect shop", 0, "${secret.env.DB_PASSWORD}")

		h.file(".env", "DB_PASSWORD=sesame2\nAPI_TOKEN=sesame3")
		h.pipe("", apply, 0, "DB_PASSWORD changed")
		h.wantSecrets(0, "sesame1")
		h.wantSecrets(1, "sesame2")

		// A refused apply stores nothing.
		before := h.must("var", "list", "-o", "name")
		h.file(".env", "DB_PASSWORD=sesame4")
		h.file("compose.yml", strings.ReplaceAll(composeShop("web"), kubeImage, "127.0.0.1:9/typo:1"))
		h.pipe("", apply, 1, "cannot resolve the digest of image 127.0.0.1:9/typo:1")
		if after := h.must("var", "list", "-o", "name"); after != before {
			t.Errorf("the variables were %q, and are %q", before, after)
		}

		h.pipe("", "stack revert shop --detach", 0, "to version 0")
		h.wantSecrets(2, "sesame1")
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
		h.must("apply", "--stack", "shop", "-f", h.file("blog.hcl", plainJob("blog")))
		h.pipe(composeShop("web", "db"), "apply -f - --prune", 0, "")

		renamed := composeShop("web", "database")
		h.pipe(renamed, "apply -f -", 1, "would lose the service db")
		h.pipe(renamed, "apply -f - --dry-run", 1, "would lose the service db")
		h.pipe(renamed, "apply -f - --prune --dry-run", 0, "1 service would be stopped")
		h.pipe(renamed, "apply -f - --prune", 1, "Stop 1 service?")
		h.wantJobs("default/blog:0 default/shop:0 default/web:0")

		h.pipe(renamed, "apply -f - --prune --yes", 0, `Service "db" is no longer`)
		h.wantJobs("default/blog:0 default/shop:1 default/web:0")
		h.pipe(renamed, "apply -f - --prune --yes --stack shop", 0, `Stopping job "blog"`)
		h.wantJobs("default/shop:1 default/web:0")

		// A project stays in the stack that it was applied with.
		h.pipe(composeShop("web"), "apply -f - -p wiki --stack site", 0, "")
		h.pipe(composeShop("web"), "apply -f - -p wiki", 0, "unchanged")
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
