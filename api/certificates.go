package api

import (
	"context"
	"reflect"
)

// Certificate is a host name for which the cluster orders certificates. Its times are nanoseconds since the Unix epoch.
type Certificate struct {
	Host      string
	Namespace string
	Service   string // that wants it; "" for none any more, and for the API
	Status    string // a Certificate constant
	Issuer    string
	Serial    string
	NotAfter  int64  // 0 while there is none
	NextOrder int64  // 0 for now, or never
	Problem   string // why the last order failed
}

// Values of Certificate.Status.
const (
	CertificateOrdering = "ordering"
	CertificateValid    = "valid"
	CertificateFailed   = "failed" // the last order; an earlier certificate may still count
	CertificateUnused   = "unused"
)

// CertificatesRequest asks for what a node answers requests from outside with.
type CertificatesRequest struct {
	Index uint64            // Raft index that the server must have reached
	Has   map[string]string // serial numbers of the certificates that the node has, by host
}

// NodeCertificates are all hosts for which the cluster orders certificates.
type NodeCertificates struct {
	Thumbprint string // of the cluster's account
	Hosts      map[string]NodeCertificate
}

// NodeCertificate is that of a host. Chain and Key, both in PEM, are left out where the node has them.
type NodeCertificate struct {
	Wanted     bool   // authorities may ask for this host
	Serial     string `json:",omitempty"` // "" for none yet
	Chain, Key []byte `json:",omitempty"`
}

func certificateRoutes() []Route {
	return []Route{
		{
			Name: "certificate.list", Method: get, Path: "/v1/ingress/certificates",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]Certificate](), Doc: "list the certificates that the cluster orders by ACME",
		},
		{
			Name: "certificate.renew", Method: put, Path: "/v1/ingress/certificate/{id}/renew",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "have another certificate ordered for a host now",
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
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete such a certificate and release its host name",
		},
		{
			Name: "node-protocol.certificates", Method: put, Path: "/v1/node-protocol/certificates", Peer: PeerMember,
			Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 1024, MaxBody: 4 << 20,
			Request: reflect.TypeFor[CertificatesRequest](), Response: reflect.TypeFor[NodeCertificates](),
			Doc: "answer the ordered certificates that a node does not have, with their keys",
		},
	}
}

// Certificates lists the certificates that the cluster orders, one page.
func (c *Client) Certificates(ctx context.Context, q QueryOptions) ([]Certificate, QueryMeta, error) {
	return readInto[[]Certificate](ctx, c, "certificate.list", "", q, nil)
}

// RenewCertificate has another certificate ordered for a host. It returns before that has ended.
func (c *Client) RenewCertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "certificate.renew", host, w, nil, nil)
}

// APICertificates lists the ACME certificates of the API and the web UI, one page.
func (c *Client) APICertificates(ctx context.Context, q QueryOptions) ([]Certificate, QueryMeta, error) {
	return readInto[[]Certificate](ctx, c, "operator.certificate.list", "", q, nil)
}

// AddAPICertificate reserves a host name for the API and has a certificate ordered for it, also if it has one. It
// returns before the order has finished.
func (c *Client) AddAPICertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.certificate.add", host, w, nil, nil)
}

// RemoveAPICertificate deletes a certificate of the API and releases its host name.
func (c *Client) RemoveAPICertificate(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.certificate.remove", host, w, nil, nil)
}

// NodeCertificates gets what this node answers requests from outside with.
func (c *Client) NodeCertificates(ctx context.Context, req *CertificatesRequest) (*NodeCertificates, error) {
	return callInto[NodeCertificates](ctx, c, exchange{route: "node-protocol.certificates", body: req})
}
