package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/e2e/model/soak/workload"
	"github.com/drover-io/drover/internal/pause"
)

// listener is a port of a running task.
type listener struct {
	runningTask
	port *jobgen.Port
}

func listenerID(allocID, label string) string { return fmt.Sprintf("%.8s:%s", allocID, label) }

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// nodePort returns the published port, or 0.
func (l listener) nodePort() int { return atoiOrZero(l.Env["NOMAD_HOST_PORT_"+l.port.Label]) }

func (l listener) addr() string { return hostPort(l.IP(), cmp.Or(l.port.Number, l.nodePort())) }

// isPrivate reports whether only the allocation itself can reach the port.
func (l listener) isPrivate() bool { return l.group.Mode == "none" }

func (o *outcome) listeners() (all []listener) {
	for _, t := range o.tasks {
		for _, p := range t.group.Ports {
			if t.group.Tasks[p.Task] == t.spec {
				all = append(all, listener{t, p})
			}
		}
	}
	return all
}

// backends returns the listeners behind the service blocks that match.
func (o *outcome) backends(match func(*jobgen.Service) bool) []listener {
	return slices.DeleteFunc(o.listeners(), func(l listener) bool {
		return !slices.ContainsFunc(l.group.Services, func(s *jobgen.Service) bool {
			return s.Port == l.port.Label && match(s) && o.publishes(s, l.runningTask)
		})
	})
}

func named(name string) func(*jobgen.Service) bool {
	return func(s *jobgen.Service) bool { return s.Name == name }
}

// target is something to which the oracle sends requests.
type target struct {
	transport http.RoundTripper
	url       string // "" unless the host or the path matters
}

// route returns an ingress route of a node, as a client outside the cluster uses it.
func (t *trial) route(node int, r *jobgen.Route) target {
	if r.TCP {
		return t.fromOutside(node, t.site.FirstPort+r.ID)
	}
	return target{t.cluster.Ingress(node), "http://" + t.site.Host(r) + cmp.Or(r.Path, "/")}
}

func (t *trial) fromOutside(node, port int) target {
	return target{transport: t.kernel.FromOutside(node, port)}
}

// errClosed is returned if a connection is refused, or the ingress has no route or no backend.
var errClosed = errors.New("closed")

func (t target) get(ctx context.Context) (s workload.Status, err error) {
	timeout := requestTimeout
	if t.url != "" {
		timeout = 2*time.Minute + requestTimeout // the ingress may hold the request while a service wakes
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, cmp.Or(t.url, "http://workload/"), nil)
	if err != nil {
		return s, err
	}
	resp, err := t.transport.RoundTrip(req)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return s, fmt.Errorf("%w: %w", errClosed, err)
	} else if err != nil {
		return s, err
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&s)
		return s, err
	case http.StatusNotFound, http.StatusServiceUnavailable:
		return s, fmt.Errorf("%w: %s", errClosed, resp.Status)
	}
	return s, errors.New(resp.Status)
}

// reaches checks that exactly the given listeners respond, and that no request fails. It sends more requests than it
// needs to find them all, and gives up only when chance cannot explain a missing one.
//
// A failed rule is checked again until it holds. So that a fault that affects only some requests does not pass by
// chance, the rest of the step sends many more of them.
func (o *outcome) reaches(ctx context.Context, t target, listeners ...listener) (err error) {
	defer func() { o.thorough = o.thorough || err != nil }()

	var got, want []string
	for _, l := range listeners {
		want = append(want, listenerID(l.allocID(), l.port.Label))
	}

	least := 3*len(want) + 2
	if o.thorough {
		least *= 6
	}
	for sent := 0; sent < least || len(got) < len(want) && sent < 30*len(want); sent++ {
		s, err := t.get(ctx)
		if len(want) == 0 && errors.Is(err, errClosed) {
			return nil
		} else if err != nil {
			return err
		}

		id := listenerID(s.AllocID, s.Port)
		if !slices.Contains(want, id) {
			return fmt.Errorf("a request reached %s, want only %q", id, want)
		}
		if !slices.Contains(got, id) {
			got = append(got, id)
		}
	}
	return sameItems(got, want)
}

