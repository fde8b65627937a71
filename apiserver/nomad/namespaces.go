package nomad

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// putNamespace creates or updates a namespace. It keeps the limits that Nomad does not have, which its clients can
// neither read nor send.
func putNamespace(x *exchange) (any, error) {
	n, err := decodeBody[state.Namespace](x)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(x.id(), n.Name)
	if name == "" {
		return nil, api.NewError(api.CodeInvalid, "", "the namespace has no Name")
	}
	var stored api.NamespaceView
	// A caller who cannot read the namespace replaces it, as with the regular route.
	err = x.lookup("namespace.read", name, nil, &stored)
	if err != nil && !errors.Is(err, api.ErrNotFound) && !errors.Is(err, api.ErrForbidden) {
		return nil, err
	}
	n.Ingress = cmp.Or(n.Ingress, stored.Ingress)
	if old := stored.Capabilities; old != nil && (old.StaticPorts != nil || old.MaxPriority > 0 ||
		old.DisableHostAccess) {
		c := cmp.Or(n.Capabilities, &state.NamespaceCapabilities{})
		if c.StaticPorts == nil {
			c.StaticPorts = old.StaticPorts
		}
		c.MaxPriority = cmp.Or(c.MaxPriority, old.MaxPriority)
		c.DisableHostAccess = c.DisableHostAccess || old.DisableHostAccess
		n.Capabilities = c
	}
	var res api.WriteResponse
	err = x.call("namespace.put", name, x.query, n, &res)
	return res, err
}

// purgeWait is how long the deletion of a namespace waits for its purged jobs to be removed.
const purgeWait = 15 * time.Second

// deleteNamespace deletes a namespace. In Nomad, dead jobs do not prevent that, and `terraform destroy` leaves them
// behind, so they are purged if nothing else is in the way.
func deleteNamespace(x *exchange) (any, error) {
	var res api.WriteResponse
	refused := x.call("namespace.delete", x.id(), nil, nil, &res)
	if !errors.Is(refused, api.ErrConflict) || x.id() == api.DefaultNamespace {
		return res, refused
	}
	here := inNamespace(x.id())
	var jobs []api.JobListItem
	if x.lookup("job.list", "", here, &jobs) != nil || len(jobs) == 0 {
		return nil, refused
	}
	if slices.ContainsFunc(jobs, func(j api.JobListItem) bool { return j.Status != state.JobStatusDead }) {
		// Terraform recognizes these words, and retries while the jobs stop.
		return nil, api.NewError(api.CodeConflict, "stop them first", "namespace %q has non-terminal jobs", x.id())
	}
	var variables []api.VariableMetadata
	var volumes []api.VolumeView
	if errors.Join(x.lookup("variable.list", "", here, &variables), x.lookup("volume.list", "", here,
		&volumes)) != nil ||
		len(variables)+len(volumes) > 0 {
		return nil, refused
	}
	here.Set("purge", "true")
	for _, j := range jobs {
		if err := x.call("job.stop", j.ID, here, nil, nil); err != nil && !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}
	}
	for deadline := time.Now().Add(purgeWait); ; {
		err := x.call("namespace.delete", x.id(), nil, nil, &res)
		if !errors.Is(err, api.ErrConflict) || time.Now().After(deadline) ||
			pause.For(x.r.Context(), pollInterval) != nil {
			return res, err
		}
	}
}
