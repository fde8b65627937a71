package namespace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// maxNamespaceFile limits the size of a namespace file, in bytes.
const maxNamespaceFile = 64 << 10

// namespaceFile is the HCL schema of a namespace file, which is compatible with Nomad's.
type namespaceFile struct {
	Name        string            `hcl:"name"`
	Description string            `hcl:"description,optional"`
	Quota       string            `hcl:"quota,optional"`
	Isolated    *bool             `hcl:"isolated,optional"`
	ShortNames  *bool             `hcl:"short_names,optional"`
	MetaMap     map[string]string `hcl:"meta,optional"`
	Meta        *struct {
		Rest hcl.Body `hcl:",remain"`
	} `hcl:"meta,block"`
	Capabilities *struct {
		Enabled       []string `hcl:"enabled_task_drivers,optional"`
		Disabled      []string `hcl:"disabled_task_drivers,optional"`
		EnabledModes  []string `hcl:"enabled_network_modes,optional"`
		DisabledModes []string `hcl:"disabled_network_modes,optional"`
		StaticPorts   []string `hcl:"static_ports,optional"`
		MaxPriority   int      `hcl:"max_priority,optional"`
		HostAccess    *bool    `hcl:"host_access,optional"`
	} `hcl:"capabilities,block"`
	NodePools *struct {
		Default string   `hcl:"default,optional"`
		Allowed []string `hcl:"allowed,optional"`
		Denied  []string `hcl:"denied,optional"`
	} `hcl:"node_pool_config,block"`
	Ingress *namespaceIngress `hcl:"ingress,block"`
	Vault   *ignoredBlock     `hcl:"vault,block"`
	Consul  *ignoredBlock     `hcl:"consul,block"`
}

// ignoredBlock is a block whose content is ignored.
type ignoredBlock struct {
	Rest hcl.Body `hcl:",remain"`
}

// request is a namespace to write. Its field Isolated cannot tell false from omitted, which keeps the setting.
type request struct {
	*state.Namespace
	isOpen bool // the user has turned isolation off
}

// loadNamespace reads a namespace from the file arg. If arg is not a file, it returns the existing or a new namespace
// with that name. It also returns warnings about ignored settings.
func loadNamespace(ctx context.Context, a *cli.App, c *api.Client, arg string) (*request, []string, error) {
	if info, err := os.Stat(arg); arg != "-" && (err != nil || info.IsDir()) {
		n, _, err := c.Namespace(ctx, arg, api.QueryOptions{})
		if err != nil && strings.ContainsAny(arg, "/.") { // a job or a file can create a namespace with dots
			return nil, nil, fmt.Errorf("file %s does not exist, and it is not a valid namespace name", arg)
		}
		if errors.Is(err, api.ErrNotFound) {
			return &request{Namespace: &state.Namespace{Name: arg}}, nil, nil
		} else if err != nil {
			return nil, nil, err
		}
		stored := &state.Namespace{Name: arg, Description: n.Description, Meta: n.Meta, Quota: n.Quota,
			Capabilities: n.Capabilities, NodePoolConfiguration: n.NodePoolConfiguration, Ingress: n.Ingress}
		return &request{Namespace: stored}, nil, nil
	}
	data, err := a.ReadInput(arg, maxNamespaceFile)
	if err != nil {
		return nil, nil, fmt.Errorf("read the namespace: %w", err)
	}
	n, warnings, err := parse(arg, data)
	if err == nil {
		err = n.Validate()
	}
	if err != nil {
		return nil, nil,
			fmt.Errorf("read the namespace: %w\n  To create a namespace without a file: drover namespace apply shop",
				err)
	}
	return n, warnings, nil
}

// Parse parses a namespace specification and returns it with any warnings.
func Parse(name string, data []byte) (*state.Namespace, []string, error) {
	r, warnings, err := parse(name, data)
	if err != nil {
		return nil, warnings, err
	}
	return r.Namespace, warnings, nil
}

func parse(name string, data []byte) (*request, []string, error) {
	f := hcltext.File{Name: name, Kind: "a namespace file",
		Help: "Write name = \"shop\", followed by any other settings."}
	text, diags := f.Decode(data)
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		in := struct { // the output of `drover namespace inspect`
			*state.Namespace
			Isolated *bool
			Jobs     int
			Warnings []string
		}{Namespace: &state.Namespace{}}
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		err := dec.Decode(&in)
		in.CreateIndex, in.ModifyIndex = 0, 0
		in.Namespace.Isolated = in.Isolated != nil && *in.Isolated
		return &request{in.Namespace, isFalse(in.Isolated)}, emptyListWarnings(in.Capabilities), err
	}
	var file namespaceFile
	diags = cli.DecodeFile(f, text, diags, &file)
	n := file.namespace()
	if file.Meta != nil && !diags.HasErrors() {
		n.Meta, diags = cli.StringAttributes(file.Meta.Rest)
	}
	if diags.HasErrors() {
		return nil, nil, cli.DiagnosticsError(diags)
	}
	return &request{n, isFalse(file.Isolated)}, append(file.warnings(), emptyListWarnings(n.Capabilities)...), nil
}

func isFalse(setting *bool) bool { return setting != nil && !*setting }

// namespace converts the file to a namespace, except for a meta block.
func (f *namespaceFile) namespace() *state.Namespace {
	n := &state.Namespace{Name: f.Name, Description: f.Description, Meta: f.MetaMap, Quota: f.Quota,
		Ingress: f.Ingress.toState(), Isolated: f.Isolated != nil && *f.Isolated, ShortNames: f.ShortNames}
	if c := f.Capabilities; c != nil {
		n.Capabilities = &state.NamespaceCapabilities{
			EnabledTaskDrivers: c.Enabled, DisabledTaskDrivers: c.Disabled,
			EnabledNetworkModes: c.EnabledModes, DisabledNetworkModes: c.DisabledModes,
			StaticPorts: c.StaticPorts, MaxPriority: c.MaxPriority,
			DisableHostAccess: c.HostAccess != nil && !*c.HostAccess,
		}
	}
	if p := f.NodePools; p != nil {
		n.NodePoolConfiguration = &state.NamespaceNodePools{Default: p.Default, Allowed: p.Allowed, Denied: p.Denied}
	}
	return n
}

// warnings returns a warning for each unsupported block in the file.
func (f *namespaceFile) warnings() []string {
	var warnings []string
	if f.Vault != nil {
		warnings = append(warnings, "vault has no effect: jobs do not use Vault")
	}
	if f.Consul != nil {
		warnings = append(warnings, "consul has no effect: jobs do not use Consul")
	}
	return warnings
}

// emptyListWarnings returns a warning for each list that allows everything because it is empty. c may be nil.
func emptyListWarnings(c *state.NamespaceCapabilities) (warnings []string) {
	check := func(name string, list []string) {
		if list != nil && len(list) == 0 {
			warnings = append(warnings, fmt.Sprintf("enabled_%s is empty, which enables all; list those to enable, "+
				"or use disabled_%[1]s", name))
		}
	}

	if c != nil {
		check("task_drivers", c.EnabledTaskDrivers)
		check("network_modes", c.EnabledNetworkModes)
	}
	return warnings
}
