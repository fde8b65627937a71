package api

import (
	"context"
	"reflect"
)

// NetworkConfig is the cluster's network configuration. A write changes only the fields that are set.
type NetworkConfig struct {
	DefaultMode string // of containers whose job names none: "bridge" or "host"
	Encryption  string `json:",omitempty"` // of the pod network: "preferred", "required" or "off"
	MTU         *int   `json:",omitempty"` // of allocations' interfaces; 0 follows each node's link
}

// JobDefaults is what the cluster fills in when a job is registered in a namespace.
type JobDefaults struct {
	NetworkMode string // of containers whose job names none: "bridge" or "host"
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
			Doc: "change the network configuration; stored jobs stay as they are",
		},
		{
			Name: "job.defaults", Method: get, Path: "/v1/jobs/defaults",
			Capability: CapListJobs, Scope: ScopeNamespace, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[JobDefaults](), Doc: "read the defaults that jobs of a namespace get",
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

// JobDefaults reads the defaults that jobs of a namespace get.
func (c *Client) JobDefaults(ctx context.Context, q QueryOptions) (*JobDefaults, QueryMeta, error) {
	return readInto[*JobDefaults](ctx, c, "job.defaults", "", q, nil)
}
