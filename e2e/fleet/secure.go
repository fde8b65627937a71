package fleet

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// authorize creates a management token and a join token for workers through a server's local socket, and switches the
// servers' clients to HTTPS.
func (all Servers) authorize(ctx context.Context, founding trust.Founding) error {
	root, err := api.New(api.Config{Addr: "unix://" + filepath.Join(all[0].Dir, "data", "api.sock")})
	if err != nil {
		return err
	}
	defer root.Close()
	var token *api.NewACLToken
	if _, err := waitfor.Poll(ctx, electionTimeout, 50*time.Millisecond, func(ctx context.Context) (err error) {
		token, err = root.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "admin", Type: state.TokenManagement})
		return err
	}); err != nil {
		return fmt.Errorf("create a management token: %w", err)
	}
	ca, caErr := founding.Authority()
	invitation, err := founding.Invitation(state.RoleWorker)
	if err := errors.Join(caErr, err); err != nil {
		return err
	}
	for _, s := range all {
		s.API.Close()
		s.joinToken = invitation.Token()
		s.Client = api.Config{Addr: "https://" + s.hostPort, Token: token.SecretID,
			Authority: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Certificate}))}
		if s.API, err = api.New(s.Client); err != nil {
			return err
		}
	}
	return nil
}

// peerDialer connects a simulated node to the servers, over mutual TLS once the node has joined a secure cluster.
type peerDialer struct {
	net.Dialer
	member *trust.Member // set before the first call to dial; nil in an open cluster
}

// newPeerDialer gives the i-th node a loopback address that no other has, because servers limit the connections of each
// address.
func newPeerDialer(i int) peerDialer {
	ip := net.IPv4(127, byte(1+i>>16), byte(i>>8), byte(i))
	return peerDialer{Dialer: net.Dialer{LocalAddr: &net.TCPAddr{IP: ip}}}
}

func (d *peerDialer) dial(ctx context.Context, addr string) (net.Conn, error) {
	return d.dialCounting(ctx, addr, func(c net.Conn) net.Conn { return c })
}

// dialCounting is like dial, but passes the TCP connection through wrap.
func (d *peerDialer) dialCounting(ctx context.Context, addr string, wrap func(net.Conn) net.Conn) (net.Conn, error) {
	raw, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if d.member == nil {
		return wrap(raw), nil
	}
	c, err := d.member.Connect(ctx, wrap(raw))
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return c, nil
}

// join obtains a certificate for a node. It retries until the server accepts or rejects the token.
func (d *peerDialer) join(ctx context.Context, server, token string, node *state.Node) error {
	invitation, tokenErr := trust.ParseToken(token)
	m, err := trust.Newcomer(node.ID)
	if err := errors.Join(tokenErr, err); err != nil {
		return err
	}
	public, err := m.PublicKey()
	if err != nil {
		return err
	}
	c, err := api.New(api.Config{Addr: "http://" + server, NodeID: node.ID,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			raw, err := d.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			c, err := invitation.Connect(ctx, raw)
			if err != nil {
				return nil, errors.Join(err, raw.Close())
			}
			return c, nil
		}})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		keys, err := c.Enrol(ctx, &api.EnrolRequest{Invitation: invitation.ID, Secret: invitation.Secret,
			NodeID: node.ID, Name: node.Name, PublicKey: public, Role: state.RoleWorker})
		if err == nil {
			m.Certificate, m.Authorities = keys.Certificate, keys.Authorities
			d.member = m
			return nil
		}
		if errors.Is(err, api.ErrForbidden) || errors.Is(err, api.ErrInvalid) || pause.For(ctx, time.Second) != nil {
			return fmt.Errorf("join %s to the cluster: %w", node.Name, err)
		}
	}
}
