package api

import (
	"context"
	"reflect"
)

// Certificate is the ACME certificate status of a host name. Times are nanoseconds since the Unix epoch.
type Certificate struct {
	Host       string
	Namespace  string
	Service    string // the service that uses it; empty if unused or for the API
	Status     string // a Certificate constant
	Issuer     string
	Serial     string
	NotAfter   int64  // 0 until a certificate is issued
	NextOrder  int64  // 0 if an order is due now or none is planned
	Problem    string // why the last order failed, or why the certificate is skipped
	Waiting    string `json:",omitempty"` // the rate limit that postpones the next order until NextOrder
	AlsoCovers string `json:",omitempty"` // the domain of a wildcard, if the certificate is for that name too
}

// Values of Certificate.Status.
const (
	CertificateOrdering = "ordering"
	CertificateValid    = "valid"
	CertificateFailed   = "failed" // the last order failed; an earlier certificate may still be valid
	CertificateUnused   = "unused"
	CertificateWaiting  = "waiting" // an order is due, but a rate limit postpones it
	CertificateSkipped  = "skipped" // a wildcard that the cluster does not order
)

// CertificatesRequest requests the certificates that a node's ingress proxy serves.
type CertificatesRequest struct {
	Index uint64            // Raft index that the server must have reached
	Has   map[string]string // serial numbers of the certificates that the node has, by host
}

// NodeCertificates lists all hosts for which the cluster orders certificates.
type NodeCertificates struct {
	Thumbprint string // thumbprint of the cluster's ACME account key
	Hosts      map[string]NodeCertificate
}

// NodeCertificate is the certificate of one host. Chain and Key are PEM-encoded, and omitted if the node already has
// them.
type NodeCertificate struct {
	Wanted     bool   // the node should respond to ACME challenges for this host
	Serial     string `json:",omitempty"` // empty until a certificate is issued
	Chain, Key []byte `json:",omitempty"`
}

func certificateRoutes() []Route {
	return []Route{
		{
			Name: "certificate.list", Method: get, Path: "/v1/ingress/certificates",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]Certificate](), Doc: "list the ACME certificates of ingress routes",
		},
		{
			Name: "certificate.renew", Method: put, Path: "/v1/ingress/certificate/{id}/renew",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "order a new certificate for a host now",
		},
		{
			Name: "operator.certificate.list", Method: get, Path: "/v1/operator/certificates",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]Certificate](), Doc: "list the ACME certificates of the API and the web UI",
		},
		{
			Name: "operator.certificate.add", Method: put, Path: "/v1/operator/certificate/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "reserve a host name for the API and the web UI, and order a certificate for it",
		},
		{
			Name: "operator.certificate.remove", Method: del, Path: "/v1/operator/certificate/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "delete a certificate of the API and release its host name",
		},
		{
			Name: "node-protocol.certificates", Method: put, Path: "/v1/node-protocol/certificates", Peer: PeerMember,
			Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 1024, MaxBody: 4 << 20,
			Request: reflect.TypeFor[CertificatesRequest](), Response: reflect.TypeFor[NodeCertificates](),
			Doc: "get the ACME certificates and keys that a node is missing",
		},
	}
}

// Certificates returns one page of the cluster's ACME certificates.
func (c *Client) Certificates(ctx context.Context, q QueryOptions) ([]Certificate, QueryMeta, error) {
	return readInto[[]Certificate](ctx, c, "certificate.list", "", q, nil)
}

// RenewCertificate orders a new certificate for a host. It returns before the order has finished.
func (c *Client) RenewCertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "certificate.renew", host, w, nil, nil)
}

// APICertificates returns one page of the ACME certificates of the API and the web UI.
func (c *Client) APICertificates(ctx context.Context, q QueryOptions) ([]Certificate, QueryMeta, error) {
	return readInto[[]Certificate](ctx, c, "operator.certificate.list", "", q, nil)
}

// AddAPICertificate reserves a host name for the API and orders a certificate for it, even if one exists. It returns
// before the order has finished.
func (c *Client) AddAPICertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.certificate.add", host, w, nil, nil)
}

// RemoveAPICertificate deletes a certificate of the API and releases its host name.
func (c *Client) RemoveAPICertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.certificate.remove", host, w, nil, nil)
}

// NodeCertificates returns the certificates that this node's ingress proxy serves.
func (c *Client) NodeCertificates(ctx context.Context, req *CertificatesRequest) (*NodeCertificates, error) {
	return callInto[NodeCertificates](ctx, c, apiCall{route: "node-protocol.certificates", body: req})
}
