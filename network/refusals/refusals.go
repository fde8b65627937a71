package refusals

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// maxRefused limits the callers that are listed for a group.
const maxRefused = 20

// party is one end of a connection.
type party struct {
	job      *state.Job
	group    *state.TaskGroup
	project  *state.NetGroup // nil unless state.NetIsolation lists it
	internal bool            // see state.NetIsolation.IsInternal
}

// Explain describes the groups that provide a service. It names only callers in the namespaces that are visible.
func Explain(snap *state.Snapshot, service *state.ServiceName, visible func(string) bool) []api.ServiceAccess {
	isolation := snap.NetIsolation()
	var providers, callers []party
	for j := range snap.Jobs() {
		if j.ParentID != "" || j.ScheduleOf != "" {
			continue // its parent stands for it
		}

		for i := range j.TaskGroups {
			g := &j.TaskGroups[i]
			project := isolation.Group(state.JobKey{Namespace: j.Namespace, ID: j.ID}, g.Name)
			p := party{j, g, project, isolation.IsInternal(project)}
			if j.Namespace == service.Namespace && slices.Contains(p.services(), service.Name) {
				providers = append(providers, p)
			}
			if g.HasAddress() && visible(j.Namespace) && snap.JobStatus(j) != state.JobStatusDead {
				callers = append(callers, p)
			}
		}
	}

	// The callers that are closest to the service are the likeliest to need it.
	slices.SortStableFunc(callers, func(a, b party) int { return distance(a, service) - distance(b, service) })

	out := []api.ServiceAccess{}
	for _, to := range providers {
		out = append(out, describe(snap, to, callers))
	}
	return out
}

func distance(p party, service *state.ServiceName) int {
	switch {
	case p.job.Namespace != service.Namespace:
		return 2
	case !slices.Contains(service.Jobs, p.job.ID):
		return 1
	}
	return 0
}

func describe(snap *state.Snapshot, to party, callers []party) api.ServiceAccess {
	access := api.ServiceAccess{
		Job: to.job.ID, Group: to.group.Name, Internal: to.internal, NoOutbound: snap.NoOutbound(),
	}
	access.Denied = deniedPorts(snap, to)
	if to.followsNetworks() {
		access.Networks, access.AllowJobs = to.project.Networks, to.project.Admits
	}

	for _, from := range callers {
		switch code := judge(snap, from, to); {
		case code == "":
		case len(access.Refused) == maxRefused:
			access.More++
		default:
			line, where := remedy(snap, code, from, to)
			access.Refused = append(access.Refused, api.RefusedCaller{
				Namespace: from.job.Namespace, Job: from.job.ID, Group: from.group.Name,
				Cause: code, Line: line, Where: where,
			})
		}
	}
	return access
}

// deniedPorts returns the ports of a group to which the firewall of a node has recently denied a connection. Its TCP
// ingress ports are published on every node.
func deniedPorts(snap *state.Snapshot, p party) (all []api.DeniedPort) {
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusDown || n.Attributes[state.AttrDeniedPorts] == "" {
			continue
		}

		ports := p.portsOn(snap, n)
		for text := range strings.SplitSeq(n.Attributes[state.AttrDeniedPorts], ",") {
			number, protocol, _ := strings.Cut(text, "/")
			port, err := strconv.Atoi(number)
			isDenied := func(own state.AllocPort) bool {
				return own.HostPort == port && cmp.Or(own.Protocol, protocol) == protocol
			}
			if err == nil && slices.ContainsFunc(ports, isDenied) {
				all = append(all, api.DeniedPort{Node: n.Name, Port: port, Protocol: protocol})
			}
		}
	}
	return all
}

// portsOn returns the ports of a node that reach the party's allocations.
func (p party) portsOn(snap *state.Snapshot, n *state.Node) (ports []state.AllocPort) {
	for a := range snap.AllocsByJob(p.job.Namespace, p.job.ID) {
		if a.NodeID == n.ID && a.TaskGroup == p.group.Name && !a.TerminalClient() {
			ports = append(ports, a.Ports...)
		}
	}
	for _, s := range p.group.AllServices() {
		if s.Ingress != nil && s.Ingress.Port != 0 {
			ports = append(ports, state.AllocPort{HostPort: s.Ingress.Port})
		}
	}
	return ports
}

