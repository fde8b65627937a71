package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// HeaderCSISecrets has the secrets of a request without a body, as key=value pairs that are separated by commas.
const HeaderCSISecrets = "X-Nomad-CSI-Secrets"

// Redacted replaces the mount flags of a CSI volume in responses.
const Redacted = "[REDACTED]"

// CSIVolume is a CSI volume in the format of Nomad's API, both as a specification and as a status.
type CSIVolume struct {
	ID         string // the name by which jobs and all other routes refer to it
	Name       string // the name in the storage system
	Namespace  string
	PluginID   string
	ExternalID string // the storage system's ID; required to register a volume

	RequestedCapabilities []CSICapability
	RequestedCapacityMin  int64 // bytes; raising it expands the volume
	RequestedCapacityMax  int64
	RequestedTopologies   *CSITopologyRequest    `json:",omitempty"`
	MountOptions          *state.CSIMountOptions `json:",omitempty"`
	Secrets               map[string]string      `json:",omitempty"` // never in responses
	Parameters            map[string]string      `json:",omitempty"`
	Context               map[string]string      `json:",omitempty"`
	SnapshotID            string                 `json:",omitempty"`
	CloneID               string                 `json:",omitempty"` // the name or external ID of a volume
	GID                   int                    `json:",omitempty"` // the group that the plugin gives access to

	// The remaining fields are ignored in requests.

	Status         string // a Volume constant
	Problem        string `json:",omitempty"`
	Capacity       int64  // bytes
	Topologies     []state.CSITopology
	AccessMode     string // of the current claims
	AttachmentMode string
	Schedulable    bool
	CurrentReaders int
	CurrentWriters int
	Allocations    []CSIAllocation `json:",omitempty"` // omitted in lists
	CSIPluginHealth
	ProviderVersion string
	CreateIndex     uint64
	ModifyIndex     uint64
}

// CSICapability is a way in which jobs may use a volume.
type CSICapability struct {
	AccessMode     string
	AttachmentMode string // "file-system"
}

// CSITopologyRequest specifies from where a volume must, and should, be accessible.
type CSITopologyRequest struct {
	Required  []state.CSITopology
	Preferred []state.CSITopology
}

// CSIAllocation is an allocation that uses a volume or runs a plugin.
type CSIAllocation struct {
	ID, Name, Namespace         string
	NodeID, NodeName            string
	JobID, TaskGroup            string
	JobVersion                  uint64
	DesiredStatus, ClientStatus string
	CreateTime, ModifyTime      int64
}

// CSIVolumes is the request and the response of creating or registering volumes.
type CSIVolumes struct{ Volumes []CSIVolume }

// CSIPluginHealth counts the tasks of a plugin.
type CSIPluginHealth struct {
	Provider            string
	ControllerRequired  bool
	ControllersHealthy  int
	ControllersExpected int
	NodesHealthy        int
	NodesExpected       int
}

// CSIPlugin is a CSI plugin in the format of Nomad's API.
type CSIPlugin struct {
	ID        string
	Namespace string // whose jobs run it
	Version   string
	CSIPluginHealth
	Volumes int

	// Lists omit the remaining fields.
	Controllers map[string]CSIInfo `json:",omitempty"` // by node ID
	Nodes       map[string]CSIInfo `json:",omitempty"`
	Allocations []CSIAllocation    `json:",omitempty"`
}

// CSIInfo describes the controller or the node service of a plugin on one node.
type CSIInfo struct {
	PluginID, AllocID, NodeName string
	Healthy                     bool
	HealthDescription           string
	Capabilities                []string // of this service, by their names in the CSI specification

	RequiresControllerPlugin bool
	RequiresTopologies       bool
	ControllerInfo           map[string]bool `json:",omitempty"` // the capabilities by Nomad's names
	NodeInfo                 *CSINodeInfo    `json:",omitempty"`
}

// CSINodeInfo is what a plugin reports about a node.
type CSINodeInfo struct {
	ID                 string
	MaxVolumes         int64              // 0 means no limit
	AccessibleTopology *state.CSITopology `json:",omitempty"`

	RequiresNodeStageVolume bool
	SupportsExpand          bool
	SupportsStats           bool
	SupportsCondition       bool
}

// CSISnapshot is a snapshot in a plugin's storage system.
type CSISnapshot struct {
	ID                     string // the storage system's
	PluginID               string
	SourceVolumeID         string // the name of the volume, if it is in the cluster
	ExternalSourceVolumeID string
	SizeBytes              int64
	CreateTime             int64 // seconds since the Unix epoch
	IsReady                bool

	Name       string            `json:",omitempty"` // only when it is created
	Secrets    map[string]string `json:",omitempty"` // in addition to the volume's; never in responses
	Parameters map[string]string `json:",omitempty"`
}

// CSISnapshotList is a page of snapshots, and the request to create some.
type CSISnapshotList struct {
	Snapshots []CSISnapshot
	NextToken string `json:",omitempty"`
}

