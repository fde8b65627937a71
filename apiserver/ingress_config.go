package apiserver

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/traefikfile"
	"github.com/drover-io/drover/state"
)

func traefikConfigItem(c *state.TraefikConfig) api.TraefikConfigListItem {
	names := func(all ...state.TraefikDefinitions) []string {
		out := []string{}
		for _, definitions := range all {
			out = slices.AppendSeq(out, maps.Keys(definitions))
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
	return api.TraefikConfigListItem{Name: c.Name, Files: slices.Sorted(maps.Keys(c.Files)),
		Middlewares: names(c.Middlewares, c.TCPMiddlewares), TLSOptions: names(c.TLSOptions),
		ModifyIndex: c.ModifyIndex}
}

func listTraefikConfigs(c *call, snap *state.Snapshot) ([]api.TraefikConfigListItem, error) {
	rows := filtered(snap.TraefikConfigs(), func(r *state.TraefikConfig) bool {
		return strings.HasPrefix(r.Name, c.opts.prefix)
	})
	return page(c, rows, func(r *state.TraefikConfig) string { return r.Name }, traefikConfigItem)
}

func errTraefikConfigNotFound(name string) error {
	return api.NewError(api.CodeNotFound, "list them with `drover ingress config list`",
		"Traefik configuration %.128s not found", name)
}

func readTraefikConfig(c *call, snap *state.Snapshot) (*state.TraefikConfig, error) {
	config := snap.TraefikConfig(c.id())
	if config == nil {
		return nil, errTraefikConfigNotFound(c.id())
	}
	c.audit("Traefik configuration "+config.Name, nil)
	return config, nil
}

func putTraefikConfig(c *call, req *api.TraefikConfigRequest) (*api.TraefikConfigResponse, error) {
	config, warnings, err := traefikfile.Parse(req.Files, func(_, path string) (string, error) {
		if text, included := req.Includes[path]; included {
			return text, nil
		}
		return "", errors.New("the request does not include that file")
	})
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%v", err)
	}
	config.Name = c.id()
	out, err := c.changeTraefikConfig(config, req.Force,
		state.PutTraefikConfig{RequestID: c.requestID, Config: *config, Time: c.s.b.Now()})
	if err != nil {
		return nil, err
	}
	out.Config, out.Warnings = new(traefikConfigItem(config)), append(warnings, out.Warnings...)
	return out, nil
}

func deleteTraefikConfig(c *call) (*api.TraefikConfigResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	out, err := c.changeTraefikConfig(nil, force,
		state.DeleteTraefikConfig{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
	if errors.Is(err, state.ErrNotFound) {
		return nil, errTraefikConfigNotFound(c.id())
	}
	return out, err
}

// changeTraefikConfig commits a command that replaces a configuration with next, which is nil for a deletion. Without
// force, it refuses to close routes.
func (c *call) changeTraefikConfig(next *state.TraefikConfig, force bool,
	cmd state.Command) (*api.TraefikConfigResponse,
	error) {
	const maxNamed = 20
	effect := c.s.b.State.Snapshot().PlanTraefikConfig(c.id(), next)
	out := &api.TraefikConfigResponse{Warnings: effect.Warnings}
	for _, r := range effect.Closed {
		text := "a route in another namespace"
		if c.canSee(r.Namespace) {
			text = fmt.Sprintf("%s of service %s in namespace %s: %s", r.Route.Rule, r.ServiceName, r.Namespace,
				r.Route.Closed())
		}
		out.Closed = append(out.Closed, text)
	}
	if out.Closed = slices.Compact(out.Closed); len(out.Closed) > maxNamed {
		out.Closed = append(out.Closed[:maxNamed], fmt.Sprintf("and %d more", len(out.Closed)-maxNamed))
	}
	if len(out.Closed) > 0 && !force {
		return nil, api.NewError(api.CodeConflict, "change the jobs first, or repeat the command with --force",
			"the change to Traefik configuration %s would close these routes:\n  %s", c.id(),
			strings.Join(out.Closed, "\n  "))
	}
	done, err := c.commit(cmd)
	if err != nil {
		return nil, err
	}
	out.WriteResponse = *done
	return out, nil
}
