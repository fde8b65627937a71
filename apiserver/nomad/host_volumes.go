package nomad

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// hostVolumePlugin is the name of Nomad's built-in plugin, which also creates a directory.
const hostVolumePlugin = "mkdir"

// hostVolume is a created volume in the format of Nomad's dynamic host volumes.
type hostVolume struct {
	Namespace, ID, Name       string
	PluginID                  string
	NodePool, NodeID          string
	Constraints               []state.Constraint `json:",omitempty"`
	RequestedCapacityMinBytes int64
	RequestedCapacityMaxBytes int64
	CapacityBytes             int64
	RequestedCapabilities     []hostVolumeCapability
	Parameters                map[string]string `json:",omitempty"`
	HostPath                  string
	State                     string
	CreateIndex, ModifyIndex  uint64
	CreateTime, ModifyTime    int64
	Allocations               []alloc `json:",omitempty"`
}

type hostVolumeCapability struct{ AttachmentMode, AccessMode string }

// hostVolumeID derives the UUID that Nomad's clients expect from a volume's name.
func hostVolumeID(namespace, name string) string {
	id := sha256.Sum256([]byte(namespace + "\x00" + name))
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
}

func hostVolumeOf(v api.VolumeView) hostVolume {
	out := hostVolume{Namespace: v.Namespace, ID: hostVolumeID(v.Namespace, v.Name), Name: v.Name,
		PluginID: hostVolumePlugin, NodeID: v.NodeID, RequestedCapacityMinBytes: v.CapacityMinMB << 20,
		RequestedCapacityMaxBytes: v.CapacityMaxMB << 20, CapacityBytes: v.Capacity, HostPath: v.Path,
		State: api.VolumeUnavailable, CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex}
	if v.Status == api.VolumePending || v.Status == api.VolumeReady {
		out.State = v.Status
	}
	if v.Pool != nil {
		out.CapacityBytes = v.Pool.CapacityMB << 20
	}
	if v.NodeID == "" && v.Copy != nil {
		out.NodeID = v.Copy.NodeID
	}
	for _, mode := range v.AccessModes {
		out.RequestedCapabilities = append(out.RequestedCapabilities, hostVolumeCapability{"file-system", mode})
	}
	out.Parameters = map[string]string{"mode": v.Mode, "uid": strconv.Itoa(v.UID), "gid": strconv.Itoa(v.GID)}
	maps.DeleteFunc(out.Parameters, func(_, value string) bool { return value == "" || value == "0" })
	return out
}

// request returns the request that creates the volume.
func (v *hostVolume) request() (req api.VolumeCreateRequest, err error) {
	const mib = 1 << 20
	req = api.VolumeCreateRequest{
		Name: v.Name, Namespace: v.Namespace, NodeID: v.NodeID, NodePool: v.NodePool,
		Constraints: v.Constraints, CapacityMinMB: (v.RequestedCapacityMinBytes + mib - 1) / mib,
		CapacityMaxMB: (v.RequestedCapacityMaxBytes + mib - 1) / mib}
	req.Grows = req.CapacityMinMB+req.CapacityMaxMB > 0 // Nomad's plugin only records the capacity
	if cmp.Or(v.PluginID, hostVolumePlugin) != hostVolumePlugin {
		return req, notSupported("the host volume plugin %q: use %q", v.PluginID, hostVolumePlugin)
	}
	for _, c := range v.RequestedCapabilities {
		if cmp.Or(c.AttachmentMode, "file-system") != "file-system" {
			return req, notSupported(`the attachment mode %q: use "file-system"`, c.AttachmentMode)
		}
		if c.AccessMode != "" && !slices.Contains(req.AccessModes, c.AccessMode) {
			req.AccessModes = append(req.AccessModes, c.AccessMode)
		}
	}
	for name, value := range v.Parameters {
		switch name {
		case "mode":
			req.Mode = value
		case "uid":
			req.UID, err = strconv.Atoi(value)
		case "gid":
			req.GID, err = strconv.Atoi(value)
		default:
			return req, notSupported("the parameter %q: the parameters are mode, uid and gid", name)
		}
		if err != nil {
			return req, api.NewError(api.CodeInvalid, "", "parameter %s must be a number, not %q", name, value)
		}
	}
	return req, nil
}

// createdVolumes returns the volumes that were created through the API. A blocking query waits here.
func createdVolumes(x *exchange) ([]api.VolumeView, error) {
	query := url.Values{"namespace": {x.namespace()}, "index": x.query["index"], "wait": x.query["wait"]}
	var all []api.VolumeView
	err := x.call("volume.list", "", query, nil, &all)
	return slices.DeleteFunc(all, func(v api.VolumeView) bool {
		isOnNode := v.Type == api.VolumeTypeCreated || v.Type == api.VolumeTypePool
		return !isOnNode || v.Status == api.VolumeDeleting
	}), err
}

