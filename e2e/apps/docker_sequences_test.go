package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/e2e/testbed"
)

const (
	composeSequences = 30

	// composeEdits selects the generated sequences.
	composeEdits part = "docker/sequences"
)

type part string

func (p part) String() string { return string(p) }

// seeds returns the seeds that SEED and SEQUENCES select.
func seeds(t *testing.T, defaultCount int) (first, count int) {
	t.Helper()
	first, err := strconv.Atoi(cmp.Or(os.Getenv("APPS_SEED"), "1"))
	must(t, err)
	count, err = strconv.Atoi(cmp.Or(os.Getenv("APPS_SEQUENCES"), strconv.Itoa(defaultCount)))
	must(t, err)
	return first, count
}

// composeLab has the two platforms, which all sequences share.
type composeLab struct {
	cluster            *cluster
	engine             *engine
	onDocker, onDrover observers
	image              v1.Image
	manual             string
}

func TestDockerSequences(t *testing.T) {
	selected(t, "docker", []part{composeEdits})
	first, count := seeds(t, composeSequences)
	lab := newComposeLab(t)

	for seed := first; seed < first+count; seed++ {
		t.Run(sequenceName(seed), func(t *testing.T) {
			t.Parallel()
			s := lab.newSequence(t, seed)
			for _, r := range generateEdits(seed) {
				s.apply(r)
				s.compare(r)
			}
		})
	}
}

func newComposeLab(t *testing.T) *composeLab {
	t.Helper()
	manual := readReasons(t)
	c := startCluster(t, 1, 2, func(n *testbed.Node) error { return startResolver(t, n) })
	listener, err := net.Listen("tcp", c.Wire.HostIP().String()+":0")
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })

	// Docker's default pools have room for only 30 networks.
	lab := &composeLab{cluster: c, manual: manual, image: observerImage(t, listener.Addr().String()),
		engine: startEngine(t, c, "--dns", c.via.IP.String(), "--default-address-pool", "base=172.20.0.0/16,size=24")}
	lab.onDocker.node = lab.engine.ip
	go acceptObservers(listener, &lab.onDocker, &lab.onDrover) // ends when the listener is closed
	return lab
}

// sequence has two projects. They run in a namespace of Drover, and share a Docker network, both of the same name.
type sequence struct {
	*composeLab
	t              *testing.T
	part           part
	name, dir      string
	docker, drover *side

	applied map[string]revision // by project
	pushed  map[string]int      // the build of each tag
	names   map[string]bool     // that any service has had
	ports   map[int]string      // that any service has published, with their project
	done    []string            // describes the edits so far
	output  string              // of Drover's last apply
}

func (lab *composeLab) newSequence(t *testing.T, seed int) *sequence {
	t.Helper()
	s := &sequence{composeLab: lab, t: t, name: sequenceName(seed), dir: t.TempDir(), applied: map[string]revision{},
		part: composeEdits, pushed: map[string]int{}, names: map[string]bool{}, ports: map[int]string{},
		docker: &side{name: "Docker", observers: &lab.onDocker, machines: []net.IP{lab.engine.ip}},
		drover: &side{name: "Drover", observers: &lab.onDrover}}
	for _, n := range lab.cluster.Nodes {
		s.drover.machines = append(s.drover.machines, n.IP)
	}

	_, err := lab.engine.shell(t.Context(), s.dir, "docker network create "+s.name)
	must(t, err)
	_, err = lab.cluster.shell(t.Context(), s.dir, "drover namespace apply "+s.name)
	must(t, err)
	lab.cluster.logIn(t, s.name)

	t.Cleanup(func() {
		if t.Failed() {
			s.describe(seed)
		}
		s.remove()
	})
	return s
}