// addressesAreUnique checks that each task is in the right network, and that no two allocations share a pod address.
func addressesAreUnique(_ context.Context, o *outcome) error {
	owners := map[string]Process{}
	for _, t := range o.tasks {
		ip, mode := t.IP(), "bridge"
		switch ip {
		case "":
			mode = "none"
		case o.cluster.IP(t.Node):
			mode = "host"
		}
		if want := t.group.Network(t.spec); mode != want {
			return fmt.Errorf("%s has the address %q in network mode %s", o.describe(t.Process), ip, want)
		}

		if other, taken := owners[ip]; taken && mode == "bridge" && other.allocID() != t.allocID() {
			return fmt.Errorf("%s and %s both have the address %s", o.describe(other), o.describe(t.Process), ip)
		}
		owners[ip] = t.Process
	}
	return nil
}

// portsRespond checks that another node reaches each port at its task's address.
func portsRespond(ctx context.Context, o *outcome) error {
	for _, l := range slices.DeleteFunc(o.listeners(), listener.isPrivate) {
		from := (l.Node + 1) % len(o.nodes)
		if !o.isAddressable(l, from) {
			from = l.Node
		}

		t := target{transport: o.cluster.FromNode(from, l.addr())}
		if err := o.reaches(ctx, t, l); err != nil {
			return fmt.Errorf("%s at %s: %w", o.describe(l.Process), l.addr(), err)
		}
	}
	return nil
}

// groupsSoFar returns the groups of this step and of all earlier ones.
func (t *trial) groupsSoFar() (all []*jobgen.Group) {
	for _, step := range t.steps[:t.taken] {
		all = append(all, step.Want.Groups...)
	}
	return all
}

// servicePort returns the port at which the service IP leads to p.
func (t *trial) servicePort(p *jobgen.Port) int {
	if p.Number == 0 && p.Static != 0 {
		return t.site.FirstPort + p.Static
	}
	return cmp.Or(p.Number, 80)
}

// servicesReachTheirPorts checks every service that the job has ever had, at every port that it has ever had.
func servicesReachTheirPorts(ctx context.Context, o *outcome) error {
	names, ports := map[string]bool{}, map[int]bool{}
	for _, g := range o.groupsSoFar() {
		for _, s := range g.Services {
			names[s.Name] = true
		}
		for _, p := range g.Ports {
			ports[o.servicePort(p)] = true
		}
	}

	for name := range names {
		for _, n := range o.nodes {
			if err := o.checkService(ctx, n.index, name, ports); err != nil {
				return fmt.Errorf("service %s on %s: %w", name, n.name, err)
			}
		}
	}
	return nil
}

func (o *outcome) checkService(ctx context.Context, node int, name string, ports map[int]bool) error {
	if o.want.Headless(name) {
		return o.checkHeadless(ctx, node, name)
	}

	backends := o.backends(named(name))
	ips, err := o.resolve(ctx, node, name)
	if len(ips) == 0 && len(backends) > 0 {
		err = errors.Join(errors.New("the name does not resolve"), err)
	}
	if len(ips) == 0 {
		return err
	}

	for port := range ports {
		want := slices.DeleteFunc(slices.Clone(backends), func(l listener) bool {
			return o.servicePort(l.port) != port
		})
		t := target{transport: o.cluster.FromNode(node, hostPort(ips[0], port))}
		if err := o.reaches(ctx, t, o.near(node, name, want)...); err != nil {
			return fmt.Errorf("port %d: %w", port, err)
		}
	}
	return nil
}

// routesReachTheirPorts checks that a route leads only to the port of its own service block, and a former one nowhere.
func routesReachTheirPorts(ctx context.Context, o *outcome) error {
	routes := map[jobgen.Route]bool{}
	for _, g := range o.groupsSoFar() {
		for _, r := range g.Routes() {
			if !r.TCP || o.kernel != nil {
				routes[*r] = true
			}
		}
	}

	for r := range routes {
		var service string
		want := o.backends(func(s *jobgen.Service) bool {
			owns := slices.ContainsFunc(s.Routes, func(own *jobgen.Route) bool { return *own == r })
			if owns {
				service = s.Name
			}
			return owns
		})
		for _, n := range o.nodes {
			if err := o.reaches(ctx, o.route(n.index, &r), o.near(n.index, service, want)...); err != nil {
				return fmt.Errorf("route r%d on %s: %w", r.ID, n.name, err)
			}
		}
	}
	return nil
}

