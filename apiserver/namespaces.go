package apiserver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

func namespaceHandlers() handlers {
	return handlers{
		"namespace.list":   read(listNamespaces, nil),
		"namespace.read":   read(readNamespace, nil),
		"namespace.put":    withBody(putNamespace),
		"namespace.delete": respond(deleteNamespace),
	}
}

func namespaceView(snap *state.Snapshot, n *state.Namespace) api.NamespaceView {
	v := api.NamespaceView{Name: n.Name, Description: n.Description, Meta: n.Meta, Quota: n.Quota,
		CreateIndex: n.CreateIndex, ModifyIndex: n.ModifyIndex, Isolated: n.Isolated, ShortNames: n.ShortNames,
		Capabilities: n.Capabilities, NodePoolConfiguration: n.NodePoolConfiguration, Ingress: n.Ingress}
	for j := range snap.JobsByPrefix(n.Name, "") {
		if snap.JobStatus(j) != state.JobStatusDead {
			v.Jobs++
		}
	}
	return v
}

func listNamespaces(c *call, snap *state.Snapshot) ([]api.NamespaceView, error) {
	rows := filtered(snap.Namespaces(), func(n *state.Namespace) bool {
		return strings.HasPrefix(n.Name, c.opts.prefix) && c.canSee(n.Name)
	})
	return page(c, rows, func(n *state.Namespace) string { return n.Name },
		func(n *state.Namespace) api.NamespaceView { return namespaceView(snap, n) })
}

func readNamespace(c *call, snap *state.Snapshot) (*api.NamespaceView, error) {
	n := snap.Namespace(c.id())
	if n == nil {
		return nil, errNamespaceNotFound(c.id())
	}
	v := namespaceView(snap, n)
	_, hostNetwork := snap.IsolationGaps(n.Name)
	v.Warnings = slices.Concat(violations(snap, n), hostNetwork)
	if n.ShortNames == nil && netview.ShortNamesWithheld(snap, n) {
		v.Warnings = append(v.Warnings, fmt.Sprintf("%s; an operator can allow the short names with `%s`",
			netview.DescribeWithheld(n), netview.AllowShortNamesCommand(n)))
	}
	if n.Quota != "" && snap.Quota(n.Quota) == nil {
		v.Warnings = append(v.Warnings, fmt.Sprintf(
			"quota %q does not exist and has no effect until you create it with `drover quota apply`", n.Quota))
	}
	return &v, nil
}

// maxViolations limits the jobs that are listed in a namespace's warnings.
const maxViolations = 20

// violations describes the active jobs that the namespace would now reject.
func violations(snap *state.Snapshot, n *state.Namespace) (out []string) {
	for j := range snap.JobsByPrefix(n.Name, "") {
		refused := n.Refuses(j)
		if len(refused) == 0 || snap.JobStatus(j) == state.JobStatusDead {
			continue
		}
		if len(out) == maxViolations {
			return append(out, "more jobs use features that are not allowed")
		}
		out = append(out, fmt.Sprintf("job %q uses %s, which is not allowed; it keeps running until you stop it",
			j.ID, refused[0]))
	}
	return out
}

func errNamespaceNotFound(name string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover namespace list` or GET /v1/namespaces",
		"namespace %s not found", name)
}

func putNamespace(c *call, n *state.Namespace) (*api.WriteResponse, error) {
	if n.Name = cmp.Or(n.Name, c.id()); n.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "namespace %s in the path does not match %s in the request body",
			c.id(), n.Name)
	}
	if err := n.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "namespace %q: %s", n.Name, err)
	}

	n.Origin = ""

	// Clients that do not know the setting must not turn it off.
	var sent struct{ Isolated *bool }
	if err := decodeLenient(c.body, &sent); err != nil {
		return nil, err
	}
	if sent.Isolated == nil {
		n.Isolated = c.s.b.State.Snapshot().IsolatedByDefault(n.Name)
	}
	return c.commit(state.PutNamespace{RequestID: c.requestID, Namespace: n, Time: c.s.b.Now()})
}

// trustCreatedNamespaces records that an operator created the namespaces that a command has added implicitly. A failure
// does not undo the command. It withholds the short names, which the namespace's warnings report.
func (c *call) trustCreatedNamespaces(cmd state.Command, index uint64) {
	snap := c.s.b.State.Snapshot()
	_, explicit := cmd.(state.PutNamespace)
	mayHaveCreated := !explicit && snap.RoutePolicyIndex() >= index
	if !mayHaveCreated || c.grant.Rights == nil || !c.grant.Allows(api.CapOperatorWrite, "") {
		return
	}

	for n := range snap.Namespaces() {
		if n.CreateIndex != index {
			continue
		}
		trust := state.TrustNamespace{Name: n.Name, CreateIndex: index, Time: c.s.b.Now()}
		if _, _, err := c.s.b.Writer.Propose(c.ctx, trust); err != nil {
			c.s.log.Warn("cannot record that an operator created a namespace", "namespace", n.Name, "error", err)
		}
	}
}

func deleteNamespace(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteNamespace{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}
