package ingress

import (
	"cmp"
	"net/http"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

// MaintenanceRoutes returns the routes of the stopped jobs in a table.
func MaintenanceRoutes(t *state.NetTable) []state.StoppedRoute {
	if t.Owners == nil {
		return nil
	}
	return t.Owners.Stopped
}

// MaintenanceRouter matches requests against the routes of stopped jobs. It is safe for concurrent use.
//
// A request gets the maintenance page if a stopped job's route matches and no running route does. The ingress block of
// a job that a user has stopped also keeps its precedence over the less specific routes that existed then, so that a
// wildcard or a shorter path does not serve another site in its place.
type MaintenanceRouter struct {
	rules *rule.Router[*state.StoppedRoute]
}

// NewMaintenanceRouter returns a router for the routes, or nil if there are none.
func NewMaintenanceRouter(routes []state.StoppedRoute) *MaintenanceRouter {
	var entries []rule.Entry[*state.StoppedRoute]
	for i := range routes {
		r := &routes[i]
		if parsed, err := r.Route.ParseRule(); err == nil {
			entries = append(entries,
				rule.Entry[*state.StoppedRoute]{Rule: parsed, Priority: r.Route.Priority, Value: r})
		}
	}
	if entries == nil {
		return nil
	}
	return &MaintenanceRouter{rule.NewRouter(entries)}
}

// Arrival describes how a request has reached the ingress.
type Arrival struct {
	Accepting []*entrypoint.Listener
	Protocol  string // state.EntryHTTP or state.EntryHTTPS
	Owners    *state.HostOwners
	Running   *state.Route // the route of a running job that matches, or nil
}

// Find returns the stopped route that gets a request, or nil. r may be nil.
func (r *MaintenanceRouter) Find(req *http.Request, at Arrival) *state.StoppedRoute {
	if r == nil {
		return nil
	}

	found, _ := r.rules.FindAmong(req, func(stopped *state.StoppedRoute) bool {
		return at.reaches(stopped) && (at.Running == nil || outranks(stopped, at.Running)) &&
			at.Owners.Of(rule.RequestHost(req.Host)).Allows(stopped.Namespace)
	})
	return found
}

// reaches reports whether an entry point that accepts the request has the stopped route, and the running one if any.
func (at *Arrival) reaches(stopped *state.StoppedRoute) bool {
	for _, l := range at.Accepting {
		competes := at.Running == nil || at.Running.Serves(&l.EntryPoint, at.Protocol)
		if competes && stopped.Route.Serves(&l.EntryPoint, at.Protocol) {
			return true
		}
	}
	return false
}

// outranks reports whether a stopped route keeps its requests although a running route matches them.
func outranks(stopped *state.StoppedRoute, running *state.Route) bool {
	precedence := cmp.Or(cmp.Compare(stopped.Route.Priority, running.Priority),
		cmp.Compare(len(stopped.Route.Rule), len(running.Rule)))
	if running.Since >= stopped.StoppedAt || precedence <= 0 {
		return false
	}
	if fromIngressBlock := running.Name == "" && running.Tags == ""; fromIngressBlock {
		return true
	}

	// The priority of a tag says nothing about its path, so a tag that names the host takes it.
	parsed, err := running.ParseRule()
	return err == nil && parsed.ExactHosts() == nil
}
