package dockermove

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

const shop = `name: shop
services:
  web: {image: "web:1", restart: always, ports: ["80:80"], depends_on: [db], volumes: ["./up:/up"]}
  db: {image: "db:latest", restart: always, volumes: ["db:/db"]}
volumes: {db: {}}
`

// world is an engine and a cluster with one node on the same machine. Docker runs shop.
type world struct {
	t       *testing.T
	out     strings.Builder
	file    string
	project Project // its flags
	answers string
	signals chan<- os.Signal
	running context.Context // of the steps

	mu     sync.Mutex
	log    []string          // the operations that have changed something
	before map[string]func() // runs once before an operation
	fail   map[string]error  // fails an operation
	killed bool              // no operation has an effect

	info       docker.Info
	containers []docker.Container
	volumes    []docker.Volume
	images     map[string]*docker.Image
	files      map[string]map[string]string // by Source.String

	node     *state.Node
	stored   map[string]*api.VolumeView
	data     map[string]map[string]string // by volume
	index    uint64
	job      *state.Job
	status   string // of its allocation
	restarts int    // of its task
	isTaken  bool   // port 80
	planNode string
	last     *Survey
}

func newWorld(t *testing.T) *world {
	w := &world{
		t: t, file: shop, project: Project{Dir: t.TempDir(), Yes: true},
		before: map[string]func(){}, fail: map[string]error{}, files: map[string]map[string]string{},
		stored: map[string]*api.VolumeView{}, data: map[string]map[string]string{}, planNode: "n1",
		info:   docker.Info{Name: "m1", Local: true, BootID: "boot"},
		images: map[string]*docker.Image{},
		node: &state.Node{ID: "n1", Name: "m1", BootID: "boot", Attributes: map[string]string{
			"cpu.arch": "amd64", "unique.hostname": "m1", "unique.storage.bytesfree": fmt.Sprint(spareBytes + 1000),
			state.AttrForeignPorts: "80/tcp",
		}},
	}
	w.project.Dir, _ = filepath.EvalSymlinks(w.project.Dir)
	if err := os.Mkdir(w.up(), 0o755); err != nil {
		t.Fatal(err)
	}

	w.files[w.up()] = map[string]string{"photo": "cat"}
	w.run("db", "db:latest", w.volume("shop_db", "/db", "rows", "16"))
	web := w.run("web", "web:1", docker.Mount{Type: "bind", Source: w.up(), Destination: "/up", RW: true})
	web.HostConfig.PortBindings = map[string][]struct{ HostPort string }{"80/tcp": {{"80"}}}
	return w
}

func (w *world) up() string { return filepath.Join(w.project.Dir, "up") }

// volume adds a volume with one file to Docker, and returns its mount.
func (w *world) volume(name, target, file, text string) docker.Mount {
	w.volumes = append(w.volumes, docker.Volume{Name: name, Driver: "local", Mountpoint: "/volumes/" + name})
	w.files["volume "+name] = map[string]string{file: text}
	return docker.Mount{Type: "volume", Name: name, Destination: target, RW: true}
}

// run adds a running container of shop.
func (w *world) run(service, image string, mounts ...docker.Mount) *docker.Container {
	c := docker.Container{ID: service, Name: "/" + service, Image: "id-" + service, Mounts: mounts}
	c.State.Running, c.HostConfig.RestartPolicy.Name, c.Config.Image = true, "always", image
	c.Config.Labels = map[string]string{projectLabel: "shop", serviceLabel: service, numberLabel: "1"}
	w.images[c.Image] = &docker.Image{ID: c.Image, Architecture: "amd64"}
	w.containers = append(w.containers, c)
	return &w.containers[len(w.containers)-1]
}

func (w *world) container(id string) *docker.Container { return find(w.containers, id) }

// declare gives db an anonymous volume for a VOLUME of its image.
func (w *world) declare(target string) {
	w.images["id-db"].Config.Volumes = map[string]struct{}{target: {}}
	w.container("db").Mounts = append(w.container("db").Mounts, w.volume("anonymous", target, "queue", "mail"))
}

func (w *world) edit(old, new string) { w.file = strings.Replace(w.file, old, new, 1) }

