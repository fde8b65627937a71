package apiserver

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/state"
)

func uiHandlers() handlers {
	return handlers{
		"ui.config": respond(readUIConfig),
	}
}

func readUIConfig(c *call) (api.UIConfig, error) {
	out := api.UIConfig{Name: c.s.self().Region, HTTPS: c.s.b.Secure(), Address: c.s.externalAddr()}
	if c.s.b.UILabel != nil {
		out.Label, out.Color = c.s.b.UILabel()
	}
	return out, nil
}

// withUI routes the UI's paths to the UI, if the agent has one. The Nomad-compatible listener does not use it, because
// the UI only works with the native API.
func (s *Server) withUI(next http.Handler) http.Handler {
	if s.b.UI == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" && r.URL.Path != "/ui" && !strings.HasPrefix(r.URL.Path, "/ui/") {
			next.ServeHTTP(w, r)
			return
		}
		deadline := time.Now().Add(s.b.Limits.WriteTimeout)
		err := http.NewResponseController(w).SetWriteDeadline(deadline)
		if err == nil || errors.Is(err, http.ErrNotSupported) {
			s.b.UI.ServeHTTP(w, r)
		}
	})
}

// variableInfo tells a client what it may offer for a variable, and what a change would affect.
func variableInfo(c *call, snap *state.Snapshot) (*api.VariableInfo, error) {
	if err := state.CheckVariablePath(c.id()); err != nil {
		return nil, err
	}
	if c.opts.namespace == api.AllNamespaces {
		return nil, api.NewError(api.CodeInvalid, "name one namespace", "a variable belongs to a single namespace")
	}
	out := &api.VariableInfo{Capabilities: []string{}, JobsHidden: !c.grant.Allows(api.CapReadJob, c.opts.namespace)}
	for _, action := range []string{state.VariableList, state.VariableRead, state.VariableWrite,
		state.VariableDestroy} {
		if c.grant.Variable(c.opts.namespace, c.id(), action) {
			out.Capabilities = append(out.Capabilities, action)
		}
	}
	if !out.JobsHidden {
		out.Jobs = apply.VariableUsers(snap, c.opts.namespace, c.id())
	}
	return out, nil
}
