package apps

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

const (
	// composeMove selects the moves from Docker.
	composeMove part = "docker/move"

	// engineByTCP is an address on the server. A move cannot tell it from a remote engine, and reads with `docker cp`.
	engineByTCP = "tcp://127.0.0.1:2375"
)

// The numbers of the copies of testdata/move/shop.
const (
	localShop = iota
	remoteShop
	stoppedShop
	largeShop
	unhealthyShop
	firstInterruptedShop
)

// moveLab has a server that also runs Docker. A worker runs the applications' clients, and must not get the projects.
type moveLab struct {
	*cluster
	server  *testbed.Node
	engine  *engine
	clients *clients
}

// TestDockerMove moves projects with `drover apply --from-docker`.
func TestDockerMove(t *testing.T) {
	selected(t, "docker", []part{composeMove})
	lab := newMoveLab(t)

	t.Run("applications", lab.moveApplications)
	t.Run("faults", func(t *testing.T) {
		t.Run("unhealthy", lab.moveUnhealthy)
		for _, step := range moveSteps() {
			t.Run(step, func(t *testing.T) { lab.interruptMove(t, step) })
		}
	})
	t.Run("downtime", lab.measureDowntime)
	t.Run("wordpress", lab.moveWordPress)
}

func newMoveLab(t *testing.T) *moveLab {
	t.Helper()

	// Closing the peer powers the server off, so it must come after the cluster's own cleanup.
	docker := &testbed.Peer{}
	t.Cleanup(func() {
		if docker.Machine != nil {
			must(t, docker.Close())
		}
	})

	c := startCluster(t, 1, 1, nil)
	c.pushImages(t, smallLayer(), imagesTagged("postgres:17", "redis:7", "eclipse-mosquitto:2", "clients:1",
		"internetsystemsconsortium/bind9:9.18"))
	lab := &moveLab{cluster: c, server: c.Nodes[0]}
	docker.Machine, docker.Cgroup = lab.server.Machine, "docker-"+filepath.Base(c.Dir)

	// The agent looks for the first of these addresses.
	lab.engine = startEngineOn(t, c, docker, "--host", "unix:///run/docker.sock", "--host", engineByTCP)

	lab.clients = startClients(t, c)
	must(t, c.via.Do(t.Context(), "node", "eligibility", "--enable", c.via.Name))
	return lab
}

func imagesTagged(tags ...string) []image {
	return slices.DeleteFunc(images(), func(i image) bool { return !slices.Contains(tags, i.tag) })
}

// forEach calls do for all projects at once, and ends the test if any call fails.
func forEach(t *testing.T, event string, all []*movedProject, do func(*movedProject, context.Context) error) {
	t.Helper()
	results := make(chan error)
	for _, p := range all {
		go func() { results <- p.explain(t.Context(), do(p, t.Context())) }() // the loop below waits for it
	}

	var errs []error
	for range all {
		errs = append(errs, <-results)
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatalf("%s: %v", event, err)
	}
	t.Logf("%s: done", event)
}

func (lab *moveLab) moveApplications(t *testing.T) {
	shop, remote, stopped := lab.newShop(t, localShop), lab.newShop(t, remoteShop), lab.newShop(t, stoppedShop)
	remote.env = []string{"DOCKER_HOST=" + engineByTCP}
	running := []*movedProject{
		shop, remote,
		lab.newExample(t, "mosquitto", map[string]string{"broker": ""}),
		lab.newExample(t, "bind", map[string]string{"dns": ""}),
	}
	all := append(slices.Clone(running), stopped)
	forEach(t, "start on Docker", all, (*movedProject).startOnDocker)
	lab.moveTags(t, shop)
	remote.require(t, "apply without the flag", remote.checkApplyRefused(t.Context()))

	// A project writes while it stops, so only one that is already stopped shows that the move writes nothing.
	_, err := lab.engine.shell(t.Context(), stopped.dir, "docker-compose stop")
	must(t, err)
	must(t, stopped.rememberDockerData(t.Context()))
	forEach(t, "move", all, (*movedProject).move)
	must(t, stopped.checkDockerData(t.Context()))
	if strings.Contains(shop.output, "drover volume create") {
		t.Errorf("the move advises creating a volume that it copies:\n%s", shop.output)
	}
	forEach(t, "read Docker's data", running, (*movedProject).rememberDockerData)
	forEach(t, "check the move", all, (*movedProject).checkOnDrover)

	lab.restartAndReboot(t, all)
	forEach(t, "compare Docker's data", all, (*movedProject).checkDockerData)
	forEach(t, "go back", running, (*movedProject).goBack)
}

// moveWordPress moves a project whose images have the large layer, and whose services depend on each other's health.
func (lab *moveLab) moveWordPress(t *testing.T) {
	lab.pushImages(t, baseLayer(), imagesTagged("nginx:1.27", "wordpress:6-fpm", "mariadb:10.11"))
	ctx := t.Context()
	p := lab.newExample(t, "wordpress", map[string]string{"web": "", "php": "/var/www/html", "db": ""})
	p.require(t, "start on Docker", p.startOnDocker(ctx))

	p.require(t, "move", p.move(ctx))
	p.require(t, "read Docker's data", p.rememberDockerData(ctx))
	p.require(t, "check the move", p.checkOnDrover(ctx))

	lab.restartAndReboot(t, []*movedProject{p})
	p.require(t, "compare Docker's data", p.checkDockerData(ctx))
	p.require(t, "go back", p.goBack(ctx))
}

// restartAndReboot checks that Drover keeps serving moved projects after a restart of Docker, and after a reboot.
func (lab *moveLab) restartAndReboot(t *testing.T, all []*movedProject) {
	t.Helper()
	lab.engine.restart(t)
	forEach(t, "restart Docker", all, (*movedProject).checkOnDrover)

	// Docker starts first, so that it could take the ports.
	must(t, lab.server.Shutdown(t.Context()))
	must(t, lab.server.Boot())
	lab.engine.start(t)
	must(t, lab.server.StartAgent())
	forEach(t, "reboot", all, (*movedProject).checkOnDrover)
}

// moveTags gives every tag a newer build than the containers run. Docker has two of those, as after a
// `docker compose pull` or `build` without an `up`.
func (lab *moveLab) moveTags(t *testing.T, shop *movedProject) {
	t.Helper()
	for _, i := range images() {
		if lab.bases[i.tag] != nil {
			lab.push(t, i, 2)
		}
	}

	_, err := lab.engine.shell(t.Context(), shop.dir, fmt.Sprintf(`docker pull %s/redis:7
		sed -i 's/web 1/web 2/' web/Dockerfile
		docker-compose build`, lab.registry.Addr()))
	must(t, err)
}
