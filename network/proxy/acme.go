package proxy

import (
	"crypto/tls"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/rule"
)

// Ordered is what a proxy knows of the certificates that its cluster orders by ACME, both by host.
type Ordered struct {
	Pairs       map[string]Pair
	Thumbprints map[string]string // of the account that orders
}

// ordered reads each of them when a client first asks for it: there may be thousands.
type ordered struct {
	*Ordered
	certs map[string]func() (tls.Certificate, error)
}

// SetOrdered has the proxy answer with other ordered certificates, which must not be changed afterwards.
func (p *Proxy) SetOrdered(o *Ordered) {
	if was := p.ordered.Load(); o == nil || was != nil && was.Ordered == o {
		return
	}
	next := &ordered{Ordered: o, certs: map[string]func() (tls.Certificate, error){}}
	for host, pair := range o.Pairs {
		next.certs[host] = sync.OnceValues(pair.Parse)
	}
	p.ordered.Store(next)
}

// challengeToken keeps strangers from having the proxy say what they like.
var challengeToken = regexp.MustCompile(`^[A-Za-z0-9_-]{22,256}$`)

// AnswerChallenge responds to an HTTP-01 challenge for one of the hosts, and reports whether the request was one. The
// proxy calls it before any route can redirect the request or ask for a password.
func (o *Ordered) AnswerChallenge(w http.ResponseWriter, q *http.Request) bool {
	token, asks := strings.CutPrefix(q.URL.Path, "/.well-known/acme-challenge/")
	if !asks || !challengeToken.MatchString(token) {
		return false
	}
	host, err := rule.Host(q.Host)
	if err != nil || o.Thumbprints[host] == "" {
		return false // a service may order for itself
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = io.WriteString(w, token+"."+o.Thumbprints[host]) // the client has gone
	return true
}
