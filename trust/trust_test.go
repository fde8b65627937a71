package trust

import (
	"context"
	"net"
	"strings"
	"testing"
)

// member is one that joined the founder's cluster.
func member(t *testing.T, founder *Member, id string, server bool) *Member {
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

func founder(t *testing.T, id string) *Member {
	t.Helper()
	m, err := Founder(id)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// shake connects two ends. It returns whom each found at the other.
func shake(t *testing.T, server *Member, connect func(context.Context, net.Conn) (*Conn, error)) (client, at Identity,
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
		_, _ = c.Read(make([]byte, 1)) // until the other end is done
		accepted <- c.Peer
	}()
	c, err := connect(t.Context(), b)
	if err == nil {
		at = c.Peer
	}
	_ = b.Close()
	return <-accepted, at, err
}

func TestConnections(t *testing.T) {
	a := founder(t, "a")
	b, other := member(t, a, "b", false), founder(t, "a")
	public, err := PublicKeyOf(a.Authority.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	invitation, err := NewInvitation(public)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name          string
		at            *Member
		connect       func(context.Context, net.Conn) (*Conn, error)
		came, answers string // node IDs found
		err           string
	}{
		{"a node at a server", a, b.Connect, "b", "a", ""},
		{"a server at a node", b, a.Connect, "a", "b", ""},
		{"somebody of another cluster", a, other.Connect, "", "", "another cluster"},
		{"with an invitation", a, invitation.Connect, "", "a", ""},
		{"with an invitation at a worker", b, invitation.Connect, "", "", "no server"},
		{"with an invitation to another cluster", other, invitation.Connect, "", "", "another cluster"},
	} {
		came, at, err := shake(t, c.at, c.connect)
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil && (came.NodeID != c.came || at.NodeID != c.answers) {
			t.Errorf("%s: %+v came, %+v answered", c.name, came, at)
		}
	}
}

// TestTokens: a token is read back, and one that was not copied well says so.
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
		"": "begins with dj1-", token[4:]: "begins with dj1-", token[:20]: "not complete", token + "A": "not complete",
		string(swapped): "typing error",
	} {
		if _, err := ParseToken(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestAuthoritiesFollow: who slept through changes of the authority recognizes the newest by the links that servers
// send, and not one in which none of those before trusted.
func TestAuthoritiesFollow(t *testing.T) {
	a := founder(t, "a")
	sleeper, server := member(t, a, "b", false), *a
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
	if came, at, err := shake(t, &server, sleeper.Connect); err != nil || came.NodeID != "b" || at.NodeID != "a" {
		t.Errorf("%+v, %+v, %v", came, at, err)
	}
	server.Links = server.Links[:2] // the first authority vouches for nobody any more
	if _, _, err := shake(t, &server, sleeper.Connect); err == nil {
		t.Error("a sleeper believes an authority in whom its own does not trust")
	}
}