// deadRoutesAreReported checks that `drover health` names each routed service whose task listens somewhere else. The
// rule is not checked again after it has failed, because that would extend its deadline.
func deadRoutesAreReported(ctx context.Context, o *outcome) error {
	for _, g := range o.want.Groups {
		for _, s := range g.Services {
			if len(s.Routes) > 0 && g.Port(s.Port).Misbound != "" && o.unreported == nil {
				o.unreported = o.awaitReport(ctx, s)
			}
		}
	}
	return o.unreported
}

// awaitReport sends requests to the first route of a service until `drover health` names the service.
func (o *outcome) awaitReport(ctx context.Context, s *jobgen.Service) error {
	r := s.Routes[0]
	if r.TCP && o.kernel == nil {
		return nil
	}

	for start := time.Now(); pause.For(ctx, pollInterval) == nil; {
		for _, n := range o.nodes {
			if got, err := o.route(n.index, r).get(ctx); err == nil {
				return fmt.Errorf("route r%d on %s reaches %s", r.ID, n.name, listenerID(got.AllocID, got.Port))
			}
		}

		isLate := time.Since(start) > reportWithin
		problems, err := o.problems(ctx)
		if slices.ContainsFunc(problems, func(p string) bool { return strings.HasPrefix(p, s.Name+":") }) {
			return nil
		}
		if isLate {
			return errors.Join(fmt.Errorf("route r%d of service %s has failed for %s, but health reports %q", r.ID,
				s.Name, reportWithin, problems), err)
		}
	}
	return ctx.Err()
}

// otherRoutesAreClosed checks that the ingress serves neither a service's name nor the paths outside a route's prefix.
func otherRoutesAreClosed(ctx context.Context, o *outcome) error {
	var hosts []string
	for _, g := range o.want.Groups {
		for _, s := range g.Services {
			hosts = append(hosts, s.Name)
		}
		for _, r := range g.Routes() {
			if r.Path != "" {
				hosts = append(hosts, o.site.Host(r))
			}
		}
	}

	for _, host := range hosts {
		t := target{o.cluster.Ingress(o.nextNode()), "http://" + host + "/"}
		if err := o.reaches(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.url, err)
		}
	}
	return nil
}

// upstreamBackends returns the listeners to which an upstream leads. If only some blocks of the service have a sidecar,
// those are theirs, and those of blocks with the same port as one that has upstreams of its own.
func (o *outcome) upstreamBackends(name string) []listener {
	inMesh, numbers := map[string]bool{}, map[int]bool{}
	for _, g := range o.want.Groups {
		for _, s := range g.Services {
			if s.Name != name || !s.Connect {
				continue
			}
			inMesh[s.Port] = true
			if p := g.Port(s.Port); !p.Published && len(s.Upstreams) > 0 {
				numbers[p.Number] = true
			}
		}
	}

	return slices.DeleteFunc(o.backends(named(name)), func(l listener) bool {
		samePort := !l.port.Published && numbers[l.port.Number]
		return len(inMesh) > 0 && !inMesh[l.port.Label] && !samePort
	})
}

// upstreamsReachTheirPorts checks each upstream from inside each task.
func upstreamsReachTheirPorts(ctx context.Context, o *outcome) error {
	if o.kernel == nil {
		return nil
	}

	for _, t := range o.tasks {
		for _, u := range t.group.Upstreams() {
			want := o.upstreamBackends(u.Service)
			if slices.ContainsFunc(want, func(l listener) bool { return l.group.AllowFrom != "" }) {
				continue
			}

			local := target{transport: o.kernel.FromTask(t.Process, hostPort("127.0.0.1", u.Port))}
			if err := o.reaches(ctx, local, o.near(t.Node, u.Service, want)...); err != nil {
				return fmt.Errorf("upstream %s of %s: %w", u.Service, o.describe(t.Process), err)
			}
		}
	}
	return nil
}