func findHostVolume(x *exchange, id string) (api.VolumeView, error) {
	all, err := createdVolumes(x)
	for _, v := range all {
		if hostVolumeID(v.Namespace, v.Name) == id {
			return v, nil
		}
	}
	return api.VolumeView{}, cmp.Or[error](err, api.NewError(api.CodeNotFound,
		"list them with `nomad volume status -type host`", "volume %s not found in namespace %s", id, x.namespace()))
}

// nodePools returns the pool of each node. It is empty for a caller who may not read nodes.
func nodePools(x *exchange) map[string]string {
	var nodes []struct{ ID, NodePool string }
	_ = x.lookup("node.list", "", nil, &nodes) // the pool is only informational
	pools := map[string]string{}
	for _, n := range nodes {
		pools[n.ID] = n.NodePool
	}
	return pools
}

// listVolumes serves the list of volumes, whose format depends on ?type.
func listVolumes(x *exchange) (any, error) {
	switch kind := x.query.Get("type"); kind {
	case "", "csi":
		x.forward(translation{})
		return nil, nil
	case "host":
		return listHostVolumes(x)
	default:
		return nil, notSupported("volumes of type %q", kind)
	}
}

func listHostVolumes(x *exchange) (any, error) {
	all, err := createdVolumes(x)
	if err != nil {
		return nil, err
	}
	out, pools, prefix := []hostVolume{}, nodePools(x), x.query.Get("prefix")
	for _, view := range all {
		v := hostVolumeOf(view)
		v.NodePool = pools[v.NodeID]
		if (strings.HasPrefix(v.ID, prefix) || strings.HasPrefix(v.Name, prefix)) &&
			cmp.Or(x.query.Get("node_id"), v.NodeID) == v.NodeID &&
			cmp.Or(x.query.Get("node_pool"), v.NodePool) == v.NodePool {
			out = append(out, v)
		}
	}
	return out, nil
}

func readHostVolume(x *exchange) (any, error) { return hostVolumeByID(x, x.id()) }

func hostVolumeByID(x *exchange, id string) (hostVolume, error) {
	view, err := findHostVolume(x, id)
	if err != nil {
		return hostVolume{}, err
	}
	if view.Status == api.VolumeFailed { // a client would wait for it forever
		return hostVolume{}, api.NewError(api.CodeConflict, "delete it and try again",
			"volume %s could not be created: %s", view.Name, view.Problem)
	}
	v := hostVolumeOf(view)
	v.NodePool = nodePools(x)[v.NodeID]
	for _, user := range view.Allocations {
		var a allocSource
		if x.lookup("alloc.read", user.ID, nil, &a) == nil { // it may have been removed since
			v.Allocations = append(v.Allocations, allocOf(a))
		}
	}
	return v, nil
}

// createHostVolume creates a volume. A request with an ID is an update, which succeeds only if it changes nothing.
func createHostVolume(x *exchange) (any, error) {
	body, err := decodeBody[struct {
		Volume         hostVolume
		PolicyOverride bool // there are no Sentinel policies
	}](x)
	if err != nil {
		return nil, err
	}
	v := &body.Volume
	v.Namespace = cmp.Or(v.Namespace, x.namespace())
	x.query.Set("namespace", v.Namespace)
	req, err := v.request()
	if err == nil && v.ID == "" {
		err = x.call("volume.create", "", x.query, req, nil)
	}
	if err != nil {
		return nil, err
	}
	stored, err := hostVolumeByID(x, cmp.Or(v.ID, hostVolumeID(v.Namespace, v.Name)))
	if err != nil {
		return nil, err
	}
	have, err := stored.request()
	have.NodePool, have.Constraints = req.NodePool, req.Constraints // they only select the node
	req.NodeID = cmp.Or(req.NodeID, have.NodeID)
	if v.ID != "" && !reflect.DeepEqual(req, have) {
		return nil, notSupported("changing host volume %s: `drover volume move` moves it to another node", v.Name)
	}
	return struct{ Volume hostVolume }{stored}, err
}

func deleteHostVolume(x *exchange) (any, error) {
	v, err := findHostVolume(x, x.id())
	if err != nil {
		return nil, err
	}
	x.query.Set("namespace", v.Namespace)
	return struct{}{}, x.call("volume.delete", v.Name, x.query, nil, nil)
}
