package api

import (
	"context"
	"reflect"
)

// UIConfig is what people tell the web UI of one cluster from that of another by.
type UIConfig struct {
	Name  string // of the cluster's region
	Label string `json:",omitempty"` // such as "production"
	Color string `json:",omitempty"` // of the label, in a word such as "red"
	HTTPS bool   `json:",omitempty"` // the cluster is a secure one: its agents are reached by https
	// Address is the host and port at which this agent tells other machines to reach its API.
	Address string `json:",omitempty"`
}

func uiRoutes() []Route {
	return []Route{
		{
			Name: "ui.config", Method: get, Path: "/v1/ui/config",
			Capability: CapStatus, Where: Here, Response: reflect.TypeFor[UIConfig](),
			Doc: "read what the web UI calls the cluster: the block ui of the agent's configuration",
		},
	}
}

// UIConfig reads what the web UI calls the cluster.
func (c *Client) UIConfig(ctx context.Context) (UIConfig, error) {
	out, _, err := readInto[UIConfig](ctx, c, "ui.config", "", QueryOptions{}, nil)
	return out, err
}
