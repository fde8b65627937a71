package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// MaxAlertURL is the maximum length of a webhook or heartbeat URL, in bytes.
const MaxAlertURL = 2048

// Alert is an open alert, a recent event, or a resolved alert whose messages are not yet delivered.
type Alert struct {
	Key          string // the fingerprint in its messages
	Name         string // the alertname in its messages
	Status       string // "firing", "resolved" or "event"
	Delivery     string // "delivered", "pending" or "rejected"
	Subject      state.Subject
	Summary      string
	Description  string
	Consequences []string `json:",omitempty"` // the first few, at the time when it fired
	StartsAt     int64    // Unix nanoseconds
}

// AlertSettings describes where alerts and heartbeats go. A field is nil if that receiver is not configured.
type AlertSettings struct {
	Webhook   *AlertReceiver `json:",omitempty"`
	Heartbeat *AlertReceiver `json:",omitempty"`
}

// AlertReceiver describes a receiver without its URL, which is a secret.
type AlertReceiver struct {
	Origin string `json:",omitempty"` // scheme and host of the URL; only for callers with operator:write
	Server string `json:",omitempty"` // the server whose configuration has the URL; "" if the cluster stores it
}

// AlertSettingsRequest changes the stored URLs. nil keeps a URL, and "" removes it.
type AlertSettingsRequest struct {
	Webhook   *string `json:",omitempty"`
	Heartbeat *string `json:",omitempty"`
}

// AlertTestResponse has one result for each configured receiver.
type AlertTestResponse struct {
	Server  string // name of the server that sent the requests
	Results []AlertTestResult
}

// AlertTestResult is the outcome of a test request.
type AlertTestResult struct {
	Receiver string // "webhook" or "heartbeat"
	Status   int    `json:",omitempty"` // HTTP status; 0 if there was no response
	Body     string `json:",omitempty"` // the start of the response
	Error    string `json:",omitempty"` // "" if the receiver accepted the request
}

// AgentWebhook is the webhook in a server's configuration.
type AgentWebhook struct {
	Server string // its name
	URL    string `json:",omitempty"`
}

func alertRoutes() []Route {
	return []Route{
		{
			Name: "alert.list", Method: get, Path: "/v1/alerts",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Response: reflect.TypeFor[[]Alert](),
			Doc: "list open alerts, recent events and undelivered resolutions, oldest first",
		},
		{
			Name: "alert.settings", Method: get, Path: "/v1/alerts/settings",
			Capability: CapOperatorRead, Where: AtLeader, Response: reflect.TypeFor[AlertSettings](),
			Doc: "report whether a webhook and a heartbeat URL are configured",
		},
		{
			Name: "alert.configure", Method: put, Path: "/v1/alerts/settings",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[AlertSettingsRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "store or remove the webhook URL and the heartbeat URL",
		},
		{
			Name: "alert.test", Method: put, Path: "/v1/alerts/test",
			Capability: CapOperatorWrite, Where: AtLeader, Concurrency: 4, Timeout: time.Minute,
			Response: reflect.TypeFor[AlertTestResponse](),
			Doc:      "send a test alert and a heartbeat, and report the responses",
		},
		{
			Name: "node-protocol.webhook", Method: get, Path: "/v1/node-protocol/webhook", Peer: PeerServer,
			Capability: CapServer, Where: Here, Response: reflect.TypeFor[AgentWebhook](),
			Doc: "read the webhook in a server's configuration",
		},
	}
}

// Alerts lists the alerts of the cluster and of all namespaces that the caller can read.
func (c *Client) Alerts(ctx context.Context) ([]Alert, error) {
	out, _, err := readInto[[]Alert](ctx, c, "alert.list", "", QueryOptions{}, nil)
	return out, err
}

// AlertSettings reports where alerts and heartbeats go.
func (c *Client) AlertSettings(ctx context.Context) (*AlertSettings, error) {
	return callInto[AlertSettings](ctx, c, apiCall{route: "alert.settings"})
}

// ConfigureAlerts stores or removes the webhook URL and the heartbeat URL.
func (c *Client) ConfigureAlerts(
	ctx context.Context, req *AlertSettingsRequest, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "alert.configure", "", w, nil, req)
}

// TestAlerts makes the leader send a test alert and a heartbeat. A failed delivery is a result, not an error.
func (c *Client) TestAlerts(ctx context.Context) (*AlertTestResponse, error) {
	return callInto[AlertTestResponse](ctx, c, apiCall{route: "alert.test"})
}

// AgentWebhook reads the webhook in a server's configuration. Only servers may call it.
func (c *Client) AgentWebhook(ctx context.Context) (*AgentWebhook, error) {
	return callInto[AgentWebhook](ctx, c, apiCall{route: "node-protocol.webhook"})
}
