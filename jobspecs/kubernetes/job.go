package kubernetes

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// setUnless writes an attribute unless it has its default value.
func setUnless[T comparable](b *hclgen.Body, name string, value, byDefault T) {
	if value != byDefault {
		b.Set(name, value)
	}
}

func (c *converter) jobFile(w *workload) *hclgen.Body {
	c.resolveVolumes(w)
	w.addHostPorts()

	file := new(hclgen.Body)
	file.Comment("Converted from " + w.String() + " by `drover convert`.")

	job := file.Block("job", w.name)
	if w.namespace != defaultNamespace || c.in.Namespace != defaultNamespace {
		job.Set("namespace", w.namespace)
	}
	setUnless(job, "type", w.jobType, state.JobTypeService)
	if w.batch != nil && w.batch.TTLSecondsAfterFinished != nil && w.hook == nil {
		c.writeTTL(w.batch, job)
	}
	if w.cron != nil {
		c.writePeriodic(w.cron, job.Block("periodic"))
		if w.allowFrom != nil || len(w.services) > 0 {
			c.note(w.cron.position, "a change of Services, routes or policies applies from the next run on")
		}
	}

	w.writeAwaitedHooks(job)
	c.writeGroup(w, job.Block("group", w.name))
	c.noteReplacements(w)
	c.notePodRuntime(w)
	return file
}

func (c *converter) writeTTL(spec *jobSpec, job *hclgen.Body) {
	const shortest, longest = time.Minute, 10 * 365 * 24 * time.Hour

	ttl := seconds(*spec.TTLSecondsAfterFinished)
	if ttl < shortest {
		c.note(spec.field("ttlSecondsAfterFinished"), "a finished Job is kept for at least a minute")
	}
	job.Set("keep_for", min(max(ttl, shortest), longest))
}

func (c *converter) writeGroup(w *workload, b *hclgen.Body) {
	setUnless(b, "count", w.count, 1)
	b.SetNonEmpty("ordered", w.isOrdered())
	c.writeDeadline(w, b)
	c.writePod(w, b)

	if w.jobType == state.JobTypeBatch {
		c.writeBatch(w, b)
	} else {
		writeRestartAlways(b.Block("restart"))
		c.writeUpdate(w, b.Block("update"))
	}

	if w.disruptions > 1 {
		b.Block("migrate").Set("max_parallel", w.disruptions)
	}
	w.writeScaling(b)

	c.writePlacement(w, b)
	c.writeNetwork(w, b.Block("network"))
	w.writeVolumes(b)
	for _, s := range w.services {
		c.writeService(s, b.Block("service"))
	}

	for i, ct := range w.containers() {
		c.writeTask(w, i, b.Block("task", string(ct.Name)))
	}
}

func (w *workload) isOrdered() bool {
	return w.stateful != nil && w.stateful.PodManagementPolicy != "Parallel"
}

func writeRestartAlways(b *hclgen.Body) {
	b.Set("mode", state.RestartModeDelay)
	b.Set("attempts", 5)
	b.Set("interval", time.Minute)
	b.Set("delay", 5*time.Second)
}

func (c *converter) writeDeadline(w *workload, b *hclgen.Body) {
	at, limit := w.pod.position, w.pod.ActiveDeadlineSeconds
	if w.batch != nil && w.batch.ActiveDeadlineSeconds > 0 {
		at, limit = w.batch.position, min(w.batch.ActiveDeadlineSeconds, cmp.Or(limit, math.MaxInt32))
	}
	at = at.field("activeDeadlineSeconds")

	switch {
	case limit == 0:
	case w.jobType != state.JobTypeBatch:
		c.refuse(at, "only batch jobs have a time limit", "use a Job")
	default:
		b.Set("max_run_duration", seconds(limit))
		b.Set("fail_on_timeout", true)
		c.note(at, "applies to each allocation, from the time that it is placed")
	}
}

// writeBatch writes how a batch job runs and is retried.
func (c *converter) writeBatch(w *workload, b *hclgen.Body) {
	const defaultRetries, maxRetries, delay = 6, 10_000, 10 * time.Second

	retries := 0
	if w.batch != nil {
		retries = min(valueOr(cmp.Or(w.batch.BackoffLimitPerIndex, w.batch.BackoffLimit), defaultRetries), maxRetries)
		if parallel := valueOr(w.batch.Parallelism, 1); parallel < w.count {
			b.Set("max_parallel", parallel)
		}
	}

	used, unused := b.Block("restart"), b.Block("reschedule")
	reschedules := c.reschedules(w, retries)
	if reschedules {
		used, unused = unused, used
	}
	unused.Set("attempts", 0)

	if w.batch == nil && w.pod.RestartPolicy == "OnFailure" {
		writeRestartAlways(used)
		return
	}

	used.Set("attempts", retries)
	if retries > 0 {
		used.Set("delay", delay)
		used.Set("interval", 30*24*time.Hour) // so that slow failures also use up the attempts
	}
	if retries > 1 && reschedules {
		used.Set("delay_function", state.DelayExponential)
		used.Set("max_delay", 6*time.Minute)
	}
}

