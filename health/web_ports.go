package health

import (
	"fmt"
	"net"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// checkTakenWebPorts warns of Compose services that receive the requests for the ingress on their nodes. Such a proxy
// expects to find the routes in Docker's labels, unlike one that was written for a cluster.
func (o *overview) checkTakenWebPorts() {
	for j := range o.snap.Jobs() {
		isCompose := func(g state.TaskGroup) bool { return imagevolume.PassedOn(j, &g) }
		if !o.visible(j.Namespace) || !slices.ContainsFunc(j.TaskGroups, isCompose) {
			continue
		}

		for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
			if i := slices.IndexFunc(a.Ports, isPublicWebPort); i >= 0 && o.snap.Live(a) {
				o.warnOfTakenWebPort(j, a, a.Ports[i].HostPort)
				break
			}
		}
	}
}

func isPublicWebPort(p state.AllocPort) bool {
	isWeb := p.HostPort == 80 || p.HostPort == 443
	return isWeb && p.Protocol != state.PortUDP && !net.ParseIP(p.HostIP).IsLoopback()
}

func (o *overview) warnOfTakenWebPort(j *state.Job, a *state.Alloc, port int) {
	o.warn(state.Problem{
		Kind: state.ProblemService, Subject: status.JobSubject(j), What: "a Compose service has a port of the ingress",
		Why: fmt.Sprintf("Service %s publishes port %d, so requests to that port of %s reach no route of the ingress. "+
			"A Traefik container cannot read the labels of other services. Remove the service, publish another "+
			"port, or point DNS at other nodes.", a.TaskGroup, port, a.NodeName),
	})
}
