package apiserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// LogConfig returns the fixtures of the routes for the log settings.
func (fixtureSets) LogConfig() map[string]fixture {
	return map[string]fixture{
		"operator.logs.set": {body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			return api.LogConfigRequest{Endpoint: new("https://otel.test")}
		}},
		"node-protocol.log-destination": {as: "n1", body: func(*matrix) any {
			return api.LogDestinationRequest{NodeID: "n1"}
		}},
	}
}

func TestForwardingNeedsAccessToAllLogs(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{
			Name: "most", Operator: state.AccessWrite, Namespaces: []state.NamespaceRule{
				{Name: "*", Access: state.AccessWrite}, {Name: "other", Access: state.AccessDeny},
			},
		}})
		h.token("most")
		h.token("operator")

		forward := api.LogConfigRequest{Endpoint: new("https://otel.test")}
		for _, c := range []struct {
			token string
			req   api.LogConfigRequest
			want  error
		}{
			{"most", forward, api.ErrForbidden},
			{"operator", forward, nil},
			{"most", api.LogConfigRequest{Headers: map[string]string{"Tenant": "mine"}}, api.ErrForbidden},
			{"most", api.LogConfigRequest{Retention: new(false)}, nil},
		} {
			_, err := h.as("s2", c.token).SetLogConfig(t.Context(), &c.req, api.WriteOptions{})
			if !errors.Is(err, c.want) {
				t.Errorf("%s sets %+v: got %v, want %v", c.token, c.req, err, c.want)
			}
		}
	})
}

func TestInvalidLogConfigIsRefusedWithoutItsSecret(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		set := func(req api.LogConfigRequest) error {
			_, err := h.as("s1", "management").SetLogConfig(t.Context(), &req, api.WriteOptions{})
			return err
		}
		headers := map[string]string{"Key": "s3cret"}
		if err := set(api.LogConfigRequest{Endpoint: new("https://otel.test"), Headers: headers}); err != nil {
			t.Fatal(err)
		}

		for i, req := range []api.LogConfigRequest{
			{},
			{Endpoint: new("http://otel.test")},
			{Endpoint: new("https://otel.test:8443")},
			{Endpoint: new("https://me:s3cret@otel.test"), Headers: headers},
			{Endpoint: new("https://otel.test/?key=s3cret")},
			{Endpoint: new(""), Headers: headers},
			{CACert: new("-----BEGIN PRIVATE KEY-----\ns3cretAA\n-----END PRIVATE KEY-----\n")},
			{Headers: map[string]string{"Bearer s3cret": "x"}},
			{Headers: map[string]string{"Key": "s3cret\nHost: x"}},
			{Headers: map[string]string{"content-type": "s3cret"}},
			{Headers: map[string]string{"Key": "s3cret", "key": ""}},
		} {
			if err := set(req); !errors.Is(err, api.ErrInvalid) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("request %d: got %v", i, err)
			}
		}
	})
}