// reschedules reports whether a batch job is retried in a new allocation instead of in place.
func (c *converter) reschedules(w *workload, retries int) bool {
	const maxReschedules = 8 // the scheduler counts no further

	never := w.pod.RestartPolicy == "Never"
	hasDeadline := w.batch != nil && w.batch.ActiveDeadlineSeconds > 0 // which a new allocation would start again
	needsRestarts := retries > maxReschedules || retries > 0 && hasDeadline
	if never && needsRestarts {
		c.note(w.pod.field("restartPolicy"), fmt.Sprintf("with activeDeadlineSeconds or a backoffLimit above %d, a "+
			"failed container is restarted in place, as with OnFailure", maxReschedules))
	}
	return never && !needsRestarts
}

// addHostPorts reserves the ports of the node that containers use.
func (w *workload) addHostPorts() {
	for _, ct := range w.containers() {
		for _, p := range ct.Ports {
			if w.pod.HostNetwork {
				p.HostPort = p.ContainerPort
			}
			if p.HostPort != 0 {
				w.staticPorts = append(w.staticPorts, p)
			}
		}
	}
}

func (c *converter) writeNetwork(w *workload, b *hclgen.Body) {
	if w.pod.HostNetwork {
		b.Set("mode", state.NetworkHost)
	} else {
		b.Set("mode", state.NetworkBridge)
		b.Set("hostname", c.value(w.pod.position, w.hostname()))
		b.SetNonEmpty("subdomain", string(w.subdomain()))
		b.SetNonEmpty("allow_from", w.allowFrom)
	}

	c.writeStaticPorts(w, b)
	c.writeDNS(w.pod, b.OptionalBlock("dns"))
}

func (c *converter) writeStaticPorts(w *workload, network *hclgen.Body) {
	targets := map[string]portNumber{}
	for _, p := range w.staticPorts {
		hostNetwork := c.hostNetwork(p)
		label := strings.TrimSuffix(fmt.Sprintf("port%d-%s", p.HostPort, hostNetwork), "-")

		target, seen := targets[label]
		remapped := w.pod.HostNetwork && p.HostPort != p.ContainerPort
		if remapped || seen && target != p.ContainerPort {
			c.fail(p.position, fmt.Sprintf("port %d of the node cannot be forwarded to port %d of %s", p.HostPort,
				p.ContainerPort, w), "use the same number for both")
		}
		if seen {
			continue
		}
		targets[label] = p.ContainerPort

		b := network.Block("port", label)
		b.Set("static", p.HostPort)
		setUnless(b, "to", p.ContainerPort, p.HostPort)
		b.SetNonEmpty("host_network", hostNetwork)
		if !w.pod.HostNetwork {
			c.note(p.position, "a static port is published for both TCP and UDP, only on the nodes that run the job, "+
				"and each node runs at most one of its allocations")
		}
	}
}

// hostNetwork returns the host network for a port's hostIP, or "" for the node's address.
func (c *converter) hostNetwork(p containerPort) string {
	if p.HostIP == "" || p.HostIP == privateNetwork {
		return p.HostIP
	}

	switch ip, err := netip.ParseAddr(p.HostIP); {
	case err != nil:
		c.fail(p.field("hostIP"), "invalid value", "write an IP address")
	case ip.IsLoopback():
		return "loopback"
	case ip.IsUnspecified():
	case ip.Unmap().Is4():
		return ip.Unmap().String()
	default:
		c.fail(p.field("hostIP"), "ports are published on IPv4 only", "write an IPv4 address of the node")
	}
	return ""
}

func (c *converter) writeDNS(pod *podSpec, b *hclgen.Body) {
	config := pod.DNSConfig
	if pod.DNSPolicy == "Default" {
		c.note(pod.field("dnsPolicy"), "omitted: the names of services resolve too")
	}
	if pod.DNSPolicy != "None" {
		if !isEmpty(config.node) {
			c.note(config.position, "omitted: unless dnsPolicy is None, containers use Drover's resolver settings")
		}
		return
	}

	if len(config.Nameservers) == 0 {
		c.fail(config.field("nameservers"), "is required for the dnsPolicy None", "list the addresses of DNS servers")
	}

	var options []string
	for _, o := range config.Options {
		options = append(options, strings.TrimSuffix(o.Name+":"+o.Value, ":"))
	}
	b.SetNonEmpty("servers", config.Nameservers)
	b.SetNonEmpty("searches", config.Searches)
	b.SetNonEmpty("options", options)
}