func (s *sequence) describe(seed int) {
	allocs, _ := s.cluster.shell(context.Background(), s.dir, "drover ps --namespace "+s.name) // includes any error
	s.t.Logf("edits:\n%s\n\n%s\n%s", strings.Join(s.done, "\n"), s.output, allocs)
	for _, project := range sortedKeys(s.applied) {
		s.t.Logf("%s: %s", project, s.applied[project].files["compose.yml"])
	}
	s.t.Logf("repeat with: make test-apps RUN=%s SEED=%d SEQUENCES=1", s.part, seed)
}

func (s *sequence) remove() {
	// A layout's blog may have joined a network of its shop, so it goes first.
	for _, project := range sortedKeys(s.applied) {
		dir := filepath.Join(s.dir, project)
		_, dockerErr := s.engine.shell(context.Background(), dir, "docker-compose down --remove-orphans")
		_, err := s.cluster.shell(context.Background(), dir, "drover job stop --detach --namespace "+s.name+" "+project)
		if err := errors.Join(dockerErr, err); err != nil {
			s.t.Error(err)
		}
	}
}

// apply pushes the images of a revision, writes its files, and applies them to both platforms.
func (s *sequence) apply(r revision) {
	s.done = append(s.done, r.String())
	for tag, build := range r.builds {
		if pushed, ok := s.pushed[tag]; !ok || pushed != build {
			s.push(tag, build)
		}
	}

	dir := filepath.Join(s.dir, r.project)
	must(s.t, os.MkdirAll(dir, 0o755))
	for name, text := range r.files {
		text = strings.ReplaceAll(text, "REGISTRY", s.cluster.registry.Addr())
		must(s.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}

	onDocker := s.dockerCommands(r)
	s.applied[r.project] = r
	for name := range r.names {
		s.names[name] = true
	}
	for _, port := range r.ports {
		s.ports[port] = r.project
	}

	var both errgroup.Group
	both.Go(func() error {
		_, err := s.engine.shell(s.t.Context(), dir, onDocker)
		return err
	})
	both.Go(func() (err error) {
		s.output, err = s.cluster.shell(s.t.Context(), dir, "drover apply -f compose.yml --wait --namespace "+s.name+
			" --prune --yes"+when(r.pull, " --pull"))
		return err
	})
	must(s.t, both.Wait())
}

// dockerCommands returns the commands that apply a revision, and that imitate the documented differences.
func (s *sequence) dockerCommands(r revision) string {
	// With --remove-orphans, Compose starts a renamed service before the old one has released its name and ports.
	var commands string
	old := s.applied[r.project]
	for service, container := range old.containers {
		if r.containers[service] == "" {
			commands += "docker rm --force " + container + "\n"
		}
	}

	commands += "docker-compose up --detach" + when(r.pull, " --pull always")
	if r.kind == "mounted file" && strings.HasPrefix(r.do, "change") {
		commands += "\ndocker-compose restart " + r.service // see editedFileRestarts
	}

	// Docker would remember the build of a tag that no service uses any more; see changedTagResolves.
	for tag := range old.builds {
		if _, used := r.builds[tag]; !used {
			commands += "\ndocker rmi " + s.cluster.registry.Addr() + "/app:" + tag
		}
	}
	return commands
}

// push moves a tag to a build, which its containers have in the variable APP_IMAGE.
func (s *sequence) push(tag string, build int) {
	file, err := s.image.ConfigFile()
	must(s.t, err)
	config := file.DeepCopy().Config
	config.Env = slices.DeleteFunc(config.Env, func(v string) bool { return strings.HasPrefix(v, "APP_IMAGE=") })
	config.Env = append(config.Env, fmt.Sprintf("APP_IMAGE=%s@%d", tag, build))
	if strings.Contains(tag, "volume") {
		config.Volumes = map[string]struct{}{"/data/image": {}}
	}

	img, err := mutate.Config(s.image, config)
	must(s.t, err)
	must(s.t, s.cluster.registry.PushImage(s.t.Context(), "app:"+tag, img))
	s.pushed[tag] = build
}
