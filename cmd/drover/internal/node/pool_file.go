package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/state"
)

// maxPoolFile limits the size of a node pool file, in bytes.
const maxPoolFile = 64 << 10

const poolExample = `# A node pool is a set of nodes that jobs select with node_pool = "gpu". A node's pool
# is set in its agent configuration: client { node_pool = "gpu" }.
node_pool "gpu" {
  description = "nodes with GPUs"

  meta {
    team = "research"
  }

  # Overrides the settings of the cluster (drover operator scheduler get-config).
  scheduler_config {
    scheduler_algorithm             = "spread" # or "binpack"
    memory_oversubscription_enabled = false
  }
}
`

// poolFile is the HCL schema of a node pool file.
type poolFile struct {
	Pools []struct {
		Name        string            `hcl:"name,label"`
		Description string            `hcl:"description,optional"`
		MetaMap     map[string]string `hcl:"meta,optional"`
		Meta        *struct {
			Rest hcl.Body `hcl:",remain"`
		} `hcl:"meta,block"`
		Scheduler *struct {
			Algorithm     string `hcl:"scheduler_algorithm,optional"`
			Oversubscribe *bool  `hcl:"memory_oversubscription_enabled,optional"`
		} `hcl:"scheduler_config,block"`
	} `hcl:"node_pool,block"`
}

// readPool reads a node pool from a file, or from standard input if path is "-".
func readPool(a *cli.App, path string) (*state.NodePool, error) {
	data, err := a.ReadInput(path, maxPoolFile)
	if err != nil {
		return nil, fmt.Errorf("read the node pool: %w\n  `drover node pool init` writes an example", err)
	}
	pool, err := parsePool(path, data)
	if err != nil && strings.Contains(err.Error(), "\n") {
		return nil, fmt.Errorf("read the node pool:\n%w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read the node pool: %w", err)
	}
	if err := pool.Validate(); err != nil {
		return nil, fmt.Errorf("node pool %q: %w", pool.Name, err)
	}
	return pool, nil
}

func parsePool(name string, data []byte) (*state.NodePool, error) {
	f := hcltext.File{Name: name, Kind: hcltext.PoolFile}
	text, diags := f.Decode(data)
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		pool := new(state.NodePool)
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		return pool, dec.Decode(pool)
	}
	var file poolFile
	if !diags.HasErrors() {
		var body *hclsyntax.Body
		if body, diags = f.Parse(text); !diags.HasErrors() {
			diags = gohcl.DecodeBody(body, nil, &file)
			if kind := hcltext.KindOf(body); kind != "" && kind != f.Kind {
				diags = f.WrongKind(kind)
			}
		}
	}
	if diags.HasErrors() {
		return nil, poolParseError(diags)
	}
	if len(file.Pools) != 1 {
		return nil,
			errors.New("the file must contain exactly one node_pool block\n  `drover node pool init` writes an example")
	}
	p := file.Pools[0]
	pool := &state.NodePool{Name: p.Name, Description: p.Description, Meta: p.MetaMap}
	if p.Meta != nil {
		if pool.Meta, diags = cli.StringAttributes(p.Meta.Rest); diags.HasErrors() {
			return nil, poolParseError(diags)
		}
	}
	if p.Scheduler != nil {
		pool.SchedulerConfiguration = &state.NodePoolSchedulerConfig{
			SchedulerAlgorithm: p.Scheduler.Algorithm, MemoryOversubscriptionEnabled: p.Scheduler.Oversubscribe,
		}
	}
	return pool, nil
}

// poolParseError returns an error that lists each diagnostic with its position.
func poolParseError(diags hcl.Diagnostics) error {
	return fmt.Errorf("%w\n  `drover node pool init` writes an example", cli.DiagnosticsError(diags))
}
