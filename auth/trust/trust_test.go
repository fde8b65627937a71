package trust

import (
	"context"
	"net"
	"strings"
	"testing"
)

// newMember returns a member of the founder's cluster.
func newMember(t *testing.T, founder *Member, id string, server bool) *Member {
	t.Helper()
	m, err := Newcomer(id)
	if err != nil {
		t.Fatal(err)
	}
	public, err := m.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	if m.Certificate, err = founder.Authority.Sign(public, id, server); err != nil {
		t.Fatal(err)
	}
	m.Server, m.Authorities = server, founder.Authorities
	return m
}

func newFounder(t *testing.T, id string) *Member {
	t.Helper()
	m, err := Founder(id)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// handshake connects a client to a server and returns the identity that each side saw for the other.
func handshake(t *testing.T, server *Member, connect func(context.Context,
	net.Conn) (*Conn, error)) (client, serverID Identity,
	err error) {
	t.Helper()
	a, b := net.Pipe()
	defer func() { _ = a.Close(); _ = b.Close() }()
	accepted := make(chan Identity, 1)
	go func() {
		c, err := server.Accept(t.Context(), a)
		if err != nil {
			_ = a.Close()
			accepted <- Identity{}
			return
		}
		_, _ = c.Read(make([]byte, 1)) // blocks until the client closes
		accepted <- c.Peer
	}()
	c, err := connect(t.Context(), b)
	if err == nil {
		serverID = c.Peer
	}
	_ = b.Close()
	return <-accepted, serverID, err
}

func TestConnections(t *testing.T) {
	a := newFounder(t, "a")
	b, other := newMember(t, a, "b", false), newFounder(t, "a")
	public, err := publicKeyOf(a.Authority.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	invitation, err := NewInvitation(public)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name           string
		serverID       *Member
		connect        func(context.Context, net.Conn) (*Conn, error)
		client, server string // node IDs seen by the server and by the client
		err            string
	}{
		{"worker to server", a, b.Connect, "b", "a", ""},
		{"server to worker", b, a.Connect, "a", "b", ""},
		{"member of another cluster", a, other.Connect, "", "", "another cluster"},
		{"with an invitation", a, invitation.Connect, "", "a", ""},
		{"with an invitation, to a worker", b, invitation.Connect, "", "", "not a server"},
		{"with an invitation to another cluster", other, invitation.Connect, "", "", "another cluster"},
	} {
		client, serverID, err := handshake(t, c.serverID, c.connect)
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil && (client.NodeID != c.client || serverID.NodeID != c.server) {
			t.Errorf("%s: the server saw %+v, the client saw %+v", c.name, client, serverID)
		}
	}
}

// TestTokens checks that a token round-trips and that a damaged one is rejected with a specific error.
func TestTokens(t *testing.T) {
	i, err := NewInvitation([]byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	token := i.Token()
	got, err := ParseToken(" " + token + "\n")
	if err != nil || got.ID != i.ID || SecretHash(got.Secret) != SecretHash(i.Secret) ||
		string(got.Authority) != string(i.Authority) {
		t.Errorf("%+v, %v; want %+v", got, err, i)
	}
	swapped := []byte(token)
	swapped[10], swapped[11] = 'A', 'B'
	for text, want := range map[string]string{
		"": "must start with dj1-", token[4:]: "must start with dj1-", token[:20]: "not complete",
		token + "A":     "not complete",
		string(swapped): "invalid checksum",
	} {
		if _, err := ParseToken(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestCARotation checks that a node that missed several CA rotations trusts the newest CA through the cross-signed
// certificates that servers send, and does not trust it if the chain is broken.
func TestCARotation(t *testing.T) {
	a := newFounder(t, "a")
	offline, server := newMember(t, a, "b", false), *a
	for range 3 {
		next, err := NewAuthority()
		if err != nil {
			t.Fatal(err)
		}
		link, err := server.Authority.Vouch(next.Certificate)
		if err != nil {
			t.Fatal(err)
		}
		server.Authority = next
		server.Links = append([][]byte{link}, server.Links...)
		server.Authorities = append([][]byte{next.Certificate}, server.Authorities...)
	}
	public, err := server.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	if server.Certificate, err = server.Authority.Sign(public, "a", true); err != nil {
		t.Fatal(err)
	}
	if client, serverID, err := handshake(t, &server, offline.Connect); err != nil || client.NodeID != "b" ||
		serverID.NodeID != "a" {
		t.Errorf("%+v, %+v, %v", client, serverID, err)
	}
	server.Links = server.Links[:2] // drop the certificate that the first CA cross-signed
	if _, _, err := handshake(t, &server, offline.Connect); err == nil {
		t.Error("the node trusts a CA that does not chain to its own")
	}
}
