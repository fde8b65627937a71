package trust

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/drover-io/drover/internal/multiplex"
)

// FirstByte is the first byte of every TLS connection.
const FirstByte = 0x16

// Conn is a TLS connection together with the peer's identity.
type Conn struct {
	*tls.Conn
	Peer Identity // zero for an unauthenticated peer of an accepted connection
}

// Accept performs the server side of the handshake. Peers without a valid certificate are accepted with an empty
// identity, because an invited node has no certificate yet.
func (m *Member) Accept(ctx context.Context, raw net.Conn) (*Conn, error) {
	own, err := m.certificate()
	if err != nil {
		return nil, err
	}
	out := &Conn{}
	out.Conn = tls.Server(raw, &tls.Config{
		Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13, ClientAuth: tls.RequestClientCert,
		NextProtos:             multiplex.Protocols(ctx),
		SessionTicketsDisabled: true, // a removed node must not be able to resume a session
		VerifyConnection: func(s tls.ConnectionState) error {
			if peer, err := identify(s.PeerCertificates, m.Authorities); err == nil {
				out.Peer = peer
			}
			return nil
		},
	})
	if err := out.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("accept an encrypted connection from %s: %w", raw.RemoteAddr(), err)
	}
	return out, nil
}

// Connect performs the client side of the handshake and verifies that the peer is a member of the cluster.
func (m *Member) Connect(ctx context.Context, raw net.Conn) (*Conn, error) {
	own, err := m.certificate()
	if err != nil {
		return nil, err
	}
	return connect(ctx, raw, []tls.Certificate{own}, func(chain []*x509.Certificate) (Identity, error) {
		return identify(chain, m.Authorities)
	})
}

// Connect performs the client side of the handshake and verifies that the peer is a server of the inviting cluster.
func (i Invitation) Connect(ctx context.Context, raw net.Conn) (*Conn, error) {
	return connect(ctx, raw, nil, func(chain []*x509.Certificate) (Identity, error) {
		for _, c := range chain {
			if sum := sha256.Sum256(c.RawSubjectPublicKeyInfo); c.IsCA && bytes.Equal(sum[:], i.Authority) {
				peer, err := identify(chain, [][]byte{c.Raw})
				if err == nil && !peer.Server {
					err = fmt.Errorf("node %s is not a server", peer.NodeID)
				}
				return peer, err
			}
		}
		return Identity{}, errors.New("the token is for another cluster")
	})
}

func connect(
	ctx context.Context, raw net.Conn, own []tls.Certificate, verify func([]*x509.Certificate) (Identity, error),
) (*Conn, error) {
	out := &Conn{}
	out.Conn = tls.Client(raw, &tls.Config{
		Certificates: own, MinVersion: tls.VersionTLS13, NextProtos: multiplex.Protocols(ctx),
		InsecureSkipVerify: true, // VerifyConnection checks membership, regardless of address and dates
		VerifyConnection: func(s tls.ConnectionState) (err error) {
			out.Peer, err = verify(s.PeerCertificates)
			return err
		},
	})
	if err := out.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("open an encrypted connection to %s: %w", raw.RemoteAddr(), err)
	}
	return out, nil
}

// certificate returns the node's certificate chain. It includes the CA certificates, which a joining node compares with
// its token.
func (m *Member) certificate() (tls.Certificate, error) {
	key, err := parseKey(m.Key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read the node's key: %w", err)
	}
	return tls.Certificate{Certificate: slices.Concat([][]byte{m.Certificate}, m.Authorities, m.Links),
		PrivateKey: key}, nil
}
