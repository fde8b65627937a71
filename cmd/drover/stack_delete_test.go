package main

import (
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// importBuild imports an archive as the build of a job.
func (h *storyCluster) importBuild(archive, namespace, job string) (image string) {
	h.t.Helper()
	data, err := os.ReadFile(archive)
	if err != nil {
		h.t.Fatal(err)
	}

	image = imageimport.Domain + "/" + namespace + "/" + job + ":" + strings.TrimPrefix(archive, "testdata/")
	req := api.ImageImportRequest{Name: image, Source: imageimport.BuildMark + namespace + "/" + job}
	if _, err := h.api.ImportImage(h.t.Context(), req, strings.NewReader(string(data)), int64(len(data))); err != nil {
		h.t.Fatal(err)
	}
	return image
}

func TestStackDelete(t *testing.T) {
	tier.Slow(t, "starts an agent and applies projects")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("namespace", "apply", "staging")
		for _, name := range []string{"shop_own", "both", "outside", "later", "shop_data"} {
			h.must("volume", "create", name)
		}
		h.must("var", "put", "secrets/shared", "content=x")
		own := h.importBuild("testdata/app-1.tar", "default", "shop")
		reused := h.importBuild("testdata/app-2.tar", "default", "shop")

		apply := func(image, later, flags string) {
			h.file("compose.yml", "name: shop\nsecrets: {shared: {external: true}}\nvolumes: {own: {}, later: "+later+
				", both: {name: both}, outside: {external: true}}\nservices: {db: {image: '"+image+
				"', env_file: .env, secrets: [shared], environment: {PASSWORD: $DB_PW}, "+
				"volumes: [own:/a, both:/b, outside:/c, later:/d, ./data:/e]}}")
			h.pipe("", "apply -f $TMP/compose.yml "+flags, 0, "")
		}
		h.file(".env", "DB_PW=sesame")
		apply(reused, "{name: later}", "")
		h.file(".env", "DB_PW=sesame\nMORE=1")
		apply(own, "{external: true}", "")

		// Only an earlier version of this job uses the volume and the image.
		h.pipe("{name: blog, volumes: {both: {external: true}}, services: {web: {image: '"+reused+
			"', volumes: [both:/b]}}}", "apply -f -", 0, "")
		h.pipe("{name: blog, services: {web: {image: "+kubeImage+"}}}", "apply -f - --prune", 0, "")
		h.file("compose.yml", "{name: shop, services: {db: {image: "+kubeImage+", environment: {PASSWORD: $DB_PW}}}}")
		h.pipe("", "apply -f $TMP/compose.yml --namespace staging", 0, "")

		h.pipe("", "stack delete shop", 1, "volume shop_own, because volumes are deleted only with --volumes")
		h.pipe("n\n", "stack delete --volumes shop", 1, "nothing was deleted")
		h.must("var", "put", "compose/shop/db", "DB_PW=sesame") // as before level 8
		developer := h.secretFor("--policy", "developer")
		h.pipe("", "stack delete shop "+developer, 1, "variable compose/shop/db, because the token may not purge it")
		h.pipe("", "stack delete --yes --volumes shop "+h.secretFor("--policy", "deployer"), 1, "volume:write")
		h.wantJobs("default/blog:1 default/shop:1 staging/shop:0")

		x := h.pipe("y\n", "stack delete --volumes shop", 0, `Deleted stack "shop"`)
		_, kept, _ := strings.Cut(x.out, "Kept:")
		for _, want := range []string{
			`volume both, because job "blog" uses it`, "volume outside, because the stack did not create it",
			"volume later, because the stack did not create it", "volume shop_data, because it holds a mounted",
			"variable secrets/shared, because the stack did not create it", `app-2.tar, because job "blog" uses it`,
		} {
			if !strings.Contains(kept, want) {
				t.Errorf("want %q among the kept items:\n%s", want, x.out)
			}
		}

		if got := h.must("var", "list", "-o", "name"); strings.TrimSpace(got) != "secrets/shared" {
			t.Errorf("got the variables %q", got)
		}
		if v, _, err := h.api.Volume(t.Context(), "shop_own", api.QueryOptions{}); err == nil && !v.Deleted {
			t.Error("volume shop_own is not deleted")
		}
		h.pipe("", "image inspect "+own, 1, "not found")
		h.pipe("", "image inspect "+reused, 0, "")
		h.pipe("", "stack delete --yes shop", 1, "not found")

		team := h.secretFor("--policy", "developer@staging")
		h.pipe("", "stack delete --yes --volumes --namespace staging shop "+team, 0, "shop/env-file/")
		h.wantJobs("default/blog:1")
	})
}

func TestStackDeleteCanBeRepeated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file, err := h.api.StoreEnvFile(t.Context(), "web", map[string]string{"A": "1"}, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		h.must("apply", "--stack", "shop", "--wait", "-f", h.file("web.hcl", jobSpec("web", "service", 1, "")), "-f",
			h.file("cron.hcl", "job \"cron\" {\ntype = \"batch\"\nperiodic { cron = \"0 3 1 1 *\" }\n"+
				"task \"t\" { driver = \"fake\" }\n}"))
		h.must("job", "periodic", "force", "--detach", "cron")
		h.waitAllocs("web", 1, state.ClientRunning)

		confirmed := &api.StackDeleteRequest{Confirmed: []api.StackItem{{Kind: "job", Name: "web"}}}
		if _, err := h.api.DeleteStack(t.Context(), "shop", confirmed, api.WriteOptions{}); err == nil {
			t.Error("items that were not confirmed are deleted")
		}

		// The command is interrupted after its first request.
		first, err := h.api.DeleteStack(t.Context(), "shop", &api.StackDeleteRequest{}, api.WriteOptions{})
		if err != nil || first.Stopping == 0 {
			t.Fatalf("got %+v (%v), want allocations that are stopping", first, err)
		}
		developer := h.secretFor("--policy=developer", "--policy=host-access") // for the fake driver
		h.pipe("", "stack delete --yes shop "+developer, 0, "variable "+file.Path)
		if got := h.must("job", "list", "-o", "name") + h.must("var", "list", "-o", "name"); got != "" {
			t.Errorf("these remain: %s", got)
		}
	})
}

func TestJobDeleteNamesWhatRemains(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("volume", "create", "shop_own")
		h.must("var", "put", "nomad/jobs/shop", "A=1")
		h.file("compose.yml", "{name: shop, volumes: {own: {}}, services: {db: {env_file: .env, volumes: [own:/a], "+
			"image: '"+h.importBuild("testdata/app-1.tar", "default", "shop")+"'}}}")
		for _, values := range []string{"A=1", "A=2"} {
			h.file(".env", values)
			h.pipe("", "apply -f $TMP/compose.yml", 0, "")
		}

		const purge = "var purge --prefix nomad/jobs/shop/env-file/"
		h.wantOutput("job delete shop", 0, "volumes are kept: shop_own.", "drover image prune", purge)
		h.pipe("", purge, 1, "nothing was purged")
		h.pipe("y\n", purge, 0, "Purge 2 variables?")
		if got := h.must("var", "list", "-o", "name"); strings.TrimSpace(got) != "nomad/jobs/shop" {
			t.Errorf("got the variables %q", got)
		}
	})
}
