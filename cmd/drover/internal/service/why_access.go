package service

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state/cause"
)

var refusalReasons = map[cause.Code]string{
	cause.NoSharedNetwork: "they share no network",
	cause.InternalNetwork: "it has only internal networks",
	cause.NotListed:       "network.allow_from does not list it",
	cause.OtherNamespace:  "the namespace is isolated",
}

// writeAccess explains the connections that a group of a service refuses, and those that it cannot open.
func writeAccess(w io.Writer, namespace string, access api.ServiceAccess) {
	if len(access.Networks) > 0 {
		callers := "the services on " + cli.JoinNames(access.Networks)
		for _, k := range access.AllowJobs {
			callers += ", from job " + qualified(namespace, k.Namespace, k.ID)
		}
		fmt.Fprintf(w, "Connections are accepted from %s, from the ingress, and on published ports.\n", callers)
	}

	if access.Internal {
		fmt.Fprintln(w, "All its networks are internal, so it connects to nothing else. To allow that, add a network "+
			"without `internal: true`.")
	} else if access.NoOutbound {
		fmt.Fprintln(w, "It connects to nothing outside this passive cluster. To allow that, run "+
			"`drover operator network set-config --rehearsal-outbound`.")
	}

	for _, d := range access.Denied {
		fmt.Fprintf(w, "Refused: clients outside the cluster on port %d/%s of %s, in the last hour, because a rule of "+
			"that host's firewall denies them. See `ufw status` or `nft list ruleset` there.\n",
			d.Port, d.Protocol, d.Node)
	}
	for _, r := range access.Refused {
		fmt.Fprintf(w, "Refused: %s of job %s, because %s. To allow it, write in %s:\n  %s\n", r.Group,
			qualified(namespace, r.Namespace, r.Job), refusalReasons[r.Cause], r.Where, r.Line)
	}
	if access.More > 0 {
		fmt.Fprintf(w, "Refused: %s.\n", cli.Plural(access.More, "more group"))
	}
}

func qualified(own, namespace, job string) string {
	return strings.TrimPrefix(namespace+"/"+job, own+"/")
}
