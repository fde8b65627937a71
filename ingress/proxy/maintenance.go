package proxy

import (
	"io"
	"net/http"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state/entrypoint"
)

// maintenancePage names neither the job nor the software, because any visitor sees it.
const maintenancePage = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Down for maintenance</title>
<h1>Down for maintenance</h1>
<p>This site is temporarily unavailable. Please try again later.</p>
</html>
`

// isStopped reports whether a request is for a stopped job. matched is its running route, or nil.
func (t *table) isStopped(at arrival, req *http.Request, matched *route) bool {
	if t.stopped == nil {
		return false
	}

	var buf [4]*entrypoint.Listener
	a := ingress.Arrival{Accepting: t.accepting(buf[:0], at), Protocol: schemeOf(at.secure),
		Owners: t.source.Owners}
	if matched != nil {
		a.Running = &matched.Route
	}
	return t.stopped.Find(req, a) != nil
}

func writeMaintenancePage(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Retry-After", "60")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, maintenancePage) // fails only if the client is gone
}