// judge returns why a connection is refused, or "".
func judge(snap *state.Snapshot, from, to party) cause.Code {
	sharesNetwork := from.project != nil && to.project != nil && from.project.SharesNetwork(to.project)
	policy := to.group.Callers(to.job.Namespace)

	switch {
	case from.group == to.group:
	case from.internal && !sharesNetwork:
		return cause.InternalNetwork
	case !to.group.HasAddress(): // nothing protects the host network
	case policy != nil:
		isListed := func(k state.ServiceKey) bool {
			return k.Namespace == from.job.Namespace && slices.Contains(from.services(), k.Name)
		}
		if !slices.ContainsFunc(policy.Services, isListed) {
			return cause.NotListed
		}
	case to.followsNetworks():
		if !sharesNetwork && !slices.Contains(to.project.Admits, from.key()) {
			return cause.NoSharedNetwork
		}
	case from.job.Namespace != to.job.Namespace && snap.IsIsolated(to.job.Namespace):
		return cause.OtherNamespace
	}
	return ""
}

// remedy returns the line that would allow a refused connection, and its place.
func remedy(snap *state.Snapshot, code cause.Code, from, to party) (line, where string) {
	isSameJob := from.key() == to.key() && to.project != nil
	switch {
	case code == cause.NotListed, code == cause.OtherNamespace:
		return allowFromLine(from, to)
	case isSameJob:
		return joinLine(snap, from, to.project.Networks[0])
	case code == cause.InternalNetwork: // another job can admit it only once it has a way out
		return joinLine(snap, from, from.job.ID+"_default")
	}

	var jobs []string
	for _, k := range append(slices.Clone(to.project.Admits), from.key()) {
		jobs = append(jobs, to.reference(k.Namespace, k.ID))
	}
	if !to.hasComposeFile(snap) {
		return fmt.Sprintf("%q = %q", state.MetaAllowJobs, strings.Join(jobs, " ")), to.metaBlock()
	}
	return "x-drover: {allow_jobs: [" + strings.Join(jobs, ", ") + "]}", to.composeService()
}

func joinLine(snap *state.Snapshot, p party, network string) (line, where string) {
	if !p.hasComposeFile(snap) {
		return fmt.Sprintf(`%q = ""`, state.MetaNetworkPrefix+network), p.metaBlock()
	}

	var keys []string
	for _, name := range append(slices.Clone(p.project.Networks), network) {
		keys = append(keys, strings.TrimPrefix(name, p.job.ID+"_"))
	}
	return "networks: [" + strings.Join(keys, ", ") + "]", p.composeService()
}

func allowFromLine(from, to party) (line, where string) {
	where = fmt.Sprintf("the network block of group %s in job %s", to.group.Name, to.job.ID)
	listed := slices.DeleteFunc(slices.Clone(to.group.AllowFrom()), func(entry string) bool { return entry == "none" })
	if len(to.group.AllowFrom()) == 0 {
		listed = []string{state.AllowIngress}
		where += ", along with its callers in namespace " + to.job.Namespace
	}

	service := from.group.Name
	if names := from.services(); len(names) > 0 {
		service = names[0]
	} else {
		where += fmt.Sprintf(", once the caller has service { name = %q }", service)
	}

	listed = append(listed, to.reference(from.job.Namespace, service))
	return `allow_from = ["` + strings.Join(listed, `", "`) + `"]`, where
}

func (p party) key() state.JobKey { return state.JobKey{Namespace: p.job.Namespace, ID: p.job.ID} }

// followsNetworks reports whether Compose networks decide who may connect. A network policy takes precedence.
func (p party) followsNetworks() bool {
	return p.project != nil && p.project.Closed && len(p.group.AllowFrom()) == 0
}

func (p party) services() (names []string) {
	for _, s := range p.group.AllServices() {
		names = append(names, s.Name)
	}
	return names
}

// reference returns how the party's file names a job or a service.
func (p party) reference(namespace, name string) string {
	if namespace == p.job.Namespace {
		return name
	}
	return namespace + "/" + name
}

func (p party) hasComposeFile(snap *state.Snapshot) bool {
	return snap.Release(p.job).Origin == state.FromCompose
}

// composeService names the service that owns the group's network. A project that runs as one group has no such name.
func (p party) composeService() string {
	task := cmp.Or(p.group.Task(p.group.Name), &p.group.Tasks[0])
	return fmt.Sprintf("service %s in the Compose file of %s", task.Name, p.job.ID)
}

func (p party) metaBlock() string {
	return fmt.Sprintf("the meta of a service of group %s in job %s", p.group.Name, p.job.ID)
}
