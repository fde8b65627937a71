package api

import (
	"context"
	"io"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// MaxUpgradeFileBytes limits the size of a binary or a package of an upgrade.
const MaxUpgradeFileBytes = 1 << 30

// UpgradeRequest describes an upgrade of the cluster's agents.
type UpgradeRequest struct {
	Source string // where the files came from, for display and for the audit log
	// Files has a binary for each architecture, and a package for each format that nodes were installed from. A package
	// must contain the same binary. To start an upgrade, all of them must have been uploaded.
	Files []state.UpgradeFile
	// BatchSize is how many workers restart at the same time. The default is a tenth of them.
	BatchSize int `json:",omitempty"`
	// ReadyTimeout is how long a new agent may take to become ready. The default is two minutes.
	ReadyTimeout time.Duration `json:",omitempty"`
}

// UpgradePlan describes what an upgrade would do.
type UpgradePlan struct {
	Nodes     []UpgradePlanNode   // in the order in which they restart
	Files     []state.UpgradeFile // those of the request that the cluster needs
	BatchSize int
	Errors    []string `json:",omitempty"` // why the upgrade cannot start
	Warnings  []string `json:",omitempty"`
}

// UpgradePlanNode describes what an upgrade would do with one agent.
type UpgradePlanNode struct {
	ID, Name string
	Server   bool   `json:",omitempty"`
	Leader   bool   `json:",omitempty"`
	Version  string `json:",omitempty"`
	Arch     string `json:",omitempty"`
	Format   string `json:",omitempty"` // "deb" or "rpm" if the agent was installed from a package
	Action   UpgradeAction
	Reason   string `json:",omitempty"` // for UpgradeManually and UpgradeImpossible
}

// UpgradeAction is what an upgrade does with an agent.
type UpgradeAction string

// Values of UpgradeAction.
const (
	UpgradeNow        UpgradeAction = "upgrade"
	UpgradeOnReturn   UpgradeAction = "on-return" // the agent is unreachable
	UpgradeUnchanged  UpgradeAction = "unchanged" // it already runs the binary
	UpgradeManually   UpgradeAction = "manual"    // it is too old, or refuses
	UpgradeImpossible UpgradeAction = "impossible"
)

func upgradeRoutes() []Route {
	written := reflect.TypeFor[WriteResponse]()
	return []Route{
		{
			Name: "upgrade.read", Method: get, Path: "/v1/upgrade",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.Upgrade](),
			Doc: "read the progress of the latest upgrade",
		},
		{
			Name: "upgrade.plan", Method: put, Path: "/v1/upgrade/plan",
			Capability: CapACLWrite, Where: AtLeader, Retry: true, Concurrency: 2, Timeout: 2 * time.Minute,
			Request: reflect.TypeFor[UpgradeRequest](), Response: reflect.TypeFor[UpgradePlan](),
			Doc: "check every agent, and show what an upgrade would do",
		},
		{
			Name: "upgrade.upload", Method: put, Path: "/v1/upgrade/file/{id}",
			Capability: CapACLWrite, Where: AtLeader, Stream: true, Concurrency: 2, MaxBody: MaxUpgradeFileBytes,
			Media: []string{"application/json"}, Response: written,
			Doc: "upload the binary or package with this digest to the leader",
		},
		{
			Name: "upgrade.start", Method: put, Path: "/v1/upgrade",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[UpgradeRequest](), Response: written,
			Doc: "upgrade all agents with uploaded files",
		},
		{
			Name: "upgrade.finalize", Method: put, Path: "/v1/upgrade/finalize",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true, Response: written,
			Doc: "make a complete upgrade permanent",
		},
		{
			Name: "upgrade.rollback", Method: put, Path: "/v1/upgrade/rollback",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true, Response: written,
			Doc: "return the agents to their binaries from before the upgrade",
		},
		{
			Name: "node-protocol.upgrade", Method: put, Path: "/v1/node-protocol/upgrade",
			Peer: PeerServer, Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[UpgradeOrder](), Response: reflect.TypeFor[UpgradeReport](),
			Doc: "give an agent the next step of an upgrade, and read its progress",
		},
		{
			Name: "node-protocol.upgrade.file", Method: get, Path: "/v1/node-protocol/upgrade/file/{id}",
			Peer: PeerMember, Capability: CapNode, Where: AnyServer, Stream: true, Concurrency: 4,
			Media: []string{"application/octet-stream"},
			Doc:   "download a binary or a package of an upgrade from this server",
		},
	}
}

// Upgrade reads the latest upgrade, with its times as dates. It returns ErrNotFound if there has been none.
func (c *Client) Upgrade(ctx context.Context, q QueryOptions) (*state.Upgrade, QueryMeta, error) {
	return readInto[*state.Upgrade](ctx, c, "upgrade.read", "", q, nil)
}

// PlanUpgrade returns what an upgrade would do. The files need not have been uploaded.
func (c *Client) PlanUpgrade(ctx context.Context, req *UpgradeRequest) (*UpgradePlan, error) {
	return callInto[UpgradePlan](ctx, c, apiCall{route: "upgrade.plan", body: req})
}

// UploadUpgradeFile stores a file on the leader, which keeps it for at least an hour.
func (c *Client) UploadUpgradeFile(ctx context.Context, f state.UpgradeFile, content io.Reader) error {
	x := apiCall{route: "upgrade.upload", id: f.Digest, stream: content, length: f.Size}
	_, err := callInto[WriteResponse](ctx, c, x)
	return err
}

// StartUpgrade starts an upgrade. It returns ErrNotFound if the leader lacks a file, as after an election.
func (c *Client) StartUpgrade(ctx context.Context, req *UpgradeRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "upgrade.start", "", w, nil, req)
}

// FinalizeUpgrade lets the feature level rise, and makes the nodes delete their previous binaries.
func (c *Client) FinalizeUpgrade(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "upgrade.finalize", "", w, nil, nil)
}

// RollBackUpgrade starts the rollback of an upgrade that has not been finalized.
func (c *Client) RollBackUpgrade(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "upgrade.rollback", "", w, nil, nil)
}
