package volume

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// maxVolumeFile limits the size of a volume file, in bytes.
const maxVolumeFile = 64 << 10

// volumeFile is the HCL schema of a volume file, which is Nomad's host volume specification.
type volumeFile struct {
	Name         string            `hcl:"name"`
	Type         string            `hcl:"type,optional"`
	ID           string            `hcl:"id,optional"` // assigned by Nomad and present in exported files; ignored
	Namespace    string            `hcl:"namespace,optional"`
	PluginID     string            `hcl:"plugin_id,optional"`
	NodeID       string            `hcl:"node_id,optional"`
	NodePool     string            `hcl:"node_pool,optional"`
	CapacityMin  string            `hcl:"capacity_min,optional"`
	CapacityMax  string            `hcl:"capacity_max,optional"`
	Capacity     string            `hcl:"capacity,optional"`
	Parameters   map[string]string `hcl:"parameters,optional"`
	Capabilities []struct {
		AccessMode     string `hcl:"access_mode,optional"`
		AttachmentMode string `hcl:"attachment_mode,optional"`
	} `hcl:"capability,block"`
	Constraints []struct {
		Attribute hcl.Expression `hcl:"attribute"`
		Operator  string         `hcl:"operator,optional"`
		Value     string         `hcl:"value,optional"`
	} `hcl:"constraint,block"`
	ParameterBlock *struct {
		Rest hcl.Body `hcl:",remain"`
	} `hcl:"parameters,block"`

	Replicas            *int            `hcl:"replicas,optional"`
	ReplicationInterval string          `hcl:"replication_interval,optional"`
	FailoverAfter       string          `hcl:"failover_after,optional"`
	MaxLoss             string          `hcl:"max_loss,optional"`
	Snapshots           []snapshotBlock `hcl:"snapshot,block"`
	Backup              *bool           `hcl:"backup,optional"`

	Source      string   `hcl:"source,optional"`
	Options     []string `hcl:"options,optional"`
	Credentials string   `hcl:"credentials,optional"`
}

// fileType returns the type that a volume file declares, or "" if it has none or cannot be parsed.
func fileType(path string, data []byte) string {
	f := hcltext.File{Name: path, Kind: hcltext.VolumeFile}
	text, diags := f.Decode(data)
	var head struct {
		Type string   `hcl:"type,optional"`
		Rest hcl.Body `hcl:",remain" json:"-"`
	}
	if json.Unmarshal(text, &head) != nil {
		text, _ = splitBlocks(text)
		_ = cli.DecodeFile(f, text, diags, &head) // errors are reported when the whole file is parsed
	}
	return head.Type
}

// parseVolume parses a volume file.
func parseVolume(path string, data []byte) (req *api.VolumeCreateRequest, err error) {
	f := hcltext.File{Name: path, Kind: hcltext.VolumeFile}
	text, diags := f.Decode(data)
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		req = new(api.VolumeCreateRequest)
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		if err := dec.Decode(req); err != nil {
			return nil, fmt.Errorf("read the volume: %w", err)
		}
		return req, nil
	}
	var file volumeFile
	if diags = cli.DecodeFile(f, text, diags, &file); diags.HasErrors() {
		return nil, fmt.Errorf("read the volume:\n%w", cli.DiagnosticsError(diags))
	}
	req, err = file.request(text)
	if err != nil {
		return nil, fmt.Errorf("read the volume from %s: %w", path, err)
	}
	return req, nil
}

// validate rejects settings that apply only to unsupported kinds of volume.
func (f *volumeFile) validate() error {
	switch {
	case !slices.Contains([]string{"", state.VolumeTypeHost, api.VolumeTypePool, api.VolumeTypeCreated,
		api.VolumeTypeNFS, api.VolumeTypeSMB}, f.Type):
		return fmt.Errorf("type %q is not supported; use host, nfs, smb or csi", f.Type)
	case f.Capacity != "" && f.CapacityMin+f.CapacityMax != "":
		return errors.New("capacity cannot be combined with capacity_min or capacity_max")
	case f.PluginID != "" && f.PluginID != "mkdir":
		return fmt.Errorf("plugin %q is not supported; omit plugin_id, and the agent creates a directory", f.PluginID)
	}
	for _, c := range f.Capabilities {
		if c.AttachmentMode != "" && c.AttachmentMode != "file-system" {
			return fmt.Errorf("attachment_mode %q is not supported; use \"file-system\"", c.AttachmentMode)
		}
	}
	return nil
}

func (f *volumeFile) request(text []byte) (*api.VolumeCreateRequest, error) {
	if err := f.validate(); err != nil {
		return nil, err
	}
	req := &api.VolumeCreateRequest{Name: f.Name, NodeID: f.NodeID, NodePool: f.NodePool, Namespace: f.Namespace,
		Source: f.Source, Options: f.Options, Credentials: f.Credentials, Backup: f.Backup}
	if f.Type != state.VolumeTypeHost {
		req.Type = f.Type
	}
	var err error
	if req.Policy, err = f.policy(); err != nil {
		return nil, err
	}
	if req.CapacityMinMB, err = capacityMB("capacity_min", f.CapacityMin); err != nil {
		return nil, err
	}
	if req.CapacityMaxMB, err = capacityMB("capacity_max", f.CapacityMax); err != nil {
		return nil, err
	}
	if f.Capacity != "" {
		if req.CapacityMaxMB, err = capacityMB("capacity", f.Capacity); err != nil {
			return nil, err
		}
	}
	for _, c := range f.Capabilities {
		if c.AccessMode != "" && !slices.Contains(req.AccessModes, c.AccessMode) {
			req.AccessModes = append(req.AccessModes, c.AccessMode)
		}
	}
	for _, c := range f.Constraints { // attributes such as "${attr.kernel.name}" are left for the scheduler to evaluate
		attribute := strings.Trim(string(c.Attribute.Range().SliceBytes(text)), `"`)
		req.Constraints = append(req.Constraints,
			state.Constraint{LTarget: attribute, Operand: cmp.Or(c.Operator, "="), RTarget: c.Value})
	}
	parameters, err := f.parameters()
	if err != nil {
		return nil, err
	}
	for name, value := range parameters {
		if err := setParameter(req, name, value); err != nil {
			return nil, err
		}
	}
	return req, nil
}

func setParameter(req *api.VolumeCreateRequest, name, value string) error {
	id, err := strconv.Atoi(value)
	switch {
	case name == "mode":
		req.Mode = value
	case name != "uid" && name != "gid":
		return fmt.Errorf("unknown parameter %s; the supported parameters are mode, uid and gid", name)
	case err != nil:
		return fmt.Errorf("parameter %s must be a number, not %q", name, value)
	case name == "uid":
		req.UID = id
	default:
		req.GID = id
	}
	return nil
}

// parameters returns the parameters from either the block or the map syntax.
func (f *volumeFile) parameters() (map[string]string, error) {
	if f.ParameterBlock == nil {
		return f.Parameters, nil
	}
	out, diags := cli.StringAttributes(f.ParameterBlock.Rest)
	if diags.HasErrors() {
		return nil, cli.DiagnosticsError(diags)
	}
	return out, nil
}

// capacityMB parses a size such as "10GiB" into MiB. As in Nomad, a number without a unit is in bytes.
func capacityMB(field, size string) (int64, error) {
	if size == "" {
		return 0, nil
	}
	if n, err := strconv.ParseInt(size, 10, 62); err == nil && n >= 0 {
		return (n + 1<<20 - 1) >> 20, nil
	}
	mb, err := values.Memory().Parse(size)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", field, err)
	}
	return mb, nil
}