// onlyPublishedPortsAreOpen connects from outside the cluster to every node, at every port that the job has ever bound
// or published.
func onlyPublishedPortsAreOpen(ctx context.Context, o *outcome) error {
	if o.kernel == nil {
		return nil
	}

	type nodePort struct{ node, port int }
	open := map[nodePort]listener{}
	for _, l := range o.listeners() {
		if want := o.site.FirstPort + l.port.Static; l.port.Static != 0 && l.nodePort() != want {
			return fmt.Errorf("%s has port %d, want %d", o.describe(l.Process), l.nodePort(), want)
		}
		o.ports[l.port.Number], o.ports[l.nodePort()] = true, true
		admitsOutside := l.group.AllowFrom == "" || l.group.AllowFrom == jobgen.AllowIngress
		isBehindRoute := l.port.Static == 0 && l.group.IsRouted(l.port)
		if l.port.Published && !l.port.NodeOnly && !isBehindRoute && admitsOutside {
			open[nodePort{l.Node, l.nodePort()}] = l
		}
	}
	delete(o.ports, 0)

	for port := range o.ports {
		for _, n := range o.nodes {
			t := o.fromOutside(n.index, port)
			if l, isOpen := open[nodePort{n.index, port}]; isOpen {
				if err := o.reaches(ctx, t, l); err != nil {
					return fmt.Errorf("port %d of %s: %w", port, n.name, err)
				}
			} else if s, _ := t.get(ctx); s.Namespace == o.site.Namespace { // another job may have the port
				return fmt.Errorf("port %d of %s leads to %s", port, n.name, listenerID(s.AllocID, s.Port))
			}
		}
	}
	return nil
}

// policyApplies checks that an allocation on the pod network reaches another one exactly if that has no policy.
func policyApplies(ctx context.Context, o *outcome) error {
	if o.kernel == nil {
		return nil
	}

	for _, l := range slices.DeleteFunc(o.listeners(), listener.isPrivate) {
		i := slices.IndexFunc(o.tasks, func(t runningTask) bool {
			return t.allocID() != l.allocID() && t.group.Network(t.spec) == "bridge" && o.isAddressable(l, t.Node)
		})
		if i < 0 {
			continue
		}

		var want []listener
		if l.group.AllowFrom == "" {
			want = append(want, l)
		}
		client := o.tasks[i].Process
		if err := o.reaches(ctx, target{transport: o.kernel.FromTask(client, l.addr())}, want...); err != nil {
			return fmt.Errorf("from %s to %s: %w", o.describe(client), l.addr(), err)
		}
	}
	return nil
}

// isIsolated reports whether the trial's namespace is isolated. It depends only on the scenario.
func (t *trial) isIsolated() bool { return len(t.steps)%2 == 1 }

// isolationApplies checks that no pod of another namespace reaches an isolated one, directly or at a published port.
func isolationApplies(ctx context.Context, o *outcome) error {
	if o.kernel == nil || !o.isIsolated() {
		return nil
	}

	outsiders := map[int]Process{} // by node
	for _, p := range o.cluster.Processes() {
		if ip := p.IP(); p.Env["NOMAD_NAMESPACE"] != o.site.Namespace && ip != "" && ip != o.cluster.IP(p.Node) {
			outsiders[p.Node] = p
		}
	}

	inOtherNetwork := func(l listener) bool { return l.group.Network(l.spec) != "bridge" }
	for _, l := range slices.DeleteFunc(o.listeners(), inOtherNetwork) {
		for _, client := range outsiders {
			addrs := []string{l.addr()}
			if l.port.Published && o.sameSite(client.Node, l.Node) {
				addrs = append(addrs, hostPort(o.cluster.IP(l.Node), l.nodePort()))
			}
			for _, addr := range addrs {
				// Any error will do, because the client's own trial may stop it at any time.
				s, _ := target{transport: o.kernel.FromTask(client, addr)}.get(ctx)
				if s.Namespace == o.site.Namespace {
					return fmt.Errorf("%s of another namespace reaches %s", o.describe(client), addr)
				}
			}
		}
	}
	return nil
}
