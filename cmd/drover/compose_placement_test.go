package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state/cause"
)

func TestDrainAsksBeforeItMovesAPublishedPort(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, withSimulatedContainers).ready()
		h.pipe("name: app:1", "image import -", 0, "Imported")
		project := "name: shop\nservices: {web: {image: 'app:1', ports: ['127.0.0.1:8099:80']}}"
		h.pipe(project, "apply -f - --wait", 0, "")

		const loss = "shop.web stops answering at 127.0.0.1:8099"
		h.pipe("", "node drain --dry-run n1", 1, loss)
		h.pipe("", "node drain --detach n1", 1, "use --yes")
		h.pipe("n\n", "node drain --detach n1", 1, loss)

		n, err := h.api.FindNode(t.Context(), "n1", api.QueryOptions{})
		if err != nil || n.Drain {
			t.Fatalf("the node is draining: %v", err)
		}
		_, err = h.api.DrainNode(t.Context(), n.ID, api.DrainRequest{DrainSpec: &api.DrainSpec{}}, api.WriteOptions{})
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Cause != cause.Moves {
			t.Errorf("without consent: got %v", err)
		}

		h.pipe("y\n", "node drain --detach n1", 0, "Draining node")
	})
}

func TestApplyAsksOnceAboutOutsideDirectories(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		file := h.file("compose.yml", "name: shop\nservices: {web: {image: "+kubeImage+
			", volumes: [/srv/media:/media, /var/run/docker.sock:/var/run/docker.sock]}}")

		h.pipe("", "apply -f "+file, 1, "--host-paths volumes")
		if x := h.runOnTerminal("v", "apply", "-f", file); x.code != 0 || strings.Contains(x.out, "Kept") {
			t.Errorf("on a terminal: exit %d\n%s", x.code, x.out)
		}
		h.pipe("", "apply -f "+file, 0, "unchanged")
		h.pipe("", "apply --dry-run -f "+file, 0, "docker.sock is not mounted in web")
	})
}
