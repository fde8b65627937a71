package volume

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// csiFile is the HCL schema of Nomad's CSI volume specification. Nomad accepts each map as an attribute or as a block.
type csiFile struct {
	ID          string `hcl:"id,optional"`
	Name        string `hcl:"name,optional"`
	Type        string `hcl:"type"`
	Namespace   string `hcl:"namespace,optional"`
	PluginID    string `hcl:"plugin_id"`
	ExternalID  string `hcl:"external_id,optional"`
	SnapshotID  string `hcl:"snapshot_id,optional"`
	CloneID     string `hcl:"clone_id,optional"`
	CapacityMin string `hcl:"capacity_min,optional"`
	CapacityMax string `hcl:"capacity_max,optional"`
	GID         int    `hcl:"gid,optional"`

	AccessMode     string          `hcl:"access_mode,optional"` // the only capability, in files for Nomad 1.0
	AttachmentMode string          `hcl:"attachment_mode,optional"`
	Capabilities   []csiCapability `hcl:"capability,block"`

	MountOptions *struct {
		FSType     string   `hcl:"fs_type,optional"`
		MountFlags []string `hcl:"mount_flags,optional"`
	} `hcl:"mount_options,block"`
	Topologies *struct {
		Required  []topologyList `hcl:"required,block"`
		Preferred []topologyList `hcl:"preferred,block"`
	} `hcl:"topology_request,block"`

	Secrets         map[string]string `hcl:"secrets,optional"`
	SecretBlocks    []mapBlock        `hcl:"secrets,block"`
	Parameters      map[string]string `hcl:"parameters,optional"`
	ParameterBlocks []mapBlock        `hcl:"parameters,block"`
	Context         map[string]string `hcl:"context,optional"`
	ContextBlocks   []mapBlock        `hcl:"context,block"`

	diags hcl.Diagnostics // of the map blocks
}

type csiCapability struct {
	AccessMode     string `hcl:"access_mode"`
	AttachmentMode string `hcl:"attachment_mode,optional"`
}

type mapBlock struct {
	Rest hcl.Body `hcl:",remain"`
}

type topologyList struct {
	Topologies []struct {
		Segments      map[string]string `hcl:"segments,optional"`
		SegmentBlocks []mapBlock        `hcl:"segments,block"`
	} `hcl:"topology,block"`
}

// parseCSIVolume parses the file of a CSI volume that is to be created or registered.
func parseCSIVolume(path string, data []byte, register bool) (*api.VolumeCreateRequest, error) {
	f := hcltext.File{Name: path, Kind: hcltext.VolumeFile}
	text, diags := f.Decode(data)
	var file csiFile
	var lines []int
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		var parsed *hcl.File
		if parsed, diags = hcljson.Parse(text, path); !diags.HasErrors() {
			diags = gohcl.DecodeBody(parsed.Body, nil, &file)
		}
	} else {
		text, lines = splitBlocks(text)
		diags = cli.DecodeFile(f, text, diags, &file)
	}
	spec := file.volume()
	if diags = append(diags, file.diags...); diags.HasErrors() {
		restoreLines(diags, lines)
		return nil, fmt.Errorf("read the volume:\n%w", cli.DiagnosticsError(diags))
	}
	req := &api.VolumeCreateRequest{Name: cmp.Or(file.ID, file.Name), Namespace: file.Namespace,
		Type: state.VolumeTypeCSI, CSI: spec, GID: file.GID}
	var minErr, maxErr error
	req.CapacityMinMB, minErr = capacityMB("capacity_min", file.CapacityMin)
	req.CapacityMaxMB, maxErr = capacityMB("capacity_max", file.CapacityMax)
	if err := errs.First(file.validate(register), minErr, maxErr); err != nil {
		return nil, fmt.Errorf("read the volume from %s: %w", path, err)
	}
	if register {
		spec.ExternalID = file.ExternalID
	}
	return req, nil
}

