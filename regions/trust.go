package regions

import (
	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// Limits of what a region stores about a peer.
const (
	MaxServers          = 16
	MaxGateways         = 8
	MaxCertificateBytes = 4 << 10
)

// Issuer returns the CA of a secure cluster.
func Issuer(snap *state.Snapshot) CertIssuer {
	ring := snap.Keyring()
	return CertIssuer{Certificate: ring.Certificate, Key: ring.Key, Links: ring.Links}
}

// CA returns the value of state.NetRegions.CA, or 0 in an open cluster.
func CA(snap *state.Snapshot) uint64 {
	if ring := snap.Keyring(); ring != nil {
		return xxhash.Sum64(ring.Certificate)
	}
	return 0
}