// do performs an operation, unless it is to fail.
func (w *world) do(op string, effect func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if hook := w.before[op]; hook != nil {
		delete(w.before, op)
		hook()
	}
	if w.killed {
		return errors.New("killed")
	}
	if err := w.fail[op]; err != nil {
		return err
	}

	if !strings.HasPrefix(op, "read") {
		w.log = append(w.log, op)
	}
	return effect()
}

// docker describes the project's containers.
func (w *world) docker() (text string) {
	for _, c := range w.containers {
		if serviceOf(c) != "" {
			text += fmt.Sprintf("%s:%t:%s ", c.ID, c.State.Running, c.Restart())
		}
	}
	return text
}

func (w *world) mover() *Mover {
	a := &cli.App{
		In: strings.NewReader(w.answers), Out: output{w}, Err: &w.out, Cmd: &cobra.Command{},
		Getenv: func(string) string { return "" },
		Notify: func(c chan<- os.Signal, signals ...os.Signal) {
			if len(signals) > 1 {
				w.signals = c
			}
		},
	}
	return &Mover{App: a, Engine: fakeEngine{w}, Cluster: fakeCluster{w}}
}

type output struct{ *world }

func (o output) Write(p []byte) (n int, err error) {
	return len(p), o.do("read output", func() error { o.out.Write(p); return nil })
}

func (w *world) survey() *Survey {
	w.t.Helper()
	p := w.project
	files := []compose.Source{{Name: "compose.yml", Text: []byte(w.file)}}
	r, err := compose.Convert(w.t.Context(), compose.Input{
		Files: files, Dir: p.Dir, JobDir: p.Dir, Apply: true, HostPaths: "node",
	})
	if err != nil {
		w.t.Fatal(err)
	}
	j, problems := jobspecs.Parse(jobspecs.Source{Data: r.Job}, jobspecs.Inputs{BaseDir: p.Dir})
	if j == nil {
		w.t.Fatal(problems)
	}

	j.Namespace = api.DefaultNamespace
	p.Job, p.Stored = j, w.job
	p.Fills, p.Builds = r.Fills, r.Builds
	if w.last, err = w.mover().Survey(w.t.Context(), p); err != nil {
		w.t.Fatal(err)
	}
	return w.last
}

// move does what `apply --from-docker` does.
func (w *world) move() error {
	ctx, s := w.t.Context(), w.survey()
	switch stage, err := s.Stage(); {
	case err != nil || stage == Done:
		return err
	case stage == Submitted:
		return s.Finish(ctx, fakeApplier{w})
	}

	if err := s.Check(ctx); err != nil {
		return err
	}
	if _, err := s.OfferInPlace(ctx); err != nil {
		return err
	}
	return s.Move(ctx, fakeApplier{w})
}

func (w *world) back() error { return w.mover().GoBack(w.t.Context(), "shop", Consent{Yes: true}) }

type fakeEngine struct{ *world }

func (e fakeEngine) Info(context.Context) (docker.Info, error)        { return e.info, nil }
func (e fakeEngine) Volumes(context.Context) ([]docker.Volume, error) { return e.volumes, nil }
func (e fakeEngine) Release(context.Context) error                    { return nil }

func (e fakeEngine) Image(_ context.Context, ref string) (*docker.Image, error) {
	return e.images[ref], nil
}

func (e fakeEngine) Containers(context.Context) (all []docker.Container, err error) {
	err = e.do("read containers", func() error { all = slices.Clone(e.containers); return nil })
	return all, err
}

func (e fakeEngine) each(op string, ids []string, change func(*docker.Container)) error {
	return e.do(op+" "+strings.Join(ids, ","), func() error {
		for _, id := range ids {
			change(e.container(id))
		}
		return nil
	})
}

func (e fakeEngine) Stop(_ context.Context, ids []string) error {
	return e.each("stop", ids, func(c *docker.Container) { c.State.Running = false })
}

func (e fakeEngine) Start(_ context.Context, ids []string) error {
	return e.each("start", ids, func(c *docker.Container) {
		if e.status == state.ClientRunning || (e.isTaken && len(c.Ports()) > 0) {
			e.t.Errorf("%s starts while the job is %q, and the port is taken: %t", c.ID, e.status, e.isTaken)
		}
		c.State.Running = true
	})
}

func (e fakeEngine) SetRestart(_ context.Context, policy string, ids []string) error {
	return e.each("restart="+policy, ids, func(c *docker.Container) { c.HostConfig.RestartPolicy.Name = policy })
}

