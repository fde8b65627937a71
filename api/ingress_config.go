package api

import (
	"context"
	"net/url"

	"github.com/drover-io/drover/state"
)

// TraefikConfigListItem names the definitions of a stored Traefik configuration.
type TraefikConfigListItem struct {
	Name        string
	Files       []string
	Middlewares []string // for HTTP and TCP
	TLSOptions  []string
	ModifyIndex uint64
}

// TraefikConfigRequest is a Traefik dynamic configuration to store.
type TraefikConfigRequest struct {
	Files    map[string]string // the text of each file, by a path that ends in .yml, .yaml or .toml
	Includes map[string]string `json:",omitempty"` // the text of the files that those refer to, by the path as written
	Force    bool              `json:",omitempty"` // store it even if that closes routes
}

// TraefikConfigResponse is the result of storing or deleting a Traefik configuration.
type TraefikConfigResponse struct {
	WriteResponse
	Config   *TraefikConfigListItem `json:",omitempty"` // nil after a deletion
	Warnings []string               `json:",omitempty"` // the parts that are not used or are invalid
	Closed   []string               `json:",omitempty"` // the routes that now reject all requests
}

// TraefikConfigs returns one page of stored Traefik configurations.
func (c *Client) TraefikConfigs(ctx context.Context, q QueryOptions) ([]TraefikConfigListItem, QueryMeta, error) {
	return readInto[[]TraefikConfigListItem](ctx, c, "ingress.config.list", "", q, nil)
}

// TraefikConfig reads a stored Traefik configuration.
func (c *Client) TraefikConfig(ctx context.Context, name string, q QueryOptions) (*state.TraefikConfig, QueryMeta,
	error) {
	return readInto[*state.TraefikConfig](ctx, c, "ingress.config.read", name, q, nil)
}

// PutTraefikConfig creates or replaces a Traefik configuration.
func (c *Client) PutTraefikConfig(ctx context.Context, name string, req *TraefikConfigRequest,
	w WriteOptions) (*TraefikConfigResponse, error) {
	return writeInto[TraefikConfigResponse](ctx, c, "ingress.config.put", name, w, nil, req)
}

// DeleteTraefikConfig deletes a Traefik configuration. Without force, it fails if that would close routes.
func (c *Client) DeleteTraefikConfig(ctx context.Context, name string, force bool,
	w WriteOptions) (*TraefikConfigResponse, error) {
	q := url.Values{}
	if force {
		q.Set("force", "true")
	}
	return writeInto[TraefikConfigResponse](ctx, c, "ingress.config.delete", name, w, q, nil)
}
