package main

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

func TestComposePrintsOnlyNewNotes(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const keys, note = ": {image: " + kubeImage + ", mac_address: '02:00:00:00:00:01'}\n", "node assigns addresses"
		project := "name: shop\nservices:\n  web" + keys

		h.pipe(project, "apply -f -", 0, note)
		if x := h.pipe(project, "apply -f -", 0, "Omitted 1 note"); strings.Contains(x.all(), note) {
			t.Errorf("the note is repeated:\n%s", x.all())
		}
		h.pipe(project, "apply -f - --dry-run", 0, note)

		// A note that leaves the job unchanged is recorded too.
		project += "  mail: {image: a, profiles: [mail]}\n"
		h.pipe(project, "apply -f -", 0, "mail.profiles")
		h.pipe(project, "apply -f -", 0, "Omitted 2 notes")
		h.wantJobs("default/shop:0")

		if x := h.pipe(project+"  db"+keys, "apply -f -", 0, note); strings.Contains(x.all(), "web.mac_address") {
			t.Errorf("want the note only for db:\n%s", x.all())
		}
	})
}

func TestComposeNamesServiceThatFitsNowhere(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const service = ": {image: " + kubeImage + ", mem_reservation: 900g}\n"
		const project = "name: shop\nservices:\n  db" + service

		h.pipe(project, "apply -f -", 0, `service "db" fits on no node`)
		h.pipe(project+"  web"+service, "apply -f -", 0, `service "web" fits on no node`)
		h.pipe(project+"  web"+service, "apply -f - --wait", 2, "cannot be placed")
	})
}

func TestComposeKeepsGuardedRoutesClosed(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const project = "name: tools\nservices:\n  admin: {image: " + kubeImage + ", labels: [traefik.enable=true]}\n"
		const proxy = "  proxy: {image: " + kubeImage + ", command: --entrypoints.web.http.middlewares=staff}\n"

		h.pipe(project+proxy, "apply -f -", 0, "rejects requests for the routes on the entry point web")
		h.pipe(project, "apply -f - --prune --yes", 1, "would lose Traefik's entrypoints.web.http.middlewares=staff")
		h.wantJobs("default/tools:0")
	})
}
