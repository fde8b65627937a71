package runtime

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"

	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/state"
)

// spec builds a task's specification.
func (a *alloc) spec(task string) (TaskSpec, error) {
	rec := a.record()
	spec, err := a.baseSpec(rec, task)
	if err == nil && a.r.cfg.Complete != nil {
		a.r.cfg.Complete(a.stepInput(rec), &spec)
	}
	return spec, err
}

func (a *alloc) baseSpec(rec *record, name string) (TaskSpec, error) {
	in, err := a.envInput(rec, name)
	if err == nil {
		err = in.readTemplates(a.dir)
	}
	if err == nil {
		err = in.addIdentityFiles(a.dir)
	}
	if err == nil {
		err = in.addChownArtifacts(a.dir, rec.Tasks[name].State.StartedAt != 0)
	}
	if err != nil {
		return TaskSpec{}, err
	}
	return in.buildSpec()
}

// envInput collects the inputs for a task's specification.
func (a *alloc) envInput(rec *record, name string) (envInput, error) {
	t := rec.task(name)
	if t == nil {
		return envInput{}, fmt.Errorf("task %q: %w", name, ErrNotFound)
	}
	sig, err := parseKillSignal(t.KillSignal)
	if err != nil {
		return envInput{}, err
	}
	nodes, deviceEnv, err := a.devices(rec, name)
	if err != nil {
		return envInput{}, err
	}
	volumes, err := a.volumes(rec, t)
	if err != nil {
		return envInput{}, err
	}
	node := a.r.cfg.Node()
	s := TaskSpec{
		ID: TaskID{AllocID: a.id, Task: name},
		Labels: map[string]string{
			LabelCluster: a.r.cfg.ClusterID(), LabelNode: a.r.cfg.NodeID,
			LabelAlloc: a.id, LabelTask: name, LabelJob: rec.Job.ID,
		},
		Dirs: TaskDirs{
			Alloc:   filepath.Join(a.dir, sharedName),
			Local:   filepath.Join(a.dir, name, localName),
			Secrets: filepath.Join(a.dir, name, secretsName),
		},
		Stdout:      filepath.Join(a.dir, logPath(name, Stdout)),
		Stderr:      filepath.Join(a.dir, logPath(name, Stderr)),
		Group:       a.id,
		Limits:      a.limits(rec, t),
		Devices:     nodes,
		Volumes:     volumes,
		PoolVolumes: a.writablePoolVolumes(rec, t),
		KillSignal:  sig,
		Raw:         t.Driver == "raw_exec",
		Idle:        rec.Job.IdleTask() == name,

		Namespace: rec.Alloc.Namespace, VolumeNames: a.volumeNames(rec), ImageUser: rec.imageUser(t),
	}
	if rec.Job.UsesImageDefaults(t) {
		s.ImageDefaults, s.ImageVolumes = true, filepath.Join(a.dir, volumesName, name)
		s.PassesVolumes = rec.inheritsImageVolumes()
	}
	if a.r.cfg.Cgroup != "" {
		s.Cgroup = filepath.Join(a.r.cfg.Cgroup, a.id, name)
	}
	if a.r.cfg.Address != nil && rec.Alloc.Slot > 0 && rec.group().Shares(t) {
		s.Address = a.r.cfg.Address(rec.Alloc)
	}
	if t.LogConfig.Disabled {
		s.Stdout, s.Stderr = os.DevNull, os.DevNull
	}
	in := envInput{alloc: rec.Alloc, job: rec.Job, group: rec.group(), task: t, node: node, spec: s, devices: deviceEnv}
	in.generation, in.texts = rec.Generation, a.withheldTexts(name)
	in.tokens, in.apiSocket = a.identityEnv(t), rec.Tasks[name].APISocket
	driver, _ := a.r.cfg.Drivers[CanonicalDriver(t.Driver)].(Confiner)
	if in.inContainer = driver != nil && driver.InContainer(); !in.inContainer {
		in.base = maps.Clone(a.r.cfg.HostEnv)
	} else {
		in.spec.Pod = rec.Pod
		in.spec.DeviceInstances = a.deviceInstances(rec, name)
	}
	in.spec.LocalFiles = a.localFiles(rec, in.inContainer)
	return in, nil
}

// cpuShares converts MHz to CPU shares, at 1024 per core of this node.
func cpuShares(node *state.Node, mhz int) int64 {
	total, _ := strconv.Atoi(node.Attributes["cpu.totalcompute"])
	cores, _ := strconv.Atoi(node.Attributes["cpu.numcores"])
	if total <= 0 || cores <= 0 {
		return max(cgroup.MinShares, int64(mhz))
	}
	return max(cgroup.MinShares, int64(mhz)*1024*int64(cores)/int64(total))
}
