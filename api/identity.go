package api

import (
	"context"
	"reflect"
)

// JWKS is a JSON Web Key Set (RFC 7517): the public keys that verify workload identities.
type JWKS struct {
	Keys []JWK `json:"keys"`
}

// JWK is a public RSA key.
type JWK struct {
	Use       string `json:"use"`
	Type      string `json:"kty"`
	ID        string `json:"kid"`
	Algorithm string `json:"alg"`
	Modulus   string `json:"n"` // big-endian, in base64url
	Exponent  string `json:"e"`
}

// OIDCConfiguration is the OpenID Connect discovery document of the issuer of workload identities.
type OIDCConfiguration struct {
	Issuer        string   `json:"issuer"`
	JWKS          string   `json:"jwks_uri"`
	Algorithms    []string `json:"id_token_signing_alg_values_supported"`
	ResponseTypes []string `json:"response_types_supported"`
	SubjectTypes  []string `json:"subject_types_supported"`
}

// IdentityRequest requests the token of a workload identity on behalf of a task.
type IdentityRequest struct {
	NodeID  string
	AllocID string // an allocation on that node
	Task    string
	Name    string // an identity of that task
}

// IdentityResponse holds a signed token.
type IdentityResponse struct{ Token string }

// JWKSPath is the path of the JWKS, which requires no token.
const JWKSPath = "/.well-known/jwks.json"

func identityRoutes() []Route {
	return []Route{
		{
			Name: "identity.jwks", Method: get, Path: JWKSPath,
			Capability: CapStatus, Where: AnyServer, Response: reflect.TypeFor[JWKS](),
			Doc: "get the public keys that verify workload identities",
		},
		{
			Name: "identity.discovery", Method: get, Path: "/.well-known/openid-configuration",
			Capability: CapStatus, Where: AnyServer, Response: reflect.TypeFor[OIDCConfiguration](),
			Doc: "get the OpenID Connect discovery document; requires server.oidc_issuer",
		},
		{
			Name: "node-protocol.identity", Method: put, Path: "/v1/node-protocol/identity", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[IdentityRequest](), Response: reflect.TypeFor[IdentityResponse](),
			Doc: "sign a workload identity of a task on the node",
		},
	}
}

// JWKS returns the public keys that verify workload identities.
func (c *Client) JWKS(ctx context.Context) (*JWKS, error) {
	return callInto[JWKS](ctx, c, apiCall{route: "identity.jwks"})
}

// OIDCConfiguration returns the OpenID Connect discovery document.
func (c *Client) OIDCConfiguration(ctx context.Context) (*OIDCConfiguration, error) {
	return callInto[OIDCConfiguration](ctx, c, apiCall{route: "identity.discovery"})
}

// NodeIdentity requests a token for a task of this node.
func (c *Client) NodeIdentity(ctx context.Context, req *IdentityRequest) (*IdentityResponse, error) {
	return callInto[IdentityResponse](ctx, c, apiCall{route: "node-protocol.identity", body: req})
}
