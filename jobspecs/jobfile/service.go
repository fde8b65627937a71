package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

const (
	portLabel = "http"
	// checkedMeta is the key of the task's metadata that repeats the check's port, path and host. Without it, a
	// wrong port would be applied in place and take the serving allocation out of its service.
	checkedMeta = "checked"
)

func (e *editor) changesService() bool {
	return e.Port != 0 || e.CheckPath != nil || e.Publish != nil || e.changesIngress()
}

func (e *editor) editService() error {
	if !e.changesService() {
		return nil
	}

	var b block
	services := slices.Concat(e.group.Services, e.task.Services)
	own := slices.IndexFunc(e.group.Services, func(s state.Service) bool { return s.Name == e.job.ID })
	_, generated := e.task.Meta[checkedMeta]
	switch written := e.groupBlock.all("service"); {
	case len(services) == 0:
		return e.addService()
	case generated && own >= 0 && len(written) == len(e.group.Services):
		b, services = written[own], services[own:]
	case len(services) > 1:
		return e.refuse("group %q has several services", e.group.Name)
	case len(e.task.Services) == 1:
		b = e.taskBlock.existing("service")
	default:
		b = e.groupBlock.existing("service")
	}

	s := &services[0]
	if generated {
		e.recordCheck(s)
	}
	return errs.First(e.editPort(b, s), e.editCheck(b, s), e.editIngress(b, s.Ingress))
}

func (e *editor) addService() error {
	if e.Port == 0 {
		return errors.New("a host name, a check and a published port need the container's port: add --port")
	}

	b := e.groupBlock.add("service")
	b.set("name", quote(e.job.ID))
	e.CheckPath = cmp.Or(e.CheckPath, new(string))

	s := &state.Service{}
	e.recordCheck(s)
	return errs.First(e.editPort(b, s), e.editCheck(b, s), e.editIngress(b, nil))
}

// recordCheck updates checkedMeta if the port, the path or the host changes.
func (e *editor) recordCheck(s *state.Service) {
	port, _ := e.portOf(s)
	path := ""
	if len(s.Checks) > 0 {
		path = s.Checks[0].Path
	}

	checked := fmt.Sprint(cmp.Or(e.Port, port), *cmp.Or(e.CheckPath, &path))
	oldHost, host := e.checkHosts(s)
	if checked == fmt.Sprint(port, path) && host == oldHost {
		return
	}

	checked = strings.TrimSpace(checked + " " + host)
	if meta := e.taskBlock.ensure("meta"); meta.has(checkedMeta) {
		meta.set(checkedMeta, quote(checked))
	} else {
		meta.set(checkedMeta, quote(checked)+" # a change here replaces the task")
	}
}

// portOf returns the container's port of a service, or 0 if it is not fixed, and whether it is published.
func (e *editor) portOf(s *state.Service) (port int, published bool) {
	for _, n := range e.group.Networks {
		for _, p := range slices.Concat(n.ReservedPorts, n.DynamicPorts) {
			if p.Label == s.PortLabel {
				return cmp.Or(max(p.To, 0), p.Value), true
			}
		}
	}

	port, _ = strconv.Atoi(s.PortLabel) // 0 for a service without a port
	return port, false
}

func (e *editor) editPort(service block, s *state.Service) error {
	old, published := e.portOf(s)
	port, publish := cmp.Or(e.Port, old), *cmp.Or(e.Publish, &published)
	_, labelTaken := e.portOf(&state.Service{PortLabel: portLabel})

	switch {
	case port == old && publish == published:
	case len(e.group.Networks) == 0 || e.group.Networks[0].Mode != state.NetworkBridge:
		return e.refuse("group %q does not use a bridge network, so its ports cannot be mapped", e.group.Name)
	case port == 0:
		return fmt.Errorf("the service of job %q has no fixed port: add --port", e.job.ID)
	case publish && published:
		e.groupBlock.existing("network").existing("port", s.PortLabel).set("to", port)
	case publish && labelTaken:
		return e.refuse("group %q already has another port named %q", e.group.Name, portLabel)
	case publish:
		e.groupBlock.ensure("network").add("port", portLabel).set("to", port)
		service.set("port", quote(portLabel))
	default:
		if published {
			e.unpublish(s.PortLabel)
		}
		service.set("port", quote(strconv.Itoa(port)))
	}
	return nil
}

func (e *editor) unpublish(label string) {
	network := e.groupBlock.existing("network")
	network.remove(network.existing("port", label))

	listed, _ := values.List(e.task.Config["ports"]) // empty if unset
	if slices.Contains(listed, label) {
		e.taskBlock.existing("config").set("ports", quoteList(without(listed, []string{label})))
	}
}

func (e *editor) editCheck(service block, s *state.Service) error {
	if e.CheckPath == nil {
		e.editCheckHost(service, s)
		return nil
	}

	otherType := func(c state.ServiceCheck) bool { return c.Type != "tcp" && c.Type != "http" }
	if len(s.Checks) > 1 || slices.ContainsFunc(s.Checks, otherType) {
		return e.refuse("service %q does not have a single TCP or HTTP check", s.Name)
	}

	check := service.ensure("check")
	if *e.CheckPath == "" {
		check.set("type", quote("tcp"))
		check.unset("path")
	} else {
		check.set("type", quote("http"))
		check.set("path", quote(*e.CheckPath))
	}
	if len(s.Checks) == 0 {
		check.set("interval", quote("5s"))
		check.set("timeout", quote("2s"))
	}
	e.editCheckHost(service, s)
	return nil
}

// without returns a copy of list without the removed elements.
func without(list, removed []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(removed, s) })
}
