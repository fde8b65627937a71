package server

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
)

func uiHandlers() handlers {
	return handlers{
		"ui.config": respond(readUIConfig),
	}
}

func readUIConfig(c *call) (api.UIConfig, error) {
	out := api.UIConfig{Name: c.s.self().Region, HTTPS: c.s.b.Secure(), Address: c.s.self().HTTPAddr}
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
