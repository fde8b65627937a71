package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// runGroups runs a job whose groups have the given names and bodies, and a task of the same name, as a project's do.
func (h *storyCluster) runGroups(job string, namesAndBodies ...string) {
	h.t.Helper()
	text := fmt.Sprintf("job %q {\n", job)
	for i := 0; i < len(namesAndBodies); i += 2 {
		text += fmt.Sprintf("group %q {\n%s\nupdate { min_healthy_time = \"0s\" }\ntask %[1]q {\ndriver = \"fake\"\n"+
			"resources {\ncpu = 10\nmemory = 16\n}\n}\n}\n", namesAndBodies[i], namesAndBodies[i+1])
	}
	h.must("job", "run", h.file("groups.hcl", text+"}\n"))
}

func TestCommandsForOneService(t *testing.T) {
	tier.Slow(t, "starts an agent and runs a job")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.runGroups("shop", "web", "network {\nport \"http\" {}\n}", "worker", "count = 2")
		h.pipe("", "ps shop", 0, "http=")

		h.pipe("", "exec shop echo", 0, "Select another task with --task")
		if x := h.pipe("", "exec --task web shop echo", 0, ""); strings.Contains(x.all(), "--task") {
			t.Errorf("got a hint despite --task:\n%s", x.all())
		}
		h.pipe("", "exec --task web -e A=1 shop absent", 0, "DROVER_") // the fake driver's env only prints
		h.pipe("", "exec --task web --env A shop echo", 1, "write NAME=value")
		h.pipe("", "cp --container --task web shop:/etc/hosts $TMP", 1, "needs the program tar")

		h.pipe("", "job stop --group worker shop", 0, "job start shop --group worker")
		h.waitAllocs("shop", 1, "running")
		h.pipe("", "job start shop --group worker", 0, "with a count of 2")
		h.waitAllocs("shop", 3, "running")
		h.pipe("", "job start shop --group worker", 0, "is not stopped")
		h.pipe("", "job start shop --group typo", 1, "typo")
		h.pipe("", "job delete --group worker shop", 1, "cannot be deleted by itself")
	})
}

func TestGroupNameIsNoAllocationPrefix(t *testing.T) {
	tier.Slow(t, "starts an agent and runs jobs")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		for i := range 50 {
			job := fmt.Sprint("blog", i)
			h.runGroups(job, "web", "")
			if id := h.must("ps", "-o", "name", job); id >= "a" {
				h.pipe("", "logs "+id[:7], 0, "")
				h.runGroups("shop", id[:7], "")
				h.pipe("", "logs "+id[:7], 1, `is a group of job "shop"`)
				h.pipe("", "logs "+id[:8], 0, "")
				return
			}
		}
		t.Fatal("no ID starts with a letter")
	})
}

func TestComposeWaitFailsAtForeignPort(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		proxy := h.proxy()
		busy := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/job/shop/problems" {
				proxy.ServeHTTP(w, r)
				return
			}
			port := api.ForeignPort{Port: 8080, Protocol: "tcp", HostIP: "192.0.2.1"}
			_ = json.NewEncoder(w).Encode(api.JobProblems{ForeignPorts: []api.ForeignPort{port}})
		}))

		// The node runs no containers, so the service has no replicas.
		const project = "{name: shop, services: {web: {image: " + kubeImage + ", scale: 0, ports: ['8080:80']}}}"
		apply := "apply -f - --wait --address " + busy
		h.pipe(project, apply, 1, "port 8080 at 192.0.2.1 belongs to another program")
		h.pipe(strings.Replace(project, "80:80", "80:80/udp", 1), apply, 0, "")
	})
}

func TestDeleteJobWithVolumes(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		kept := []string{"both", "outside", "shop_data"}
		for _, name := range append([]string{"shop_own", "shop.anonymous/db/e[0]"}, kept...) {
			h.must("volume", "create", name)
		}
		h.file("compose.yml", "name: shop\nvolumes: {own: {}, both: {name: both}, outside: {external: true}}\n"+
			"services: {db: {image: "+kubeImage+", volumes: [own:/a, both:/b, outside:/c, ./data:/d, /e]}}")
		h.pipe("", "apply -f $TMP/compose.yml", 0, "")
		h.pipe("{name: blog, volumes: {both: {external: true}}, services: {web: {image: "+kubeImage+
			", volumes: [both:/b]}}}", "apply -f -", 0, "")
		h.must("job", "stop", "blog")

		h.pipe("", "job stop --volumes shop", 1, "requires --purge")
		h.pipe("n\n", "job delete --volumes shop", 1, "the data of shop.anonymous/db/e[0], shop_own?")
		h.pipe("", "job delete --volumes shop", 1, "nothing was deleted")

		x := h.pipe("y\n", "job delete --volumes shop", 0, `Deleting volume "shop_own"`)
		for _, name := range kept {
			v, _, err := h.api.Volume(t.Context(), name, api.QueryOptions{})
			if err != nil || v.Deleted || !strings.Contains(x.all(), `"`+name+`" is kept`) {
				t.Errorf("want volume %s to be kept (%v):\n%s", name, err, x.all())
			}
		}
		if v, _, err := h.api.Volume(t.Context(), "shop_own", api.QueryOptions{}); err == nil && !v.Deleted {
			t.Error("volume shop_own is not deleted")
		}
	})
}
