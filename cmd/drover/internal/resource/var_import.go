package resource

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// maxVarImport limits the size of the file for `var import`, in bytes.
const maxVarImport = 256 << 20

func newVarImport(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "import <file> [path]",
		Short: "Import variables from a Vault or Consul export",
		Long: `Import variables from a file, or from standard input (-). The supported formats are:

  vault kv get -format=json kv/app    one variable, at the path that you specify
  consul kv export                    one variable per key, with the item "value"
  {"app/db": {"user": "bob"}, …}      one variable per path

Templates that read secret "kv/data/app" or key "app/port" work without changes.`,
		Example: `  vault kv get -format=json kv/app | drover var import - kv/app
  consul kv export | drover var import -
  drover var import variables.json`,
		Args: cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			text, err := a.ReadInput(args[0], maxVarImport)
			if err != nil {
				return err
			}
			all, err := parseVariables(text, strings.Join(args[1:], ""))
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			for i, path := range cli.SortedKeys(all) {
				if _, err := c.PutVariable(ctx, path, all[path], nil, api.WriteOptions{}); err != nil {
					return fmt.Errorf("after importing %s: variable %s: %w", humanize.Plural(i, "variable"), path, err)
				}
			}
			_, err = fmt.Fprintf(a.Out, "Imported %s.\n", humanize.Plural(len(all), "variable"))
			return err
		}),
	}
}

// parseVariables returns the items of each variable in an export, by path. The path argument is for Vault exports,
// which do not include one.
func parseVariables(text []byte, path string) (map[string]map[string]string, error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return parseConsulExport(text)
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("expected a JSON export: %w", err)
	}
	if isVault := doc["lease_duration"] != nil; isVault {
		return parseVaultExport(doc["data"], path)
	}
	if path != "" {
		return nil, errors.New("the file already contains the paths of its variables; omit the path argument")
	}
	all := map[string]map[string]string{}
	for path, raw := range doc {
		items, err := parseStringMap(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all[path] = items
	}
	return all, nil
}

// parseVaultExport parses the data of a Vault secret. Version 2 of Vault's KV store nests it in a second data object.
func parseVaultExport(data []byte, path string) (map[string]map[string]string, error) {
	if path == "" {
		return nil, errors.New("a Vault export does not contain its path; specify it: drover var import <file> kv/app")
	}
	var v2 struct{ Data, Metadata json.RawMessage }
	if err := json.Unmarshal(data, &v2); err == nil && v2.Data != nil && v2.Metadata != nil {
		data = v2.Data
	}
	items, err := parseStringMap(data)
	return map[string]map[string]string{path: items}, err
}

// parseStringMap parses a JSON object. Values that are not strings are kept as JSON text, which is how templates render
// them.
func parseStringMap(object []byte) (map[string]string, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(object, &values); err != nil {
		return nil, errors.New("expected a JSON object of names and values")
	}
	items := map[string]string{}
	for name, raw := range values {
		var text string
		if json.Unmarshal(raw, &text) != nil {
			text = string(raw)
		}
		items[name] = text
	}
	return items, nil
}

func parseConsulExport(text []byte) (map[string]map[string]string, error) {
	var pairs []struct {
		Key   string
		Value []byte
	}
	if err := json.Unmarshal(text, &pairs); err != nil {
		return nil, fmt.Errorf("expected the output of `consul kv export`: %w", err)
	}
	all := map[string]map[string]string{}
	for _, p := range pairs {
		if !strings.HasSuffix(p.Key, "/") { // skip folders
			all[p.Key] = map[string]string{"value": string(p.Value)}
		}
	}
	return all, nil
}
