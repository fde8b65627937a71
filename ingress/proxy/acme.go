package proxy

import (
	"crypto/tls"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/state/rule"
)

// Ordered holds the cluster's ACME certificates and the data for pending challenges, both by host.
type Ordered struct {
	Pairs       map[string]Pair
	Thumbprints map[string]string // of the ACME account that places the order
}

// acmeCerts parses each certificate when a client first requests it, because there may be thousands.
type acmeCerts struct {
	*Ordered
	certs map[string]func() (tls.Certificate, error)
}

// SetOrdered replaces the proxy's ACME certificates. The caller must not modify o afterwards.
func (p *Proxy) SetOrdered(o *Ordered) {
	if current := p.acme.Load(); o == nil || current != nil && current.Ordered == o {
		return
	}
	next := &acmeCerts{Ordered: o, certs: map[string]func() (tls.Certificate, error){}}
	for host, pair := range o.Pairs {
		next.certs[host] = sync.OnceValues(pair.Parse)
	}
	p.acme.Store(next)
}

// find returns the certificate for a server name, or nil. A certificate that has not expired comes first, then one that
// is still being renewed, then the name's own before a wildcard's.
func (a *acmeCerts) find(name string, now time.Time) (best *tls.Certificate) {
	_, parent, _ := strings.Cut(name, ".")
	bestRank := -1
	for _, host := range [...]string{name, "*." + parent, "*." + name} { // a wildcard's may include its domain
		parse := a.certs[host]
		if parse == nil {
			continue
		}
		c, err := parse()
		if err != nil || host != name && c.Leaf.VerifyHostname(name) != nil {
			continue
		}
		rank := 0
		if now.Before(c.Leaf.NotAfter) {
			rank += 2
		}
		if a.Thumbprints[host] != "" {
			rank++
		}
		if rank > bestRank {
			best, bestRank = &c, rank
		}
	}
	return best
}

// challengeToken restricts tokens, so that clients cannot make the proxy echo arbitrary text.
var challengeToken = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9_-]{22,256}$`)
})

// AnswerChallenge responds to an HTTP-01 challenge for one of the hosts, and reports whether the request was one. The
// proxy calls it before any route can redirect the request or require a password.
func (o *Ordered) AnswerChallenge(w http.ResponseWriter, req *http.Request) bool {
	token, isChallenge := strings.CutPrefix(req.URL.Path, "/.well-known/acme-challenge/")
	if !isChallenge || !challengeToken().MatchString(token) {
		return false
	}
	host, err := rule.ParseHost(req.Host)
	if err != nil || o.Thumbprints[host] == "" {
		return false // a service may run its own ACME client
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = io.WriteString(w, token+"."+o.Thumbprints[host]) // fails only if the client is gone
	return true
}
