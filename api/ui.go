package api

import (
	"context"
	"reflect"
)

// UIConfig holds the settings that distinguish one cluster's web UI from another's.
type UIConfig struct {
	Name  string // the cluster's region
	Label string `json:",omitempty"` // such as "production"
	Color string `json:",omitempty"` // color name of the label, such as "red"
	HTTPS bool   `json:",omitempty"` // the cluster is secure, so its agents serve HTTPS
	// Address is the advertised host and port of this agent's API.
	Address string `json:",omitempty"`
}

func uiRoutes() []Route {
	return []Route{
		{
			Name: "ui.config", Method: get, Path: "/v1/ui/config",
			Capability: CapStatus, Where: Here, Response: reflect.TypeFor[UIConfig](),
			Doc: "read the cluster's name and label for the web UI, from the agent's ui block",
		},
	}
}

// UIConfig returns the cluster's name and label for the web UI.
func (c *Client) UIConfig(ctx context.Context) (UIConfig, error) {
	out, _, err := readInto[UIConfig](ctx, c, "ui.config", "", QueryOptions{}, nil)
	return out, err
}
