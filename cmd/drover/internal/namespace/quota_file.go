package namespace

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// maxQuotaFile limits the size of a quota file, in bytes.
const maxQuotaFile = 64 << 10

// quotaFile is Nomad's quota specification, with allocations and disk added.
type quotaFile struct {
	Name        string `hcl:"name"`
	Description string `hcl:"description,optional"`
	Limits      []struct {
		Region    string          `hcl:"region,optional"`
		Resources *quotaResources `hcl:"region_limit,block"`
		Variables int             `hcl:"variables_limit,optional"` // the older name of storage.variables
	} `hcl:"limit,block"`
}

type quotaResources struct {
	CPU         int            `hcl:"cpu,optional"`
	Cores       int            `hcl:"cores,optional"`
	Memory      *hcl.Attribute `hcl:"memory,optional"`
	MemoryMax   *hcl.Attribute `hcl:"memory_max,optional"`
	Disk        *hcl.Attribute `hcl:"disk,optional"`
	Allocations int            `hcl:"allocations,optional"`
	Devices     []struct {
		Name  string `hcl:"name,label"`
		Count int    `hcl:"count"`
	} `hcl:"device,block"`
	Storage *struct {
		Variables   *hcl.Attribute `hcl:"variables,optional"`
		HostVolumes *hcl.Attribute `hcl:"host_volumes,optional"`
	} `hcl:"storage,block"`
}

// readQuota reads and validates a quota file.
func readQuota(a *cli.App, name string) (*state.Quota, error) {
	data, err := a.ReadInput(name, maxQuotaFile)
	if err != nil {
		return nil, fmt.Errorf("read the quota: %w", err)
	}
	q, err := ParseQuota(name, data)
	if err == nil {
		err = validateQuota(q)
	}
	if err != nil {
		return nil, fmt.Errorf("read the quota: %w\n  `drover quota apply --help` shows an example", err)
	}
	return q, nil
}

// validateQuota validates each limit separately, because the server uses only the limit for its region.
func validateQuota(q *state.Quota) error {
	single := *q
	for i := range q.Limits {
		single.Limits = q.Limits[i : i+1]
		if single.Validate() != nil {
			break
		}
	}
	return single.Validate()
}

// ParseQuota parses a quota specification.
func ParseQuota(name string, data []byte) (*state.Quota, error) {
	f := hcltext.File{Name: name, Kind: hcltext.QuotaFile, Help: `Write name = "shop" and a limit block.`}
	text, diags := f.Decode(data)
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return parseQuotaJSON(text)
	}
	var file quotaFile
	if diags = cli.DecodeFile(f, text, diags, &file); diags.HasErrors() {
		return nil, cli.DiagnosticsError(diags)
	}
	q := &state.Quota{Name: file.Name, Description: file.Description}
	for _, l := range file.Limits {
		r, moreDiags := l.Resources.amounts()
		r.Storage.VariablesMB = cmp.Or(r.Storage.VariablesMB, l.Variables)
		q.Limits = append(q.Limits, state.QuotaLimit{Region: l.Region, RegionLimit: r})
		diags = append(diags, moreDiags...)
	}
	if diags.HasErrors() {
		return nil, cli.DiagnosticsError(diags)
	}
	return q, nil
}

func (r *quotaResources) amounts() (out state.QuotaResources, diags hcl.Diagnostics) {
	if r == nil {
		return out, nil
	}
	size := func(attribute *hcl.Attribute) int {
		mb, moreDiags := quotaSize(attribute)
		diags = append(diags, moreDiags...)
		return mb
	}
	out = state.QuotaResources{
		CPU: r.CPU, Cores: r.Cores, Allocations: r.Allocations,
		MemoryMB: size(r.Memory), MemoryMaxMB: size(r.MemoryMax), DiskMB: size(r.Disk),
	}
	for _, d := range r.Devices {
		out.Devices = append(out.Devices, state.QuotaDevice{Name: d.Name, Count: d.Count})
	}
	if s := r.Storage; s != nil {
		out.Storage = state.QuotaStorage{VariablesMB: size(s.Variables), HostVolumesMB: size(s.HostVolumes)}
	}
	return out, diags
}

// quotaSize parses a number of MiB, or a size with a unit.
func quotaSize(attribute *hcl.Attribute) (mb int, diags hcl.Diagnostics) {
	if attribute == nil {
		return 0, nil
	}
	var text string
	if diags = gohcl.DecodeExpression(attribute.Expr, nil, &text); diags.HasErrors() {
		return 0, diags
	}
	if mb, err := strconv.Atoi(text); err == nil {
		return mb, nil
	}
	size, err := values.Memory().Parse(text)
	if err == nil {
		return int(size), nil
	}
	return 0, hcl.Diagnostics{{
		Severity: hcl.DiagError, Subject: attribute.Expr.Range().Ptr(), Summary: "Invalid size",
		Detail: fmt.Sprintf("%s %s.", attribute.Name, err),
	}}
}

// parseQuotaJSON reads the output of `drover quota status --json`, or a quota in the JSON of Nomad's API.
func parseQuotaJSON(text []byte) (*state.Quota, error) {
	var in struct {
		api.QuotaView
		Limits []struct {
			state.QuotaLimit
			VariablesLimit int
			Hash           json.RawMessage
		}
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&in); err != nil {
		return nil, err
	}
	q := &state.Quota{Name: in.Name, Description: in.Description}
	for _, l := range in.Limits {
		l.RegionLimit.Storage.VariablesMB = cmp.Or(l.RegionLimit.Storage.VariablesMB, l.VariablesLimit)
		q.Limits = append(q.Limits, l.QuotaLimit)
	}
	return q, nil
}
