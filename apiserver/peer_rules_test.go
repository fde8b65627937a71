package apiserver

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOnlyServersSpeakForOthers(t *testing.T) {
	type result struct {
		nodeID, speaker           string
		allowed, asNode, asServer bool
	}
	for name, tt := range map[string]struct {
		peer         peerInfo
		via, speaker string
		want         result
	}{
		"a server forwards for root":   {peerInfo{"s2", true}, "s2", "c1", result{"n1", "c1", true, true, true}},
		"a server forwards for a user": {peerInfo{"s2", true}, "s2", "", result{"n1", "", true, true, true}},
		"a worker":                     {peerInfo{"c1", false}, "", "s1", result{"c1", "c1", false, true, false}},
		"a worker forwards for root":   {peerInfo{"c1", false}, "c1", "s1", result{nodeID: "c1", speaker: "c1"}},
		"a worker forwards for a user": {peerInfo{"c1", false}, "c1", "", result{nodeID: "c1"}},
		"not a member":                 {peerInfo{}, "", "s1", result{}},
	} {
		ctx := context.WithValue(t.Context(), identityKey{}, tt.peer)
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		r.Header.Set(api.HeaderNodeID, "n1")
		r.Header.Set(api.HeaderAllowed, "1")
		r.Header.Set(api.HeaderForwarded, tt.via)
		r.Header.Set(api.HeaderSpeaker, tt.speaker)

		c := peerCaller(peerCapabilities())(r)
		got := result{c.NodeID, c.Speaker, c.Allowed, c.Can(api.CapNode), c.Can(api.CapServer)}
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestPeerRuleMustMatchTheCapability(t *testing.T) {
	for name, tt := range map[string]struct {
		route api.Route
		want  bool
	}{
		"matching":            {api.Route{Capability: api.CapServer, Peer: api.PeerServer}, true},
		"weaker capability":   {api.Route{Capability: api.CapNode, Peer: api.PeerServer}, false},
		"a user's capability": {api.Route{Capability: api.CapStatus, Peer: api.PeerServer}, false},
		"no rule":             {api.Route{Capability: api.CapNode}, false},
		"no sender":           {api.Route{Capability: api.CapNode, Peer: api.PeerSelf}, false},
	} {
		if err := checkPeerRule(&tt.route); (err == nil) != tt.want {
			t.Errorf("%s: got %v, want valid = %t", name, err, tt.want)
		}
	}
}

func TestWorkerDoesNotRelayForAgents(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		caller := Caller{NodeID: "w9", Capabilities: peerCapabilities()}
		for at, want := range map[string]bool{"s2": true, "c1": false} {
			c := h.newCall(at, caller, "node-protocol.identity")
			wantAllowed(t, at, c.s.admit(c), want)
		}
	})
}

func TestDataIsSentOnlyToItsReceiver(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for route, move := range map[string]api.DataTransferRequest{
			"node-protocol.volume.data": {NodeID: "c1", Receiver: "n1", VolumeDir: "x"},
			"node-protocol.pool.delta":  {NodeID: "c1", Receiver: "n1", PoolVolume: "x"},
			"node-protocol.disk":        {NodeID: "c1", Receiver: "n1", AllocID: "x"},
		} {
			sent := func(to string, leaderErr error) bool {
				c := h.newCall("c1", Caller{NodeID: to}, route+" x")
				c.rt.handler = func(*call) error { return nil }
				c.s.b.CheckTransfer = func(_ context.Context, req *api.DataTransferRequest) (bool, error) {
					return *req == move, leaderErr
				}
				return c.s.attempt(c, target{local: true}).done
			}

			receiver, other, unconfirmed := sent("n1", nil), sent("w9", nil), sent("n1", io.EOF)
			if !receiver || other || unconfirmed {
				t.Errorf("%s: to the receiver: %t, to another node: %t, unconfirmed: %t", route, receiver, other,
					unconfirmed)
			}
			if res, err := checkTransfer(h.callWith(route), &move); err != nil || res.Allowed {
				t.Errorf("%s: the leader confirms an unknown move: %+v, %v", route, res, err)
			}
		}
	})
}

func TestWorkerCannotAddImages(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for node, want := range map[string]bool{"s2": true, "c1": false} {
			for _, restored := range []bool{false, true} {
				req := &api.ImageAnnounceRequest{NodeID: node, Restored: restored, Image: &state.Image{}}
				wantAllowed(t, node, errOf(protoAnnounceImage(h.callWith("image.import"), req)), want)
			}
		}
	})
}

func TestWorkloadIdentityIsLimitedToItsTask(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		a := h.placeJob(jobWithIdentity(), "c1")
		sign := func(node, task, name string) (*api.IdentityResponse, error) {
			return signIdentity(h.newCall("s1", Caller{NodeID: node}, "node-protocol.identity"),
				&api.IdentityRequest{NodeID: node, AllocID: a.ID, Task: task, Name: name})
		}
		wantAllowed(t, "another node", errOf(sign("w9", "server", state.DefaultIdentity)), false)
		wantAllowed(t, "another task", errOf(sign("c1", "other", state.DefaultIdentity)), false)
		wantAllowed(t, "another identity", errOf(sign("c1", "server", "vault")), false)
		signed, err := sign("c1", "server", state.DefaultIdentity)
		if err != nil {
			t.Fatal(err)
		}

		asTask := func(request string) *call { return h.newCall("s1", Caller{Token: signed.Token}, request) }
		for request, want := range map[string]bool{
			"service.read web": true, "service.read web?namespace=other": false, "service.read web?namespace=*": false,
			"service.list?namespace=*": true, "service.list?namespace=other": false, "job.read web": false,
		} {
			wantAllowed(t, request, asTask(request).checkAccess(h.current()), want)
		}
		wantAllowed(t, "a login link", errOf(asTask("acl.token.link").linkOwner()), false)

		deny := granting("default", state.AccessDeny)
		deny.JobACL = &state.JobACL{Namespace: "default"}
		h.must(state.PutACLPolicy{Policy: deny})
		open := asTask("service.read web")
		wantAllowed(t, "a denied namespace", open.checkAccess(h.current()), false)

		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
			Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientComplete}}}}})
		wantAllowed(t, "an ended allocation", errOf(sign("c1", "server", state.DefaultIdentity)), false)
		if open.grant.stillValid(h.current(), 0, time.Now()) || !asTask("service.list").grant.invalidToken {
			t.Error("the identity outlives its allocation")
		}
	})
}

func TestUsersCannotCallAgentRoutes(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		user := Caller{Token: "management", Capabilities: userCapabilities()}
		for _, r := range api.Routes() {
			if r.Capability.OfAgents() {
				c := h.newCall("s1", user, r.Name)
				wantAllowed(t, r.Name, c.s.admit(c), false)
			}
		}
	})
}
