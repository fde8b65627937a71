package pinning

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// login returns the login that a namespace will have for a registry once the request's logins are stored.
func (r *Resolver) login(req *api.JobPinRequest, namespace, host string) (taskconfig.Credentials, error) {
	var pending taskconfig.Credentials
	if stored := r.Snapshot.RegistryLogin(namespace, host); stored != nil {
		pending.Username = stored.Username
	}
	for _, l := range req.Logins {
		sameUser := pending.Username == "" || pending.Username == l.Username
		if sameUser && l.Namespace == namespace && taskconfig.CanonicalRegistry(l.Host) == host {
			pending.Username, pending.Password = l.Username, l.Password
		}
	}

	if pending.Password == "" {
		return r.Login(namespace, host)
	}
	return pending, nil
}

// WithLoginsOf returns a resolver that treats the pending logins of a request as stored.
func (r *Resolver) WithLoginsOf(req *api.JobPinRequest) *Resolver {
	with := *r
	with.Login = func(namespace, host string) (taskconfig.Credentials, error) { return r.login(req, namespace, host) }
	return &with
}

// LoginsOn returns the logins that a worker could have received: to pull for its allocations, or to query a registry
// for any namespace that may use its node pool. Such queries are not recorded.
func LoginsOn(snap *state.Snapshot, n *state.Node) []*state.RegistryLogin {
	ran := map[string]bool{}
	for a := range snap.AllocsByNode(n.ID) {
		ran[a.Namespace] = true
	}

	return slices.DeleteFunc(slices.Collect(snap.RegistryLogins(api.AllNamespaces)), func(l *state.RegistryLogin) bool {
		allows := func(pool string) bool {
			return snap.CheckNamespace(&state.Job{Namespace: l.Namespace, NodePool: pool}) == nil
		}
		return !ran[l.Namespace] && !allows(n.NodePool) && !allows(state.NodePoolAll)
	})
}

// UsesRegistry reports whether a task of a group may pull with the login for a registry. j may be nil.
func UsesRegistry(j *state.Job, group, host string) bool {
	if j == nil || j.Group(group) == nil {
		return false
	}

	return slices.ContainsFunc(j.Group(group).Tasks, func(t state.Task) bool {
		return taskconfig.MayUseLogin(t.Config, host)
	})
}

// maxNodes limits the nodes that receive one query.
const maxNodes = 3

// Nodes returns the nodes that may query a registry for a job, and so receive its credentials: those that could run
// it. The ones that already do come first.
func Nodes(snap *state.Snapshot, j *state.Job, suits func(*state.Node) bool) (nodes []*state.Node) {
	running := map[string]int{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.IsToRun() {
			running[a.NodeID]++
		}
	}

	for n := range snap.Nodes() {
		if n.TakesWork() && suits(n) {
			nodes = append(nodes, n)
		}
	}

	slices.SortStableFunc(nodes, func(a, b *state.Node) int { return cmp.Compare(running[b.ID], running[a.ID]) })
	return nodes[:min(len(nodes), maxNodes)]
}
