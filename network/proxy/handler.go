package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/inbound"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// statusGone is noted for clients who went before there was an answer; nginx writes the same.
const statusGone = 499

// Proxy answers requests from outside.
type Proxy struct {
	table    atomic.Pointer[table]
	certs    atomic.Pointer[[]tls.Certificate]
	ordered  atomic.Pointer[ordered]
	trusted  atomic.Pointer[trusted]
	roads    *roads
	counting counting
	journal  *journal
	quiet    *log.Logger
	logins   *loginQueues
	panics   *panics.Recorder

	maxPerClient atomic.Int64  // connections at each entry point; 0 means no limit
	rejected     atomic.Uint64 // connections over that limit
}

// New makes a proxy that knows no route yet. It appends to an access log, if there is one.
func New(access *os.File) (*Proxy, error) {
	p := &Proxy{roads: newRoads(), journal: &journal{file: access}, quiet: log.New(io.Discard, "", 0),
		logins: newLoginQueues(), panics: panics.NewRecorder(slog.Error, "ingress")}
	p.table.Store(&table{})
	p.Trust(nil)
	p.SetOrdered(&Ordered{})
	return p, p.SetCerts(nil)
}

// visit is a request on its way. It is the writer of the answer, too, below those of middlewares.
type visit struct {
	http.ResponseWriter
	proxy   *Proxy
	table   *table // in which route was found
	entry   string
	route   *route
	paced   *pacedWriter
	target  *target             // whom it was given to last; nil before
	secure  bool                // the client speaks https
	behind  bool                // a load balancer, whose word counts
	headers []map[string]string // for the answer
	custom  []map[string]string // that middlewares have set on the request
	varies  bool                // the answer, by the site that asks
	err     error               // why there is no answer
	began   time.Time

	answered time.Duration // until the answer began
	status   int
	bytes    int64
}

// ServeHTTP answers one request.
func (l *listener) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	l.visits.Add(1)
	defer l.visits.Add(-1)
	paced := pace(w, q)
	defer paced.finish()
	w = paced
	if l.leaving.Load() {
		w.Header().Set("Connection", "close")
	}
	if q.Method == http.MethodConnect {
		explain(w, http.StatusMethodNotAllowed, "this is no proxy for clients")
		return
	}
	if err := inbound.NormalizeURL(q.URL); err != nil {
		explain(w, http.StatusBadRequest, err.Error())
		return
	}
	if l.proxy.ordered.Load().AnswerChallenge(w, q) {
		return
	}
	entry, behind := l.proxy.trusted.Load().believe(q, l.entry)
	inbound.CleanHeaders(q.Header, behind)
	table := l.proxy.table.Load()
	r, found := table.find(entry, q)
	if !found {
		explain(w, http.StatusNotFound, fmt.Sprintf("no route leads from %s://%s%s to a service", entry, q.Host,
			q.URL.EscapedPath()))
		return
	}
	v := &visit{ResponseWriter: w, proxy: l.proxy, route: r, secure: entry == state.EntryHTTPS, behind: behind,
		table: table, entry: entry, paced: paced, began: time.Now()}
	defer v.end(q) // also when the copying of an answer breaks off
	r.handler.ServeHTTP(v, q)
}

// routeOf returns the route that another request would take on the same entry point, or nil.
func (v *visit) routeOf(q *http.Request) *state.Route {
	if r, found := v.table.find(v.entry, q); found {
		return &r.Route
	}
	return nil
}

// end notes how it went.
func (v *visit) end(q *http.Request) {
	if v.answered == 0 {
		v.answered = time.Since(v.began)
	}
	v.route.counts.add(v.status, v.answered)
	v.proxy.journal.add(v, q)
}

// visitOf finds the visit below the writers of middlewares.
func visitOf(w http.ResponseWriter) *visit {
	for {
		if v, ok := w.(*visit); ok {
			return v
		}
		w = w.(interface{ Unwrap() http.ResponseWriter }).Unwrap()
	}
}

// Unwrap lets net/http find what else the writer can do.
func (v *visit) Unwrap() http.ResponseWriter { return v.ResponseWriter }

// WriteHeader begins the answer.
func (v *visit) WriteHeader(status int) {
	if status >= 200 || status == http.StatusSwitchingProtocols {
		v.status, v.answered = status, time.Since(v.began)
		for i := len(v.headers) - 1; i >= 0; i-- { // the first middleware has the last word
			setHeaders(v.Header(), v.headers[i])
		}
		if v.varies {
			v.Header().Add("Vary", "Origin")
		}
		if _, typed := v.Header()["Content-Type"]; !typed {
			v.Header()["Content-Type"] = nil // keeps net/http from guessing one
		}
	}
	v.ResponseWriter.WriteHeader(status)
}

// Write writes a part of the answer.
func (v *visit) Write(b []byte) (int, error) {
	if v.status == 0 {
		v.WriteHeader(http.StatusOK)
	}
	n, err := v.ResponseWriter.Write(b)
	v.bytes += int64(n)
	return n, err
}

// Flush sends what was written.
func (v *visit) Flush() { _ = http.NewResponseController(v.ResponseWriter).Flush() } // writing says what is wrong

// explain answers with one line for people.
func explain(w http.ResponseWriter, status int, why string) {
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "%d %s: %s\n", status, strings.ToLower(http.StatusText(status)), why) // the client has gone
}
