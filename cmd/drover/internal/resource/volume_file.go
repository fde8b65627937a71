package resource

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// maxVolumeFile bounds a volume's file.
const maxVolumeFile = 64 << 10

// volumeFile is what a volume's file may hold: Nomad's specification of host volumes.
type volumeFile struct {
	Name         string            `hcl:"name"`
	Type         string            `hcl:"type,optional"`
	ID           string            `hcl:"id,optional"` // what Nomad gives it, in files that were written out
	Namespace    string            `hcl:"namespace,optional"`
	PluginID     string            `hcl:"plugin_id,optional"`
	NodeID       string            `hcl:"node_id,optional"`
	NodePool     string            `hcl:"node_pool,optional"`
	CapacityMin  string            `hcl:"capacity_min,optional"`
	CapacityMax  string            `hcl:"capacity_max,optional"`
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
}

// readVolume reads a volume from a file, or from the standard input when path is "-".
func readVolume(a *cli.App, path string) (req *api.VolumeCreateRequest, err error) {
	data, err := a.ReadInput(path, maxVolumeFile)
	if err != nil {
		return nil, fmt.Errorf("read the volume: %w\n  A volume needs no file: drover volume create data", err)
	}
	f := hcltext.File{Name: path, What: hcltext.VolumeFile}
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
	if !diags.HasErrors() {
		body, more := f.Parse(text)
		if diags = more; !diags.HasErrors() {
			if what := hcltext.KindOf(body); what != "" && what != f.What {
				diags = f.Is(what)
			} else {
				diags = gohcl.DecodeBody(body, nil, &file)
			}
		}
	}
	if diags.HasErrors() {
		return nil, fmt.Errorf("read the volume:\n%w", cli.DiagnosticsError(diags))
	}
	req, err = file.request(text)
	if err != nil {
		return nil, fmt.Errorf("read the volume from %s: %w", path, err)
	}
	return req, nil
}

// check refuses what only other kinds of volumes have.
func (f *volumeFile) check() error {
	switch {
	case f.Type != "" && f.Type != state.VolumeTypeHost:
		return fmt.Errorf("type is %q; volumes are directories of nodes: type = \"host\"", f.Type)
	case f.PluginID != "" && f.PluginID != "mkdir":
		return fmt.Errorf("there is no plugin %q; without plugin_id the agent makes a directory", f.PluginID)
	}
	for _, c := range f.Capabilities {
		if c.AttachmentMode != "" && c.AttachmentMode != "file-system" {
			return fmt.Errorf("attachment_mode is %q; a directory can only be a \"file-system\"", c.AttachmentMode)
		}
	}
	return nil
}

func (f *volumeFile) request(text []byte) (*api.VolumeCreateRequest, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	req := &api.VolumeCreateRequest{Name: f.Name, NodeID: f.NodeID, NodePool: f.NodePool, Namespace: f.Namespace}
	var err error
	if req.CapacityMinMB, err = capacityMB("capacity_min", f.CapacityMin); err != nil {
		return nil, err
	}
	if req.CapacityMaxMB, err = capacityMB("capacity_max", f.CapacityMax); err != nil {
		return nil, err
	}
	for _, c := range f.Capabilities {
		if c.AccessMode != "" && !slices.Contains(req.AccessModes, c.AccessMode) {
			req.AccessModes = append(req.AccessModes, c.AccessMode)
		}
	}
	for _, c := range f.Constraints { // the attribute is for the scheduler: "${attr.kernel.name}"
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
		return fmt.Errorf("there is no parameter %s; known are mode, uid and gid", name)
	case err != nil:
		return fmt.Errorf("parameter %s is %q; it must be a number", name, value)
	case name == "uid":
		req.UID = id
	default:
		req.GID = id
	}
	return nil
}

// parameters are those of the block, or of the map.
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

// capacityMB reads a size such as "10GiB". As in Nomad, a number without a unit counts bytes.
func capacityMB(field, size string) (int64, error) {
	if size == "" {
		return 0, nil
	}
	if n, err := strconv.ParseInt(size, 10, 62); err == nil && n >= 0 {
		return (n + 1<<20 - 1) >> 20, nil
	}
	mb, err := values.Memory().Read(size)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", field, err)
	}
	return mb, nil
}
