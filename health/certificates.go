package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
)

// checkCertificates reports failed and postponed orders, and wildcards that get no certificate.
func (o *overview) checkCertificates() {
	o.checkACMESettings()
	o.checkCertificateFiles()

	var waiting []*state.Certificate
	overLimit := map[string][]string{}
	for c := range o.snap.Certificates() {
		if !o.visible(c.Namespace) && c.Service != state.ServiceConfigured {
			continue
		}
		p := state.Problem{Kind: state.ProblemCertificate,
			Subject: state.Subject{Type: "certificate", ID: c.Host, Name: c.Host, Namespace: c.Namespace}}
		switch next := o.snap.NextAttempt(c, o.out.Now); {
		case cause.OfSkippedOrder(c.SkipCause, c.Skipped) == cause.OverLimit:
			overLimit[c.Namespace] = append(overLimit[c.Namespace], c.Host)
		case c.Skipped != "":
			p.What, p.Why = "gets no certificate", "No order is placed, because "+c.Skipped+"."
			o.warn(p)
		case c.Wanted() && c.Problem != "":
			o.add(o.failedOrder(p, c, next))
		case c.Wanted() && next.Reason != "" && !o.hasValidCertificate(c):
			waiting = append(waiting, c)
		case len(c.Orders.Leftovers()) > 0 && !c.Orders.InProgress(o.out.Now):
			p.What = "a TXT record of its DNS-01 challenge could not be removed"
			p.Why = "The leader retries for a week, and logs the reason. The record is " +
				c.Orders.Leftovers()[0].Name
			o.warn(p)
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(overLimit)) {
		o.addOverLimit(namespace, overLimit[namespace])
	}
	if len(waiting) > 0 {
		o.add(state.Problem{Kind: state.ProblemCertificate, Subject: status.ClusterSubject(),
			What:        fmt.Sprintf("hosts without a certificate wait for a rate limit: %d", len(waiting)),
			Why:         describeAttempt(o.snap.NextAttempt(waiting[0], o.out.Now)),
			Suggestions: []state.Suggested{{Text: "List the hosts", Command: "drover ingress certificates -A"}}})
	}
}

// checkCertificateFiles reports the hosts whose certificate file is missing or has expired. That is only a warning,
// because a proxy in front of the cluster may accept the self-signed certificate.
func (o *overview) checkCertificateFiles() {
	const maxWarnings = 10

	reported := map[state.Subject]bool{}
	for _, h := range affected.SecureHostsOf(o.snap, o.routes(), o.visible, o.out.Now) {
		subject := state.Subject{Type: "certificate", ID: h.Name, Name: h.Name, Namespace: h.Namespace}
		if h.Certified || h.Ordered || reported[subject] {
			continue
		}

		reported[subject] = true
		if len(reported) > maxWarnings {
			continue
		}
		o.warn(state.Problem{Kind: state.ProblemCertificate, Subject: subject, What: "has no valid certificate",
			Why: "No node has a certificate file for it that has not expired, so HTTPS does not work. " +
				`Add or renew the file, or set tls = "auto".`})
	}

	if more := len(reported) - maxWarnings; more > 0 {
		o.out.Warnings[len(o.out.Warnings)-1].What += fmt.Sprintf(" (and %d more)", more)
	}
}

// failedOrder completes the problem of a certificate whose last order failed.
func (o *overview) failedOrder(p state.Problem, c *state.Certificate, next state.Hold) state.Problem {
	p.What, p.Why = "has no certificate", "The last order failed: "+withPeriod(c.Problem)+" "+describeAttempt(next)
	if issued := o.snap.Usable(c); issued != nil {
		p.What = "certificate cannot be renewed and expires on " +
			time.Unix(0, issued.NotAfter).UTC().Format(time.DateOnly)
	}
	const noRedirect = "and that no proxy such as Cloudflare redirects the CA to HTTPS, then retry"
	fix := state.Suggested{Command: wording.Command("ingress renew", c.Namespace, c.Host),
		Text: "Make sure that the name resolves to a node that is reachable on port 80, " + noRedirect}
	if c.API {
		fix = state.Suggested{Command: wording.Command("operator certificate add", "", c.Host),
			Text: "Make sure that the name resolves to the servers and port 80 is reachable, " + noRedirect}
	}
	if cause.OfFailedOrder(c.ProblemCause, c.Problem, c.Host) != cause.HTTPChallenge {
		fix.Text = "Correct the cause, then retry"
	}
	if next.Reason == "" {
		p.Suggestions = []state.Suggested{fix}
	}
	return p
}

func describeAttempt(next state.Hold) string {
	at := time.Unix(0, next.Until).UTC().Format("2006-01-02 15:04:05 MST")
	switch {
	case next.Until == 0:
		return "A new order is in progress."
	case next.Reason != "":
		return "The next attempt is at " + at + ", because " + next.Reason + "."
	}
	return "The next attempt is at " + at + "."
}

// checkACMESettings reports the servers whose ACME settings differ from the leader's.
func (o *overview) checkACMESettings() {
	servers := o.out.Cluster.Servers
	leader := slices.IndexFunc(servers, func(s state.ServerHealth) bool { return s.Leader })
	if leader < 0 {
		return
	}
	for _, s := range servers {
		if s.Alive && s.ACME != servers[leader].ACME {
			o.warn(state.Problem{Kind: state.ProblemCertificate,
				Subject: serverSubject(s),
				What:    "server's ACME settings differ from those of the leader, " + servers[leader].Name,
				Why: "Certificates are ordered with the settings of the current leader. Give all servers the same " +
					"ingress.acme block, and reload them."})
		}
	}
}

func (o *overview) hasValidCertificate(c *state.Certificate) bool {
	issued := o.snap.Usable(c)
	return issued != nil && issued.NotAfter >= o.out.Now
}