// CSIMountRequest requests that a volume be attached to a node, on behalf of an allocation on it.
type CSIMountRequest struct {
	NodeID  string
	AllocID string
	Key     string // the volume's key

	Unmounting bool      `json:",omitempty"` // claim nothing, and respond only with Released
	Usage      *CSIUsage `json:",omitempty"` // of a mounted volume
}

// CSIUsage is the usage of a volume's file system, as its plugin reports it. A total of 0 means unknown.
type CSIUsage struct {
	UsedBytes, TotalBytes   int64
	UsedInodes, TotalInodes int64
}

// CSIMountResponse has at most one of its fields set.
type CSIMountResponse struct {
	Mount   *state.CSIMount `json:",omitempty"`
	Waiting string          `json:",omitempty"` // why the volume is not attached yet; the node repeats the request
	Refused string          `json:",omitempty"` // why the allocation will never get the volume

	// Released means that the cluster does not wait for the plugin to unmount the volume for the allocation.
	Released bool `json:",omitempty"`
}

// csiTimeout limits the routes that wait for a plugin. That takes longer than a write may, so they are idempotent by
// their content instead of by a request ID.
const csiTimeout = 5 * time.Minute

func csiVolumeRoutes() []Route {
	volumes := reflect.TypeFor[CSIVolumes]()
	return []Route{
		{
			Name: "csi.volume.read", Method: get, Path: "/v1/volume/csi/{id}",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[CSIVolume](), Doc: "read a CSI volume in Nomad's format",
		},
		{
			Name: "csi.volume.register", Method: put, Path: "/v1/volume/csi/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Retry: true, Timeout: csiTimeout,
			Query: []string{"detach"}, Request: volumes, Response: volumes,
			Doc: "register or update a volume that exists in a storage system; waits for the plugin unless ?detach",
		},
		{
			Name: "csi.volume.create", Method: put, Path: "/v1/volume/csi/{id}/create",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Retry: true, Timeout: csiTimeout,
			Query: []string{"detach"}, Request: volumes, Response: volumes,
			Doc: "create, update or expand a CSI volume; waits for the plugin unless ?detach",
		},
		{
			Name: "csi.volume.deregister", Method: del, Path: "/v1/volume/csi/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Query: []string{"force"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "remove an unused CSI volume from the cluster, and keep its data",
		},
		{
			Name: "csi.volume.delete", Method: del, Path: "/v1/volume/csi/{id}/delete",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Retry: true, Timeout: csiTimeout,
			Query: []string{"detach"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "delete an unused CSI volume and its data; waits for the plugin unless ?detach",
		},
		{
			Name: "csi.volume.detach", Method: del, Path: "/v1/volume/csi/{id}/detach",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Query: []string{"node", "force"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "release a CSI volume from a node; use ?force if the node is unreachable and powered off",
		},
	}
}

func csiRoutes() []Route {
	snapshots := reflect.TypeFor[CSISnapshotList]()
	return append(csiVolumeRoutes(), []Route{
		{
			Name: "csi.snapshot.list", Method: get, Path: "/v1/volumes/snapshot",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Timeout: csiTimeout, AnyNamespace: true,
			Query: []string{"plugin_id", "volume_id", "per_page", "next_token"}, Response: snapshots,
			Doc: "list the snapshots of a CSI plugin or of one of its volumes",
		},
		{
			Name: "csi.snapshot.create", Method: put, Path: "/v1/volumes/snapshot",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Timeout: csiTimeout,
			Request: snapshots, Response: snapshots, Doc: "take snapshots of CSI volumes",
		},
		{
			Name: "csi.snapshot.delete", Method: del, Path: "/v1/volumes/snapshot",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Retry: true, Timeout: csiTimeout,
			Query: []string{"plugin_id", "snapshot_id"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "delete a snapshot of a CSI volume",
		},
		{
			Name: "csi.plugin.list", Method: get, Path: "/v1/plugins",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query: []string{"type"}, Response: reflect.TypeFor[[]CSIPlugin](), Doc: "list CSI plugins",
		},
		{
			Name: "csi.plugin.read", Method: get, Path: "/v1/plugin/csi/{id}",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true,
			AnyNamespace: true, Response: reflect.TypeFor[CSIPlugin](), Doc: "read a CSI plugin with its tasks",
		},
		{
			Name: "node-protocol.csi.mount", Method: put, Path: "/v1/node-protocol/csi/mount", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[CSIMountRequest](), Response: reflect.TypeFor[CSIMountResponse](),
			Doc: "claim a CSI volume for an allocation on the node, and read what mounting it needs",
		},
	}...)
}

// CSIVolume reads a CSI volume in Nomad's format.
func (c *Client) CSIVolume(ctx context.Context, name string, q QueryOptions) (*CSIVolume, QueryMeta, error) {
	return readInto[*CSIVolume](ctx, c, "csi.volume.read", name, q, nil)
}

// CreateCSIVolume starts to create, update or expand a volume. The volume's Status shows the progress.
func (c *Client) CreateCSIVolume(ctx context.Context, v CSIVolume, w WriteOptions) (*CSIVolumes, error) {
	return writeInto[CSIVolumes](ctx, c, "csi.volume.create", v.ID, w, detached(), CSIVolumes{[]CSIVolume{v}})
}

// RegisterCSIVolume is like CreateCSIVolume for a volume that exists in the storage system.
func (c *Client) RegisterCSIVolume(ctx context.Context, v CSIVolume, w WriteOptions) (*CSIVolumes, error) {
	return writeInto[CSIVolumes](ctx, c, "csi.volume.register", v.ID, w, detached(), CSIVolumes{[]CSIVolume{v}})
}

func detached() url.Values { return url.Values{"detach": {"true"}} }

// DeregisterCSIVolume removes an unused volume from the cluster and keeps its data. With force, the volume need not
// have been detached from all nodes.
func (c *Client) DeregisterCSIVolume(ctx context.Context, name string, force bool, w WriteOptions) (*WriteResponse,
	error) {
	query := url.Values{"force": {strconv.FormatBool(force)}}
	return writeInto[WriteResponse](ctx, c, "csi.volume.deregister", name, w, query, nil)
}

// DeleteCSIVolume starts to delete an unused volume and its data. secrets are added to those of the volume.
func (c *Client) DeleteCSIVolume(ctx context.Context, name string, secrets map[string]string,
	w WriteOptions) (*WriteResponse, error) {
	return callInto[WriteResponse](ctx, c, apiCall{route: "csi.volume.delete", id: name, namespace: w.Namespace,
		query: detached(), csiSecrets: formatSecrets(secrets)})
}

// DetachCSIVolume starts to release a volume from a node, which is given by its ID or name. With force, the caller
// vouches that nothing on the node writes to the volume.
func (c *Client) DetachCSIVolume(ctx context.Context, name, node string, force bool, w WriteOptions) (*WriteResponse,
	error) {
	query := url.Values{"node": {node}, "force": {strconv.FormatBool(force)}}
	return writeInto[WriteResponse](ctx, c, "csi.volume.detach", name, w, query, nil)
}

// CreateCSISnapshot takes a snapshot of s.SourceVolumeID. The list has one element.
func (c *Client) CreateCSISnapshot(ctx context.Context, s CSISnapshot, w WriteOptions) (*CSISnapshotList, error) {
	return writeInto[CSISnapshotList](ctx, c, "csi.snapshot.create", "", w, nil,
		CSISnapshotList{Snapshots: []CSISnapshot{s}})
}

// CSISnapshots returns one page of the snapshots of s.SourceVolumeID or, if that is empty, of s.PluginID.
func (c *Client) CSISnapshots(ctx context.Context, s CSISnapshot, q QueryOptions) (*CSISnapshotList, error) {
	query := q.query()
	query.Set("plugin_id", s.PluginID)
	query.Set("volume_id", s.SourceVolumeID)
	return callInto[CSISnapshotList](ctx, c, apiCall{route: "csi.snapshot.list", namespace: q.Namespace, query: query,
		csiSecrets: formatSecrets(s.Secrets)})
}

// DeleteCSISnapshot deletes the snapshot s.ID of s.PluginID.
func (c *Client) DeleteCSISnapshot(ctx context.Context, s CSISnapshot, w WriteOptions) (*WriteResponse, error) {
	return callInto[WriteResponse](ctx, c, apiCall{route: "csi.snapshot.delete", namespace: w.Namespace,
		query: url.Values{"plugin_id": {s.PluginID}, "snapshot_id": {s.ID}}, csiSecrets: formatSecrets(s.Secrets)})
}

func formatSecrets(secrets map[string]string) string {
	var pairs []string
	for key, value := range secrets {
		pairs = append(pairs, key+"="+value)
	}
	return strings.Join(pairs, ",")
}

// CSIPlugins returns one page of CSI plugins.
func (c *Client) CSIPlugins(ctx context.Context, q QueryOptions) ([]CSIPlugin, QueryMeta, error) {
	return readInto[[]CSIPlugin](ctx, c, "csi.plugin.list", "", q, nil)
}

// CSIPlugin reads a CSI plugin with its tasks.
func (c *Client) CSIPlugin(ctx context.Context, id string, q QueryOptions) (*CSIPlugin, QueryMeta, error) {
	return readInto[*CSIPlugin](ctx, c, "csi.plugin.read", id, q, nil)
}

// NodeCSIMount claims a volume for an allocation of this node and waits a few seconds for it to be attached. It is
// idempotent, and writes nothing once the allocation has its claim.
func (c *Client) NodeCSIMount(ctx context.Context, req *CSIMountRequest) (*CSIMountResponse, error) {
	return callInto[CSIMountResponse](ctx, c, apiCall{route: "node-protocol.csi.mount", body: req})
}