func (e fakeEngine) CreateNote(_ context.Context, name string, labels map[string]string) (string, error) {
	return name, e.do("record", func() error {
		c := docker.Container{ID: name, Name: name}
		c.Config.Labels = labels
		e.containers = append(e.containers, c)
		return nil
	})
}

func (e fakeEngine) Remove(_ context.Context, ids []string) error {
	return e.do("read and remove", func() error {
		e.containers = slices.DeleteFunc(e.containers, func(c docker.Container) bool {
			return slices.Contains(ids, c.ID)
		})
		return nil
	})
}

func (e fakeEngine) Save(_ context.Context, id string, w io.Writer) error {
	_, err := io.WriteString(w, id)
	return err
}

func (e fakeEngine) Peek(_ context.Context, s docker.Source) (docker.Contents, error) {
	files, found := e.files[s.String()]
	if !found {
		return docker.Contents{}, errors.New("no such path")
	}
	return docker.Contents{Empty: len(files) == 0, IsFile: files["."] != ""}, nil
}

func (e fakeEngine) Size(_ context.Context, s docker.Source, _ []string, _ int64) (size int64, err error) {
	for _, text := range e.files[s.String()] {
		size += int64(len(text))
	}
	return size, nil
}

func (e fakeEngine) Archive(_ context.Context, s docker.Source, w io.Writer) error {
	archive := tar.NewWriter(w)
	for name, text := range e.files[s.String()] {
		_ = archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
		_, _ = io.WriteString(archive, text)
	}
	if err := e.do("read "+s.String(), func() error { return nil }); err != nil {
		return cmp.Or(archive.Flush(), err)
	}
	return archive.Close()
}

type fakeCluster struct{ *world }

var noMeta api.QueryMeta

func (c fakeCluster) Volumes(context.Context, api.QueryOptions) ([]api.VolumeView, api.QueryMeta, error) {
	return nil, noMeta, nil
}

func (c fakeCluster) Volume(_ context.Context, name string, _ api.QueryOptions) (
	*api.VolumeView, api.QueryMeta, error,
) {
	if c.stored[name] == nil {
		return nil, noMeta, api.ErrNotFound
	}
	return c.stored[name], noMeta, nil
}

func (w *world) addVolume(name string, unfilled bool) *api.VolumeView {
	w.index++
	v := &state.Volume{Name: name, Unfilled: unfilled, CreateIndex: w.index}
	w.stored[name] = &api.VolumeView{Volume: v, Status: api.VolumeReady, Type: api.VolumeTypeCreated}
	return w.stored[name]
}

func (c fakeCluster) CreateVolume(_ context.Context, req api.VolumeCreateRequest, _ api.WriteOptions) (
	*api.WriteResponse, error,
) {
	return nil, c.do("create "+req.Name, func() error {
		if c.stored[req.Name] != nil {
			return api.ErrConflict
		}
		c.addVolume(req.Name, req.Unfilled)
		return nil
	})
}

func (c fakeCluster) DeleteVolume(_ context.Context, name string, _ bool, _ api.WriteOptions) (
	*api.WriteResponse, error,
) {
	return nil, c.do("delete "+name, func() error {
		delete(c.stored, name)
		delete(c.data, name)
		return nil
	})
}

func (c fakeCluster) PlanImport(context.Context, string, api.QueryOptions) (*api.ImportPlan, api.QueryMeta, error) {
	return nil, noMeta, c.fail["may import"]
}

func (c fakeCluster) ImportVolume(_ context.Context, name string, r io.Reader, _ api.WriteOptions) (
	*api.VolumeReplaced, error,
) {
	files := map[string]string{}
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		text, _ := io.ReadAll(archive)
		files[h.Name] = string(text)
	}

	return &api.VolumeReplaced{}, c.do("fill", func() error {
		c.data[name], c.stored[name].Unfilled = files, false
		return nil
	})
}

func (c fakeCluster) Job(context.Context, string, api.QueryOptions) (*api.JobView, api.QueryMeta, error) {
	if hook := c.before["read job"]; hook != nil {
		delete(c.before, "read job")
		hook()
	}
	if err := c.fail["read job"]; err != nil || c.job == nil {
		return nil, noMeta, cmp.Or[error](err, api.ErrNotFound)
	}
	return &api.JobView{Job: new(*c.job)}, noMeta, nil
}

