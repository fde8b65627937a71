package regionleader

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const (
	// maxRevoked and maxLinks are at least what a cluster keeps.
	maxRevoked = 10_000
	maxLinks   = 20

	maxMessageBytes = 300
	maxDigestBytes  = 64
)

// normalize checks the limits of a response from a region, and sorts its lists.
func (e *exports) normalize(region string) error {
	if e.Region != region {
		return fmt.Errorf("it is from region %.64q", e.Region)
	}

	tooLarge := func(der []byte) bool { return len(der) > regions.MaxCertificateBytes }
	tooMany := len(e.Servers) > regions.MaxServers || len(e.Gateways) > regions.MaxGateways ||
		len(e.Revoked) > maxRevoked || len(e.Links) > maxLinks
	if tooMany || tooLarge(e.Authority) || slices.ContainsFunc(e.Links, tooLarge) {
		return errors.New("a list or a certificate exceeds its limit")
	}
	if ca, err := x509.ParseCertificate(e.Authority); err != nil || !ca.IsCA {
		return errors.New("it has no CA certificate")
	}

	for _, port := range e.Ready {
		if max(len(port.Backend.Blocks), len(port.Backend.Routes)) > maxDigestBytes {
			return errors.New("a digest exceeds its limit")
		}
	}

	slices.Sort(e.Revoked)
	slices.SortFunc(e.Ready, func(a, b state.ReadyPort) int { return a.Compare(b.ServicePort) })
	return nil
}

// nextContact returns what to store for a peer, given its latest exports, which may be nil, and the error with which
// requests keep failing.
func nextContact(p *state.Peer, e *exports, failure error, local *state.NetRegions) state.PeerContact {
	next := p.PeerContact
	if e != nil {
		next = contactFrom(p, e, local)
	}

	switch {
	case len(next.Authorities) == 0:
		next.Status, next.Message = state.PeerUntrusted, "it has distrusted the CA that was paired"
	case failure == nil:
		return next
	case p.Status == state.PeerUntrusted && statusOf(failure) == state.PeerUnreachable:
		return p.PeerContact // an outage must not make its previous CA valid again
	default:
		next.Status = statusOf(failure)
		next.Message = state.PlainText(strings.ReplaceAll(failure.Error(), "\n", " "), maxMessageBytes)
	}

	// The gateways of an unreachable peer may still work, for example while it has no quorum.
	if next.Status != state.PeerUnreachable {
		next.Gateways, next.Ready = nil, nil
	}
	return next
}

func statusOf(failure error) state.PeerStatus {
	switch {
	case errors.Is(failure, errRefused):
		return state.PeerRefused
	case errors.Is(failure, errUntrusted):
		return state.PeerUntrusted
	}
	return state.PeerUnreachable
}

func contactFrom(p *state.Peer, e *exports, local *state.NetRegions) state.PeerContact {
	next := state.PeerContact{Authorities: followCA(p, e), Revoked: e.Revoked, Status: state.PeerConnected}

	// A peer must not direct connections to this machine or its link, unless the operator paired it there.
	paired, _ := netip.ParseAddrPort(p.Servers[0]) // the zero address is not a loopback address
	usable := func(a netip.Addr) bool {
		return a.Zone() == "" && a.IsGlobalUnicast() || a.IsLoopback() && paired.Addr().IsLoopback()
	}

	for _, server := range e.Servers {
		if addr, err := netip.ParseAddrPort(server); err == nil && usable(addr.Addr()) {
			next.Servers = append(next.Servers, addr.String())
		}
	}
	if len(next.Servers) == 0 {
		next.Servers = p.Servers
	}

	for _, addr := range e.Gateways {
		if usable(addr) {
			next.Gateways = append(next.Gateways, addr)
		}
	}

	for _, f := range local.Failovers {
		if ready := regions.FindReady(e.Ready, f.ServicePort); ready != nil {
			next.Ready = append(next.Ready, *ready)
		}
	}
	next.Ready = slices.Compact(next.Ready)
	return next
}

// followCA returns the CAs to trust after a response. The previous CA stays, because nodes renew their certificates
// after the rotation. A CA that the previous one has not cross-signed means that the previous one is compromised.
func followCA(p *state.Peer, e *exports) [][]byte {
	if slices.ContainsFunc(p.Authorities, func(der []byte) bool { return bytes.Equal(der, e.Authority) }) {
		return p.Authorities
	}

	var links []*x509.Certificate
	for _, der := range e.Links {
		if link, err := x509.ParseCertificate(der); err == nil {
			links = append(links, link)
		}
	}

	if ca, err := x509.ParseCertificate(e.Authority); err != nil || !trustOf(p).Signed(ca, links) {
		return nil
	}
	return [][]byte{e.Authority, p.Authorities[0]}
}
