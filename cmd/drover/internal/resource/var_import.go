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

// maxVarImport bounds the file of `var import`.
const maxVarImport = 256 << 20

func newVarImport(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "import <file> [path]",
		Short: "Write variables from an export of Vault or Consul",
		Long: `Write variables from a file, or from standard input (-):

  vault kv get -format=json kv/app    one variable, whose path you name: kv/app
  consul kv export                    one for each key, with the item "value"
  {"app/db": {"user": "bob"}, …}      one for each path

Templates that read secret "kv/data/app" or key "app/port" find them unchanged.`,
		Example: `  vault kv get -format=json kv/app | drover var import - kv/app
  consul kv export | drover var import -
  drover var import variables.json`,
		Args: cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			text, err := a.ReadInput(args[0], maxVarImport)
			if err != nil {
				return err
			}
			all, err := readVariables(text, strings.Join(args[1:], ""))
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			for i, path := range cli.SortedKeys(all) {
				if _, err := c.PutVariable(ctx, path, all[path], nil, api.WriteOptions{}); err != nil {
					return fmt.Errorf("after %s: variable %s: %w", humanize.Plural(i, "variable"), path, err)
				}
			}
			_, err = fmt.Fprintf(a.Out, "Wrote %s.\n", humanize.Plural(len(all), "variable"))
			return err
		}),
	}
}

// readVariables reads the items of variables by their paths. path is that of an export that names none.
func readVariables(text []byte, path string) (map[string]map[string]string, error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return readConsul(text)
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("want an export in JSON: %w", err)
	}
	data, leased := doc["data"], doc["lease_duration"] != nil
	if leased {
		return readVault(data, path)
	}
	if path != "" {
		return nil, errors.New("its variables have their own paths; leave out yours")
	}
	all := map[string]map[string]string{}
	for path, raw := range doc {
		items, err := readTexts(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all[path] = items
	}
	return all, nil
}

// readVault reads the data of a secret; version 2 of Vault's store has another data in it.
func readVault(data []byte, path string) (map[string]map[string]string, error) {
	if path == "" {
		return nil, errors.New("an export of Vault does not say its path; name it: drover var import <file> kv/app")
	}
	var v2 struct{ Data, Metadata json.RawMessage }
	if err := json.Unmarshal(data, &v2); err == nil && v2.Data != nil && v2.Metadata != nil {
		data = v2.Data
	}
	items, err := readTexts(data)
	return map[string]map[string]string{path: items}, err
}

// readTexts reads an object. What is no text stays as its JSON, which is how templates write it.
func readTexts(object []byte) (map[string]string, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(object, &values); err != nil {
		return nil, errors.New("want an object with names and values")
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

func readConsul(text []byte) (map[string]map[string]string, error) {
	var pairs []struct {
		Key   string
		Value []byte
	}
	if err := json.Unmarshal(text, &pairs); err != nil {
		return nil, fmt.Errorf("want what `consul kv export` writes: %w", err)
	}
	all := map[string]map[string]string{}
	for _, p := range pairs {
		if !strings.HasSuffix(p.Key, "/") { // that is a folder
			all[p.Key] = map[string]string{"value": string(p.Value)}
		}
	}
	return all, nil
}