// JobAllocations shows a stopped allocation as running once more.
func (c fakeCluster) JobAllocations(context.Context, string, api.QueryOptions) (
	[]api.AllocListItem, api.QueryMeta, error,
) {
	a := api.AllocListItem{
		TaskGroup: "web", NodeID: c.planNode, ClientStatus: c.status, DesiredStatus: state.DesiredRun,
		TaskStates: map[string]state.TaskState{"web": {Restarts: c.restarts}},
	}
	if c.job.Stop && c.status == state.ClientRunning {
		c.status = state.ClientComplete
	}
	return []api.AllocListItem{a}, noMeta, nil
}

func (c fakeCluster) StopJob(_ context.Context, _ string, purge bool, _ api.WriteOptions) (*api.WriteResponse, error) {
	return nil, c.do(fmt.Sprint("stop job purge=", purge), func() error {
		c.job.Stop = true
		if purge {
			c.job = nil
		}
		return nil
	})
}

func (c fakeCluster) ResolveImagesIn(context.Context, string, []api.ImageQuestion) ([]api.ImageAnswer, error) {
	if err := c.fail["registry"]; err != nil {
		return nil, err
	}
	return []api.ImageAnswer{{Platforms: "linux/amd64"}}, nil
}

func (c fakeCluster) AgentSelf(context.Context) (*api.AgentSelf, error) {
	return &api.AgentSelf{ClusterID: "cluster of " + c.node.Name}, c.fail["read cluster"]
}

func (c fakeCluster) Nodes(context.Context, api.QueryOptions) ([]api.NodeListItem, api.QueryMeta, error) {
	return []api.NodeListItem{{ID: c.node.ID}}, noMeta, nil
}

func (c fakeCluster) Node(context.Context, string, api.QueryOptions) (*api.NodeView, api.QueryMeta, error) {
	return &api.NodeView{Node: c.node}, noMeta, nil
}

func (c fakeCluster) TakePorts(_ context.Context, _ api.AgentRef, ports []int) (*api.TakePortsResponse, error) {
	if len(ports) == 0 {
		return nil, cmp.Or[error](c.fail["may take"], api.ErrInvalid)
	}
	resp := &api.TakePortsResponse{Taken: []api.TakenPort{{Port: 80}}}
	return resp, c.do(fmt.Sprint("take ", ports), func() error { c.isTaken = true; return nil })
}

func (c fakeCluster) ReturnPorts(_ context.Context, _ api.AgentRef, ports []int, _ string) error {
	return c.do(fmt.Sprint("return ", ports), func() error { c.isTaken = false; return nil })
}

type fakeApplier struct{ *world }

func (a fakeApplier) FillOthers(context.Context, []string) error { return nil }
func (a fakeApplier) Reread(context.Context) error               { return nil }

func (a fakeApplier) Import(ctx context.Context, _ api.ImageImportRequest, r io.Reader) (*state.Image, error) {
	a.running = ctx
	id, _ := io.ReadAll(r)
	return &state.Image{Digest: "digest-of-" + string(id)}, a.do("import", func() error { return nil })
}

func (a fakeApplier) Plan(context.Context, bool) (*api.ApplyPlanResponse, error) {
	resp := &api.ApplyPlanResponse{Jobs: make([]api.JobPlanResponse, 1)}
	for _, v := range a.last.copies {
		resp.Plan.Volumes = append(resp.Plan.Volumes, api.PlannedVolume{Name: v.name, NodeID: a.planNode})
	}
	return resp, a.fail["plan"]
}

func (a fakeApplier) Submit(context.Context) error {
	return a.do("submit", func() error {
		for name := range maps.Keys(a.stored) {
			if a.stored[name].Unfilled {
				a.t.Errorf("the job is submitted before %s is filled", name)
			}
		}
		if text := a.docker(); strings.Contains(text, "true") || strings.Contains(text, "always") {
			a.t.Errorf("the job is submitted while Docker has %s", text)
		}
		a.job, a.status = a.last.Job, state.ClientRunning
		return nil
	})
}

func (a fakeApplier) Wait(ctx context.Context) error {
	return cmp.Or(a.do("wait", func() error { return nil }), ctx.Err())
}