// splitBlocks puts each argument and nested block on a line of its own. Nomad reads volume files as HCL 1, and its own
// examples have lines such as topology { segments { rack = "R1", zone = "a" } }. lines has the original number of each
// line of the result.
func splitBlocks(text []byte) (out []byte, lines []int) {
	tokens, _ := hclsyntax.LexConfig(text, "", hcl.InitialPos) // the parser reports errors
	var open []hclsyntax.TokenType
	end, line := 0, 1
	lines = []int{line}
	add := func(source []byte) {
		out = append(out, source...)
		for range bytes.Count(source, []byte("\n")) {
			line++
			lines = append(lines, line)
		}
	}
	split := func() { out, lines = append(out, '\n'), append(lines, line) }
	for _, t := range tokens {
		add(text[end:t.Range.Start.Byte])
		end = t.Range.End.Byte
		source := text[t.Range.Start.Byte:end]
		switch t.Type {
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen:
			open = append(open, t.Type)
			add(source)
			split()
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen:
			open = open[:max(0, len(open)-1)]
			split()
			add(source)
		case hclsyntax.TokenComma:
			if len(open) > 0 && open[len(open)-1] != hclsyntax.TokenOBrace {
				add(source)
			}
			split()
		default:
			add(source)
		}
	}
	return out, lines
}

// restoreLines makes diagnostics refer to the text from before splitBlocks.
func restoreLines(diags hcl.Diagnostics, lines []int) {
	for _, d := range diags {
		if d.Subject != nil && d.Subject.Start.Line > 0 && d.Subject.Start.Line <= len(lines) {
			at := *d.Subject
			at.Start.Line = lines[at.Start.Line-1]
			d.Subject = &at
		}
	}
}

func (f *csiFile) validate(register bool) error {
	switch {
	case f.Type != state.VolumeTypeCSI:
		return fmt.Errorf("only a volume of type \"csi\" can be registered, not %q; use `drover volume create`", f.Type)
	case f.ID == "" && f.Name == "":
		return errors.New("id is required; set it to the name by which jobs refer to the volume")
	case register && f.ExternalID == "":
		return errors.New("external_id is required; set it to the storage system's ID of the volume, or create a new " +
			"one with `drover volume create`")
	}
	return nil
}

func (f *csiFile) volume() *api.CSIVolume {
	v := &api.CSIVolume{
		Name: f.Name, PluginID: f.PluginID, SnapshotID: f.SnapshotID, CloneID: f.CloneID,
		Secrets: f.merge(f.Secrets, f.SecretBlocks), Parameters: f.merge(f.Parameters, f.ParameterBlocks),
		Context: f.merge(f.Context, f.ContextBlocks),
	}
	if len(f.Capabilities) == 0 && f.AccessMode != "" {
		f.Capabilities = []csiCapability{{f.AccessMode, f.AttachmentMode}}
	}
	for _, c := range f.Capabilities {
		v.RequestedCapabilities = append(v.RequestedCapabilities, api.CSICapability(c))
	}
	if o := f.MountOptions; o != nil {
		v.MountOptions = &state.CSIMountOptions{FSType: o.FSType, MountFlags: o.MountFlags}
	}
	if t := f.Topologies; t != nil {
		v.RequestedTopologies = &api.CSITopologyRequest{Required: f.topologies(t.Required),
			Preferred: f.topologies(t.Preferred)}
	}
	return v
}

func (f *csiFile) topologies(lists []topologyList) (out []state.CSITopology) {
	for _, list := range lists {
		for _, t := range list.Topologies {
			out = append(out, state.CSITopology{Segments: f.merge(t.Segments, t.SegmentBlocks)})
		}
	}
	return out
}

// merge adds the attributes of blocks to a map, which may be nil.
func (f *csiFile) merge(into map[string]string, blocks []mapBlock) map[string]string {
	for _, b := range blocks {
		pairs, diags := cli.StringAttributes(b.Rest)
		f.diags = append(f.diags, diags...)
		for key, value := range pairs {
			if into == nil {
				into = map[string]string{}
			}
			into[key] = value
		}
	}
	return into
}
