package kubernetes

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// The defaults of probes are the same in both systems.
const defaultPeriod, defaultFailures = 10, 3

func (p *probe) period() int   { return cmp.Or(p.PeriodSeconds, defaultPeriod) }
func (p *probe) failures() int { return cmp.Or(p.FailureThreshold, defaultFailures) }

func (t *task) writeProbes(b *hclgen.Body) {
	t.writeProbe(state.ProbeStartup, t.ct.StartupProbe, b)
	t.writeProbe(state.ProbeReadiness, t.ct.ReadinessProbe, b)
	t.writeProbe(state.ProbeLiveness, t.ct.LivenessProbe, b)
}

func (t *task) writeProbe(kind string, p *probe, parent *hclgen.Body) {
	if p == nil || isEmpty(p.node) {
		return
	}
	if countTrue(p.Exec != nil, p.HTTPGet != nil, p.TCPSocket != nil, p.GRPC != nil) != 1 {
		t.fail(p.position, "needs exactly one handler", "set one of exec, httpGet, tcpSocket and grpc")
		return
	}

	b := parent.Block("probe", kind)
	switch {
	case p.Exec != nil:
		b.Set("type", state.CheckScript)
		writeCommand(t.arguments(p.Exec.field("command"), p.Exec.Command), b)
	case p.HTTPGet != nil:
		b.Set("type", state.CheckHTTP)
		t.writeHTTPGet(p.HTTPGet, b)
	case p.TCPSocket != nil:
		b.Set("type", state.CheckTCP)
		b.Set("port", t.probePort(p.TCPSocket.position, p.TCPSocket.Port))
	default:
		b.Set("type", state.CheckGRPC)
		b.Set("port", t.probePort(p.GRPC.position, p.GRPC.Port))
		b.SetNonEmpty("grpc_service", p.GRPC.Service)
	}

	b.SetNonEmpty("initial_delay", seconds(p.InitialDelaySeconds))
	setUnless(b, "interval", seconds(p.period()), seconds(defaultPeriod))
	setUnless(b, "timeout", seconds(max(p.TimeoutSeconds, 1)), time.Second)
	setUnless(b, "success_threshold", max(p.SuccessThreshold, 1), 1)
	setUnless(b, "failure_threshold", p.failures(), defaultFailures)
}

func countTrue(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}

func writeCommand(words []string, b *hclgen.Body) {
	if len(words) > 0 {
		b.Set("command", words[0])
		b.SetNonEmpty("args", words[1:])
	}
}

func (t *task) writeHTTPGet(get *httpGetAction, b *hclgen.Body) {
	b.Set("port", t.probePort(get.position, get.Port))
	setUnless(b, "path", t.value(get.field("path"), literal("/"+strings.TrimPrefix(get.Path, "/"))), "/")
	if get.Scheme == "HTTPS" {
		b.Set("protocol", "https")
	}

	headers := map[string][]string{}
	for _, h := range get.HTTPHeaders {
		headers[h.Name] = append(headers[h.Name], t.value(h.position, literal(h.Value)))
	}
	b.SetNonEmpty("header", headers)
}

func (t *task) probePort(handler position, port string) string {
	n := cmp.Or(findPort(port, t.ct), findPort(port, t.w.containers()...))
	if n == 0 {
		t.fail(handler.field("port"), "the container has no such port",
			"write a number from 1 to 65535, or the name of one of its ports")
	}
	return strconv.Itoa(int(n))
}

// findPort resolves a number, or the name of a container's port. It returns 0 if there is none.
func findPort(port string, containers ...*container) portNumber {
	if n, err := strconv.ParseUint(port, 10, 16); err == nil {
		return portNumber(n)
	}

	for _, ct := range containers {
		for i := range ct.Ports {
			if ct.Ports[i].Name == port {
				return ct.Ports[i].ContainerPort
			}
		}
	}
	return 0
}

func (t *task) writePreStop(grace time.Duration, b *hclgen.Body) {
	hook := t.ct.Lifecycle.PreStop
	b.SetNonEmpty("sleep", min(seconds(hook.Sleep.Seconds), grace))
	if hook.Exec == nil {
		return
	}

	// Kubernetes does not expand $(NAME) in hooks.
	var words []string
	for _, word := range hook.Exec.Command {
		words = append(words, t.value(hook.Exec.position, literal(word)))
	}
	writeCommand(words, b)
}
