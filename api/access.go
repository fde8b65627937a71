package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"
)

// AccessInfo holds what a remote client needs in addition to a token. Nothing in it is secret.
type AccessInfo struct {
	ClusterID string
	Addresses []string // URLs of the servers' APIs: the public addresses, and then those within their sites
	// CACert has the CA certificates to trust, as PEM: the current one and, during a rotation, the next or the previous
	// one. It is empty in an open cluster.
	CACert   string
	Rotating bool // the CA is being replaced
	// CustomCertificate reports that the responding server presents the certificate from its tls block instead of one
	// issued by CACert.
	CustomCertificate bool
	Level             int `json:",omitempty"` // the cluster's feature level
	PendingLevel      int `json:",omitempty"` // the level that the responding server supports, if it is higher
}

// DefaultTokenTTL is how long a login token is valid after the login and after each renewal, unless its invitation sets
// another lifetime.
const DefaultTokenTTL = 30 * 24 * time.Hour

// Response headers for a caller whose token needs attention.
const (
	HeaderTokenDue     = "X-Drover-Token-Due"     // TokenDueRenew or TokenDueReplace
	HeaderTokenExpires = "X-Drover-Token-Expires" // RFC 3339
)

// Values of HeaderTokenDue.
const (
	TokenDueRenew   = "renew"   // the token is renewable, and a tenth of its lifetime has passed
	TokenDueReplace = "replace" // the token has a fixed expiry, which is near
)

func accessRoutes() []Route {
	return []Route{
		{
			Name: "status.access", Method: get, Path: "/v1/status/access",
			Capability: CapStatus, Where: AnyServer, Response: reflect.TypeFor[AccessInfo](),
			Doc: "get the servers' API addresses and the CA certificate",
		},
		{
			Name: "acl.token.renew", Method: put, Path: "/v1/acl/token/self/renew",
			Capability: CapStatus, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[ACLTokenView](), Doc: "extend the caller's login token by its lifetime",
		},
	}
}

// AccessInfo returns the servers' addresses and the CA certificate.
func (c *Client) AccessInfo(ctx context.Context) (*AccessInfo, error) {
	v, _, err := readInto[*AccessInfo](ctx, c, "status.access", "", QueryOptions{}, nil)
	return v, err
}

// RenewACLToken extends the client's own token, which must be renewable. Its secret stays the same.
func (c *Client) RenewACLToken(ctx context.Context) (*ACLTokenView, error) {
	return writeInto[ACLTokenView](ctx, c, "acl.token.renew", "", WriteOptions{}, nil, nil)
}

// LogFrames is like Logs, but calls handle with frames whose offsets let a reader resume after a lost connection. The
// first frame is empty and signals that the stream is open.
func (c *Client) LogFrames(ctx context.Context, req LogsRequest, handle func(StreamFrame) error) error {
	query := req.query()
	query.Set("plain", "false")
	body, err := c.open(ctx, apiCall{route: "alloc.logs", id: req.AllocID, query: query})
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // nothing was written
	var frame StreamFrame
	for frames := json.NewDecoder(body); ; {
		if err := handle(frame); err != nil {
			return err
		}
		frame = StreamFrame{}
		if err := frames.Decode(&frame); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the logs: %w", err)
		}
	}
}
