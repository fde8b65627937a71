package dockermove

import (
	"context"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// Engine is a *docker.Engine.
type Engine interface {
	engineObjects
	engineControl
	engineFiles
}

type engineObjects interface {
	Info(context.Context) (docker.Info, error)
	Containers(context.Context) ([]docker.Container, error)
	Volumes(context.Context) ([]docker.Volume, error)
	Image(ctx context.Context, ref string) (*docker.Image, error)
}

type engineControl interface {
	Stop(ctx context.Context, ids []string) error
	Start(ctx context.Context, ids []string) error
	SetRestart(ctx context.Context, policy string, ids []string) error
	CreateNote(ctx context.Context, name string, labels map[string]string) (id string, err error)
	Remove(ctx context.Context, ids []string) error
}

type engineFiles interface {
	Save(ctx context.Context, id string, w io.Writer) error
	Peek(context.Context, docker.Source) (docker.Contents, error)
	Size(ctx context.Context, s docker.Source, images []string, limit int64) (int64, error)
	Archive(context.Context, docker.Source, io.Writer) error
	Release(context.Context) error
}

// Cluster is an *api.Client.
type Cluster interface {
	clusterVolumes
	clusterJobs
	clusterNodes
}

type clusterVolumes interface {
	Volumes(context.Context, api.QueryOptions) ([]api.VolumeView, api.QueryMeta, error)
	Volume(context.Context, string, api.QueryOptions) (*api.VolumeView, api.QueryMeta, error)
	CreateVolume(context.Context, api.VolumeCreateRequest, api.WriteOptions) (*api.WriteResponse, error)
	DeleteVolume(context.Context, string, bool, api.WriteOptions) (*api.WriteResponse, error)
	PlanImport(context.Context, string, api.QueryOptions) (*api.ImportPlan, api.QueryMeta, error)
	ImportVolume(context.Context, string, io.Reader, api.WriteOptions) (*api.VolumeReplaced, error)
}

type clusterJobs interface {
	Job(context.Context, string, api.QueryOptions) (*api.JobView, api.QueryMeta, error)
	JobAllocations(context.Context, string, api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error)
	StopJob(context.Context, string, bool, api.WriteOptions) (*api.WriteResponse, error)
	ResolveImagesIn(context.Context, string, []api.ImageQuestion) ([]api.ImageAnswer, error)
}

type clusterNodes interface {
	AgentSelf(context.Context) (*api.AgentSelf, error)
	Nodes(context.Context, api.QueryOptions) ([]api.NodeListItem, api.QueryMeta, error)
	Node(context.Context, string, api.QueryOptions) (*api.NodeView, api.QueryMeta, error)
	TakePorts(context.Context, api.AgentRef, []int) (*api.TakePortsResponse, error)
	ReturnPorts(context.Context, api.AgentRef, []int, string) error
}

// Importer imports an image archive into the cluster.
type Importer interface {
	Import(context.Context, api.ImageImportRequest, io.Reader) (*state.Image, error)
}

// Applier has the parts of an ordinary apply of the project's job.
type Applier interface {
	Importer
	// Plan returns the plan for the job as it is now, or the cluster's refusal. With mustRun, it is also an error if
	// the cluster lacks something for the job.
	Plan(ctx context.Context, mustRun bool) (*api.ApplyPlanResponse, error)
	// FillOthers fills the volumes that get the checkout's files, given those that get Docker's.
	FillOthers(ctx context.Context, copied []string) error
	// Reread records the checkout's directories again, because the containers have changed them until they stopped.
	Reread(context.Context) error
	// Submit registers the job of the last plan.
	Submit(context.Context) error
	// Wait returns nil once the job is healthy.
	Wait(context.Context) error
}

// Mover connects an engine with a cluster.
type Mover struct {
	App     *cli.App
	Engine  Engine
	Cluster Cluster

	sizes map[docker.Source]int64 // of all surveys
}

// Project is a converted Compose project with the flags of its apply.
type Project struct {
	Job    *state.Job
	Stored *state.Job // nil if the cluster lacks the job
	Dir    string     // absolute
	Files  []string   // the Compose files and the env files
	Fills  []compose.Fill
	Builds []compose.Build

	Prune, AllowMoves bool
	Yes, DryRun       bool
	Timeout           time.Duration // for a node to create or delete a volume; 0 for no limit
}

// pollInterval is the time between two looks at something that is about to change.
const pollInterval = 100 * time.Millisecond

// retry calls try until it is done. After limit, unless that is 0, it returns the last error.
func retry(ctx context.Context, limit time.Duration, try func() (done bool, err error)) error {
	backoff := pause.Backoff{Initial: pollInterval / 4, Max: 5 * pollInterval}
	for start := time.Now(); ; {
		done, err := try()
		if done || (limit > 0 && time.Since(start) > limit) {
			return err
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// insist repeats a command of Docker that fails. A terminal sends Ctrl-C to the docker program too.
func insist(ctx context.Context, limit time.Duration, command func() error) error {
	attempts := 0
	start := time.Now()
	return retry(ctx, 0, func() (bool, error) {
		err := command()
		attempts++
		return err == nil || (attempts > 2 && time.Since(start) > limit), err
	})
}

// Release deletes what the engine has needed for reading.
func (m *Mover) Release(ctx context.Context) {
	if err := m.Engine.Release(context.WithoutCancel(ctx)); err != nil {
		m.App.Warnf("the containers with the label %s were not deleted: %v", docker.ReaderLabel, err)
	}
}

// volume returns nil if the cluster lacks the volume.
func (m *Mover) volume(ctx context.Context, namespace, name string) (*api.VolumeView, error) {
	v, _, err := m.Cluster.Volume(ctx, name, api.QueryOptions{Namespace: namespace})
	if cli.IsNotFound(err) {
		return nil, nil
	}
	return v, err
}

// clusterID returns "" if the token may not read it, or the cluster does not respond.
func (m *Mover) clusterID(ctx context.Context) string {
	self, err := m.Cluster.AgentSelf(ctx)
	if err != nil {
		return ""
	}
	return self.ClusterID
}
