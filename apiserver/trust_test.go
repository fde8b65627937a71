package apiserver

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// trustFake accepts every node.
type trustFake struct{}

func (trustFake) Invite(context.Context, *api.InvitationRequest) (id, token string, err error) {
	return "5f3a81c2", "dj1-x", nil
}

func (trustFake) Enrol(_ context.Context, req *api.EnrolRequest) (*api.MemberKeys, error) {
	return &api.MemberKeys{Server: req.Role == state.RoleServer}, nil
}

func (trustFake) MemberKeys(_ context.Context, req *api.KeysRequest) (*api.MemberKeys, error) {
	return &api.MemberKeys{Server: req.Server}, nil
}

func (trustFake) Keys() *api.KeysView { return &api.KeysView{} }

func (trustFake) NewKeys() (*state.Keyring, error) {
	return &state.Keyring{Certificate: []byte("c"), Key: []byte("k")}, nil
}

func (trustFake) NextKeys(bool) (*state.KeyTurn, error) {
	return &state.KeyTurn{GossipKey: []byte("g")}, nil
}

// secure gives the cluster keys, an invitation and the member n1.
func (m *matrix) secure() {
	m.h.must(state.FoundTrust{
		Term: testTerm, Keyring: state.Keyring{Certificate: []byte("c"), Key: []byte("k")}, Time: 10,
		Founder: state.TrustedNode{NodeID: "s1", Key: "s1", Server: true},
	})
	m.h.must(state.Invite{Time: 11, Invitation: state.Invitation{ID: "5f3a81c2", SecretHash: "h", Uses: -1, TTL: 1e15}})
	m.h.must(state.Enrol{Invitation: "5f3a81c2", SecretHash: "h", NodeID: "n1", Key: "n1", Time: 12})
}

// Trust returns the fixtures of the routes for joining and removing nodes.
func (fixtureSets) Trust() map[string]fixture {
	return map[string]fixture{
		"invitation.create": {body: func(*matrix) any { return api.InvitationRequest{} }},
		"invitation.revoke": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.secure()
			return "5f3a81c2"
		}},
		"node.remove": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.secure()
			return nodeID(m)
		}},
		"node.removal": {unknown: api.CodeNotFound, id: nodeID},
		"node-protocol.removed": {body: func(*matrix) any {
			return api.RemovedRequest{NodeIDs: []string{"n9"}}
		}},
		"operator.raft.wanted-servers": {body: func(*matrix) any { return api.WantedServersRequest{WantedServers: 5} }},
		"node-protocol.enrol":          {body: func(*matrix) any { return api.EnrolRequest{NodeID: "n9"} }},
		"node-protocol.keys":           {as: "n9", body: func(*matrix) any { return api.KeysRequest{NodeID: "n9"} }},
		"node-protocol.belongs":        {body: func(*matrix) any { return api.BelongsRequest{NodeID: "n9"} }},
		"login": {body: func(m *matrix) any {
			m.secure()
			m.h.must(state.Invite{Time: time.Now().UnixNano(), Invitation: state.Invitation{ID: "u",
				SecretHash: HashSecret("s"), Uses: 1, TTL: time.Hour, Role: state.RoleUser, User: "alice",
				Policies: []string{"developer"}}})
			return api.LoginRequest{Invitation: "u", Secret: []byte("s"), AccessorID: newUUID(), SecretID: newUUID()}
		}},
		"operator.recovery-code": {id: func(m *matrix) string {
			m.secure()
			return ""
		}},
		"operator.keys.rotate": {body: func(m *matrix) any {
			m.secure()
			return api.RotateRequest{}
		}},
	}
}

// authenticatedConn is a connection with an authenticated peer.
type authenticatedConn struct {
	net.Conn
	id     string
	server bool
}

func (c authenticatedConn) Who() (string, bool) { return c.id, c.server }

// TestAuthenticatedCallers checks that a worker can act only for itself, that a server can act for other nodes, and
// that a non-member can only enroll. Unauthenticated connections are trusted, as in an open cluster.
func TestAuthenticatedCallers(t *testing.T) {
	caller := peerCaller(peerCapabilities())
	send := func(c net.Conn) Caller {
		r, err := http.NewRequestWithContext(withPeerIdentity(t.Context(), &boundedConn{Conn: c}), http.MethodGet, "/",
			nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set(api.HeaderNodeID, "other")
		return caller(r)
	}
	for _, c := range []struct {
		name                  string
		conn                  net.Conn
		actsAs                string
		node, server, allowed bool // whether the caller has the capabilities of a node, a server and a user
	}{
		{"unauthenticated", &net.TCPConn{}, "other", true, true, true},
		{"a server", authenticatedConn{id: "s1", server: true}, "other", true, true, true},
		{"a node", authenticatedConn{id: "n1"}, "n1", true, false, true},
		{"a non-member", authenticatedConn{}, "", false, false, false},
	} {
		got := send(c.conn)
		if got.NodeID != c.actsAs || got.Can(api.CapNode) != c.node || got.Can(api.CapServer) != c.server ||
			got.Can(api.CapReadJob) != c.allowed || !got.Can(api.CapEnrol) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

// TestNonMemberConnectionIsClosed checks that a member that was mistaken for a non-member does not stay one on a pooled
// connection.
func TestNonMemberConnectionIsClosed(t *testing.T) {
	w := httptest.NewRecorder()
	c := &call{caller: Caller{Stranger: true}, rt: &route{Route: api.Route{Capability: api.CapNode}},
		w: &responseWriter{ResponseWriter: w}, r: httptest.NewRequest("GET", "/", nil)}
	wantCode(t, new(Server).admit(c), api.CodeForbidden)
	if got := w.Header().Get("Connection"); got != "close" {
		t.Errorf("Connection: %q, want close", got)
	}
}

// TestInvitationsDoNotEscalate checks that an operator can invite workers, but no one with more permissions than an
// operator.
func TestInvitationsDoNotEscalate(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.token("operator")
		c := h.as("s1", "operator")
		for _, req := range []api.InvitationRequest{
			{}, {Role: state.RoleServer}, {Role: state.RoleUser, User: "me", Policies: []string{"management"}},
		} {
			_, err := c.Invite(t.Context(), &req)
			wantCode(t, err, api.CodeForbidden)
		}
		for _, req := range []api.InvitationRequest{{Role: state.RoleWorker}, {Pool: "gpu"}, {Pool: "all"}} {
			if _, err := c.Invite(t.Context(), &req); err != nil {
				t.Errorf("%+v: %v", req, err)
			}
		}
		log, err := h.asRoot("s1").Audit(t.Context(), api.AuditRequest{})
		if err != nil || len(log.Lines) != 6 || log.Lines[5].Object != "invitation 5f3a81c2 for worker" {
			t.Errorf("%+v, %v", log, err)
		}
		_, err = c.RestoreSnapshotWith(t.Context(), strings.NewReader("x"), 1, "dr1-x")
		wantCode(t, err, api.CodeForbidden)
	})
}
