package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const (
	// defaultGrace is Kubernetes' grace period.
	defaultGrace = 30 * time.Second

	mebibyte                  quantity = 1000 << 20
	defaultCPU, defaultMemory quantity = 50, 128 * mebibyte
	minMemory                          = 10 * mebibyte
)

// task holds the state of converting one container.
type task struct {
	*converter
	w  *workload
	ct *container

	env         map[string]text
	envResolved bool // so that further values can refer to the environment at run time
	// fromSecrets has the variables that secret blocks set, as far as their names are known.
	fromSecrets map[string]text
	// opaque lists the blocks that set variables with unknown names.
	opaque  []*secretBlock
	secrets []*secretBlock
	files   map[string]file // by destination
}

// writeTask writes the container with the given index in w.containers.
func (c *converter) writeTask(w *workload, index int, b *hclgen.Body) {
	t := &task{
		converter: c, w: w, ct: w.containers()[index],
		env: map[string]text{}, fromSecrets: map[string]text{}, files: map[string]file{},
	}
	t.resolveEnv()

	grace := seconds(valueOr(w.pod.TerminationGracePeriodSeconds, int(defaultGrace.Seconds())))

	b.Set("driver", "docker")
	b.SetNonEmpty("user", t.user())
	b.Set("kill_timeout", grace)
	b.SetNonEmpty("kill_signal", t.ct.Lifecycle.StopSignal)
	b.Set("expand_env", false)
	t.writeLifecycle(index, b)

	config := b.Block("config")
	t.writeConfig(config)
	t.writeEnv(b)
	t.writeMounts(config, b)
	t.writeAuth(config.OptionalBlock("auth"))

	for _, s := range t.secrets {
		s.write(b.Block("secret", s.label))
	}
	t.writeProbes(b)
	t.writePreStop(grace, b.OptionalBlock("pre_stop"))
	t.writeResources(b.Block("resources"))
	t.writeFiles(b)
}

func (t *task) writeLifecycle(index int, b *hclgen.Body) {
	isBatch, always := t.w.jobType == state.JobTypeBatch, t.ct.RestartPolicy == "Always"
	if index >= len(t.w.pod.InitContainers) {
		if isBatch && always {
			t.refuse(t.ct.field("restartPolicy"), "only sidecars have their own restart policy",
				"use an init container")
		}
		return
	}

	lifecycle := b.Block("lifecycle")
	lifecycle.Set("hook", state.HookPrestart)
	lifecycle.SetNonEmpty("sidecar", always)
	if index > 0 {
		lifecycle.Set("after", string(t.w.pod.InitContainers[index-1].Name))
	}

	if isBatch && always {
		writeRestartAlways(b.Block("restart"))
	}
}

func (t *task) writeConfig(b *hclgen.Body) {
	ct := t.ct
	if strings.Contains(ct.Image, "://") || strings.ContainsAny(ct.Image, "${}") {
		t.fail(ct.field("image"), "is not the name of an image", "write a name such as nginx:1.27")
	}
	b.Set("image", ct.Image)

	// Both systems always pull the tag latest by default.
	isLatest := ct.hasLatestTag()
	b.SetNonEmpty("force_pull", ct.ImagePullPolicy == "Always" && !isLatest)
	if ct.ImagePullPolicy == "Never" || ct.ImagePullPolicy == "IfNotPresent" && isLatest {
		t.note(ct.field("imagePullPolicy"), "nodes pull missing images and the tag latest, unless you add the image "+
			"with `drover image import`")
	}

	b.SetNonEmpty("entrypoint", t.arguments(ct.field("command"), ct.Command))
	b.SetNonEmpty("args", t.arguments(ct.field("args"), ct.Args))
	b.SetNonEmpty("work_dir", t.value(ct.field("workingDir"), literal(ct.WorkingDir)))
	b.SetNonEmpty("interactive", ct.Stdin)
	b.SetNonEmpty("tty", ct.TTY)
	b.Set("mount_task_dirs", false) // they hold whole Secrets, pull credentials and the volumes of other containers

	var hosts []string
	for _, alias := range t.w.pod.HostAliases {
		for _, name := range alias.Hostnames {
			hosts = append(hosts, t.value(alias.position, literal(name+":"+shorten(alias.IP))))
		}
	}
	b.SetNonEmpty("extra_hosts", hosts)

	if limit := ct.Resources.Limits.Memory; limit == 0 {
		b.Set("memory_hard_limit", -1)
	} else if limit > ct.Resources.memory() {
		b.Set("memory_hard_limit", (limit+mebibyte-1)/mebibyte)
	}
	t.writeSecurity(b)
}

// cpu and memory return the reservations. As in Kubernetes, a request defaults to the limit.
func (r resourceRequirements) cpu() quantity { return cmp.Or(r.Requests.CPU, r.Limits.CPU, defaultCPU) }

func (r resourceRequirements) memory() quantity {
	return max(minMemory, cmp.Or(r.Requests.Memory, r.Limits.Memory, defaultMemory))
}

func (t *task) writeResources(b *hclgen.Body) {
	r := t.ct.Resources
	if r.Limits.CPU != 0 {
		t.note(r.Limits.field("cpu"), "CPU limits are not enforced: a task may use idle CPU beyond its reservation")
	}
	if r.Limits.Memory != 0 && r.Limits.Memory < r.Requests.Memory {
		t.fail(r.Limits.field("memory"), "is less than the request", "raise the limit, or lower the request")
	}
	if r.Limits.Memory != 0 && r.Limits.Memory < minMemory {
		t.note(r.Limits.field("memory"), "raised to the minimum of 10 MiB; note that the suffix m means thousandths")
	}
	if r.Requests.Storage != 0 || r.Limits.Storage != 0 {
		t.fail(r.position, "a container cannot request storage", "use ephemeral-storage or a claim")
	}

	b.Set("cpu", fmt.Sprintf("%dm", r.cpu()))
	b.Set("memory", hclgen.Mebibytes(r.memory().units()))

	restarts := func(p containerResizePolicy) bool { return p.RestartPolicy == "RestartContainer" }
	if slices.ContainsFunc(t.ct.ResizePolicy, restarts) {
		b.Set("resize", state.ResizeRestart)
	}
	if gpus := cmp.Or(r.Limits.GPU, r.Requests.GPU).units(); gpus > 0 {
		b.Block("device", "nvidia/gpu").Set("count", gpus)
	}
}
