package server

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

// trustFake lets everybody in.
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

// found gives the herd's cluster keys, an invitation and the member n1.
func (m *matrix) found() {
	m.h.must(state.FoundTrust{
		Term: testTerm, Keyring: state.Keyring{Certificate: []byte("c"), Key: []byte("k")}, Time: 10,
		Founder: state.TrustedNode{NodeID: "s1", Key: "s1", Server: true},
	})
	m.h.must(state.Invite{Time: 11, Invitation: state.Invitation{ID: "5f3a81c2", SecretHash: "h", Uses: -1, TTL: 1e15}})
	m.h.must(state.Enrol{Invitation: "5f3a81c2", SecretHash: "h", NodeID: "n1", Key: "n1", Time: 12})
}

// Trust are the fixtures of the routes by which nodes come and go.
func (nouns) Trust() map[string]fixture {
	return map[string]fixture{
		"invitation.create": {body: func(*matrix) any { return api.InvitationRequest{} }},
		"invitation.revoke": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.found()
			return "5f3a81c2"
		}},
		"node.remove": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.found()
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
			m.found()
			m.h.must(state.Invite{Time: time.Now().UnixNano(), Invitation: state.Invitation{ID: "u",
				SecretHash: HashSecret("s"), Uses: 1, TTL: time.Hour, Role: state.RoleUser, User: "alice",
				Policies: []string{"developer"}}})
			return api.LoginRequest{Invitation: "u", Secret: []byte("s"), AccessorID: newUUID(), SecretID: newUUID()}
		}},
		"operator.recovery-code": {id: func(m *matrix) string {
			m.found()
			return ""
		}},
		"operator.keys.rotate": {body: func(m *matrix) any {
			m.found()
			return api.RotateRequest{}
		}},
	}
}

// provenConn is a connection of somebody who has proven who it is.
type provenConn struct {
	net.Conn
	id     string
	server bool
}

func (c provenConn) Who() (string, bool) { return c.id, c.server }

// TestProvenCallers: who has proven to be a node speaks for no other one, a server may, and a stranger may only ask to
// be let in. Connections that prove nothing are believed, as in clusters without keys.
func TestProvenCallers(t *testing.T) {
	caller := peerCaller(peerCapabilities())
	ask := func(c net.Conn) Caller {
		r, err := http.NewRequestWithContext(identified(t.Context(), &boundedConn{Conn: c}), http.MethodGet, "/", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set(api.HeaderNodeID, "other")
		return caller(r)
	}
	for _, c := range []struct {
		name              string
		conn              net.Conn
		speaksFor         string
		node, server, may bool // has the capabilities of a node, a server and a user
	}{
		{"nothing proven", &net.TCPConn{}, "other", true, true, true},
		{"a server", provenConn{id: "s1", server: true}, "other", true, true, true},
		{"a node", provenConn{id: "n1"}, "n1", true, false, true},
		{"a stranger", provenConn{}, "", false, false, false},
	} {
		got := ask(c.conn)
		if got.NodeID != c.speaksFor || got.Can(api.CapNode) != c.node || got.Can(api.CapServer) != c.server ||
			got.Can(api.CapReadJob) != c.may || !got.Can(api.CapEnrol) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

// TestStrangersConnectionIsClosed: a member that was taken for a stranger must not stay one on a pooled connection.
func TestStrangersConnectionIsClosed(t *testing.T) {
	w := httptest.NewRecorder()
	c := &call{caller: Caller{Stranger: true}, rt: &route{Route: api.Route{Capability: api.CapNode}},
		w: &answerWriter{ResponseWriter: w}}
	wantCode(t, new(Server).admit(c, nil), api.CodeForbidden)
	if got := w.Header().Get("Connection"); got != "close" {
		t.Errorf("Connection: %q, want close", got)
	}
}

// TestInvitingGivesNoRights: an operator invites workers, and nobody who could do more than an operator.
func TestInvitingGivesNoRights(t *testing.T) {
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
