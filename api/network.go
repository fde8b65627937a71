package api

import (
	"context"
	"reflect"
)

// NetworkConfig is the cluster's network configuration. A write changes only the fields that are set.
type NetworkConfig struct {
	DefaultMode string // network mode of containers whose job sets none: "bridge" or "host"
	Encryption  string `json:",omitempty"` // pod network encryption: "preferred", "required" or "off"
	MTU         *int   `json:",omitempty"` // MTU of allocation interfaces; 0 derives it from each node's link

	// RehearsalOutbound lets the jobs of a passive cluster connect to the outside. It is nil in an active cluster.
	RehearsalOutbound *bool `json:",omitempty"`
}

// JobDefaults holds the defaults that the cluster applies to jobs registered in a namespace.
type JobDefaults struct {
	NetworkMode string // network mode of containers whose job sets none: "bridge" or "host"
}

func networkRoutes() []Route {
	return []Route{
		{
			Name: "operator.network.read", Method: get, Path: "/v1/operator/network/configuration",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[NetworkConfig](),
			Doc: "read the network configuration",
		},
		{
			Name: "operator.network.set", Method: put, Path: "/v1/operator/network/configuration",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[NetworkConfig](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "change the network configuration; existing jobs are not affected",
		},
		{
			Name: "job.defaults", Method: get, Path: "/v1/jobs/defaults",
			Capability: CapListJobs, Scope: ScopeNamespace, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[JobDefaults](), Doc: "read the job defaults of a namespace",
		},
	}
}

// NetworkConfig reads the network configuration.
func (c *Client) NetworkConfig(ctx context.Context, q QueryOptions) (*NetworkConfig, QueryMeta, error) {
	return readInto[*NetworkConfig](ctx, c, "operator.network.read", "", q, nil)
}

// SetNetworkConfig changes the network configuration.
func (c *Client) SetNetworkConfig(ctx context.Context, cfg NetworkConfig, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.network.set", "", w, nil, cfg)
}

// JobDefaults returns the job defaults of a namespace.
func (c *Client) JobDefaults(ctx context.Context, q QueryOptions) (*JobDefaults, QueryMeta, error) {
	return readInto[*JobDefaults](ctx, c, "job.defaults", "", q, nil)
}
