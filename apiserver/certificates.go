package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

func certificateHandlers() handlers {
	return handlers{
		"certificate.list":            read(listCertificates, nil),
		"certificate.renew":           respond(renewCertificate),
		"operator.certificate.list":   read(listAPICertificates, nil),
		"operator.certificate.add":    respond(addAPICertificate),
		"operator.certificate.remove": respond(removeAPICertificate),
		"node-protocol.certificates":  withPeerBody(protoCertificates),
	}
}

func listCertificates(c *call, snap *state.Snapshot) ([]api.Certificate, error) {
	rows := filtered(snap.Certificates(), func(r *state.Certificate) bool {
		inNamespace := (c.opts.namespace == api.AllNamespaces || c.opts.namespace == r.Namespace) &&
			c.canSee(r.Namespace)
		// An unused row without a certificate only records failed orders.
		return (inNamespace || r.Service == state.ServiceConfigured) && !r.API && (r.Wanted() || r.Issued != nil) &&
			strings.HasPrefix(r.Host, c.opts.prefix)
	})
	return page(c, rows, func(r *state.Certificate) string { return r.Host },
		func(r *state.Certificate) api.Certificate { return c.certificateView(snap, r) })
}

func (c *call) certificateView(snap *state.Snapshot, r *state.Certificate) api.Certificate {
	now := c.s.date().UnixNano()
	next := c.nextAttempt(snap, r, now)
	v := api.Certificate{Host: r.Host, Namespace: r.Namespace, Service: r.Service, Status: api.CertificateValid,
		NextOrder: next.Until, Problem: r.Problem, Waiting: next.Reason}
	if r.Base {
		v.AlsoCovers = r.Names()[1]
	}
	if issued := snap.Usable(r); issued != nil {
		v.Issuer = issued.Issuer
		v.Serial = issued.Serial
		v.NotAfter = issued.NotAfter
	}
	switch {
	case !r.Wanted():
		v.Status, v.NextOrder, v.Waiting = api.CertificateUnused, 0, ""
	case r.Skipped != "":
		v.Status, v.Problem = api.CertificateSkipped, r.Skipped
		v.NextOrder, v.Waiting = 0, ""
	case v.NextOrder == 0:
		v.Status = api.CertificateOrdering
	case r.Failures > 0:
		v.Status = api.CertificateFailed
	case v.Waiting != "" && snap.NextOrder(r) <= now:
		v.Status = api.CertificateWaiting
	}
	return v
}

// nextAttempt is like Snapshot.NextAttempt, but follows the CA's renewal window.
func (c *call) nextAttempt(snap *state.Snapshot, r *state.Certificate, now int64) state.Hold {
	next := snap.NextAttempt(r, now)
	if c.s.b.SuggestedRenewal == nil || next.Until == 0 || next.Reason != "" {
		return next
	}
	return state.Hold{Until: cmp.Or(c.s.b.SuggestedRenewal(r), next.Until)}
}

func renewCertificate(c *call) (*api.WriteResponse, error) {
	r := c.s.b.State.Snapshot().Certificate(c.id())
	if r == nil || r.Namespace != c.opts.namespace || r.Service == "" {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover ingress certificates`",
			"no service in namespace %s requests a certificate for %s", c.opts.namespace, c.id())
	}
	if r.Skipped != "" {
		return nil, api.NewError(api.CodeConflict, "", "%s gets no certificate: %s", r.Host, r.Skipped)
	}
	return c.commit(state.RenewCertificate{RequestID: c.requestID, Host: r.Host, Time: c.s.b.Now()})
}

func listAPICertificates(c *call, snap *state.Snapshot) ([]api.Certificate, error) {
	rows := filtered(snap.Certificates(), func(r *state.Certificate) bool {
		return r.API && strings.HasPrefix(r.Host, c.opts.prefix)
	})
	return page(c, rows, func(r *state.Certificate) string { return r.Host },
		func(r *state.Certificate) api.Certificate { return c.certificateView(snap, r) })
}

// pathHost returns the host name in the path, in canonical form if it is valid.
func (c *call) pathHost() string {
	if host, err := rule.ParseHost(c.id()); err == nil {
		return host
	}
	return c.id()
}

func addAPICertificate(c *call) (*api.WriteResponse, error) {
	return c.commit(state.AddAPICertificate{RequestID: c.requestID, Host: c.pathHost(), Time: c.s.b.Now()})
}

func removeAPICertificate(c *call) (*api.WriteResponse, error) {
	res, err := c.commit(state.RemoveAPICertificate{RequestID: c.requestID, Host: c.pathHost(), Time: c.s.b.Now()})
	if errors.Is(err, state.ErrNotFound) {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover operator certificate list`",
			"the API has no certificate for %.253s", c.id())
	}
	return res, err
}

// protoCertificates returns the keys of all ingress certificates to a node, because every node serves every host. The
// keys of the API's certificates stay on the servers.
func protoCertificates(c *call, req *api.CertificatesRequest) (*api.NodeCertificates, error) {
	snap := c.s.b.State.Snapshot()
	if snap.Index() < req.Index {
		return nil, api.NewError(api.CodeBehind, "use another server",
			"this server is at index %d and has not reached index %d yet",
			snap.Index(), req.Index)
	}
	out := &api.NodeCertificates{Hosts: map[string]api.NodeCertificate{}}
	if a := snap.ACMEAccount(); a != nil {
		out.Thumbprint = a.Thumbprint
	}
	for r := range snap.Certificates() {
		cert := api.NodeCertificate{Wanted: r.Wanted()}
		if issued := snap.Usable(r); issued != nil && !r.API {
			cert.Serial = issued.Serial
			if req.Has[r.Host] != issued.Serial {
				key, err := c.s.b.Unseal(snap.DataKey(issued.Key.DataKey).Key, r.Host, issued.Key.Sealed)
				if err != nil {
					return nil, fmt.Errorf("read the key of certificate %s: %w", r.Host, err)
				}
				cert.Chain, cert.Key = issued.Chain, key
			}
		}
		out.Hosts[r.Host] = cert
	}
	return out, nil
}
