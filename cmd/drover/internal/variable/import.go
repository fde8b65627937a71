package variable

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/hcltext"
	"github.com/drover-io/drover/jobspecs/kubernetes"
)

// maxVarImport limits the size of the file for `var import`, in bytes.
const maxVarImport = 256 << 20

func newVarImport(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "import <file> [path]",
		Short: "Import variables from a Nomad, Vault, Consul or Kubernetes export",
		Long: `Import variables from a file, or from standard input (-). The supported formats are:

  nomad var get -out json app/db      one variable, or several one after another
  vault kv get -format=json kv/app    one variable, at the path that you specify
  consul kv export                    one variable per key, with the item "value"
  kubectl get secret db -o yaml       secrets/NAME per Secret, configmaps/NAME per ConfigMap
  {"app/db": {"user": "bob"}, …}      one variable per path

Existing variables are replaced.
A variable from Nomad or Kubernetes keeps its namespace, unless you pass --namespace.
Templates that read secret "kv/data/app" or key "app/port" work without changes.
Items are text, so the command warns about each boolean, number, list, object and null.`,
		Example: `  nomad var get -out json nomad/jobs/shop | drover var import -
  vault kv get -format=json kv/app | drover var import - kv/app
  consul kv export | drover var import -
  kubectl get secret db -o yaml | drover var import -
  drover var import variables.json`,
		Args: cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			text, err := a.ReadInput(args[0], maxVarImport)
			if err != nil {
				return err
			}
			if kubernetes.IsManifest(text) {
				return importManifests(ctx, a, c, text, args)
			}

			all, err := parseImport(text, strings.Join(args[1:], ""))
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			return importVariables(ctx, a, c, all)
		}),
	}
}

// importedVariable is a variable of an export. Only those of Nomad and Kubernetes have a namespace.
type importedVariable struct {
	Namespace string
	Path      string
	Items     map[string]string
	Warnings  []string // about the items that were not strings
}

func importVariables(ctx context.Context, a *cli.App, c *api.Client, all []importedVariable) error {
	elsewhere := map[string]bool{}
	all = slices.DeleteFunc(all, func(v importedVariable) bool {
		lockOnly := v.Items == nil // only parseNomadExport returns such a variable
		if lockOnly {
			fmt.Fprintf(a.Err, "Skipped variable %q, which has no items and served only as a lock.\n", v.Path)
		}
		return lockOnly
	})
	for i, v := range all {
		var w api.WriteOptions
		if a.Namespace == "" && v.Namespace != "" {
			w.Namespace = v.Namespace
		}
		if _, err := c.PutVariable(ctx, v.Path, v.Items, nil, w); err != nil {
			return fmt.Errorf("after importing %s: variable %s: %w", cli.Plural(i, "variable"), v.Path, err)
		}
		for _, warning := range v.Warnings {
			fmt.Fprintf(a.Err, "Warning: variable %s: %s.\n", v.Path, warning)
		}
		if w.Namespace != "" && w.Namespace != cmp.Or(a.CurrentNamespace(), api.DefaultNamespace) {
			elsewhere[w.Namespace] = true
		}
	}
	fmt.Fprintf(a.Out, "Imported %s.\n", cli.Plural(len(all), "variable"))
	for _, namespace := range cli.SortedKeys(elsewhere) {
		fmt.Fprintf(a.Out, "List those in namespace %[1]s with: drover var list --namespace %[1]s\n", namespace)
	}
	return nil
}

// importManifests imports the Secrets and ConfigMaps of Kubernetes manifests. args are those of the command.
func importManifests(ctx context.Context, a *cli.App, c *api.Client, text []byte, args []string) error {
	name := args[0]
	if name == "-" {
		name = "<stdin>"
	}
	if len(args) > 1 {
		return fmt.Errorf("%s: the names of Secrets and ConfigMaps determine their paths; omit the path argument", name)
	}

	found, err := kubernetes.Variables(kubernetes.Input{
		Files:     []kubernetes.Source{{Name: name, Text: text}},
		Namespace: cmp.Or(a.CurrentNamespace(), api.DefaultNamespace),
	})
	if err != nil {
		return fmt.Errorf("nothing was imported because the manifests have errors:\n%w", err)
	}
	if len(found) == 0 {
		return fmt.Errorf("%s contains no ConfigMap or unencrypted Secret", name)
	}

	var all []importedVariable
	seen := map[string]bool{}
	for _, v := range found {
		if a.Namespace != "" && seen[v.Path] {
			return fmt.Errorf("%s has %s in several namespaces; omit --namespace to keep them apart", name, v.Path)
		}

		all = append(all, importedVariable{Namespace: v.Namespace, Path: v.Path, Items: v.Items})
		seen[v.Path] = true
	}
	return importVariables(ctx, a, c, all)
}

// parseImport returns the variables of an export in any supported format.
func parseImport(text []byte, path string) ([]importedVariable, error) {
	text, diags := hcltext.File{Name: "export", Kind: "a JSON export"}.Decode(text)
	if diags.HasErrors() {
		return nil, errors.New(diags[0].Summary)
	}
	if isNomadExport(text) {
		all, err := parseNomadExport(text)
		if path == "" || err != nil {
			return all, err
		}
		if len(all) > 1 {
			return nil, errors.New("the file contains several variables; omit the path argument")
		}
		all[0].Path = path
		return all, nil
	}
	byPath, err := parseVariables(text, path)
	var all []importedVariable
	for _, path := range cli.SortedKeys(byPath) {
		v := byPath[path]
		v.Path = path
		all = append(all, v)
	}
	return all, err
}

// isNomadExport reports whether the first JSON object of text, possibly in a list, is a variable of Nomad.
func isNomadExport(text []byte) bool {
	var first struct{ Path *string }
	objects := bytes.TrimPrefix(bytes.TrimSpace(text), []byte("["))
	return json.NewDecoder(bytes.NewReader(objects)).Decode(&first) == nil && first.Path != nil
}

// parseNomadExport parses a sequence of Nomad's variables, or of lists of them.
func parseNomadExport(text []byte) (all []importedVariable, err error) {
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var raw json.RawMessage
		if err := decoder.Decode(&raw); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("after %s: invalid JSON: %w", cli.Plural(len(all), "variable"), err)
		}
		if raw[0] != '[' {
			raw = slices.Concat([]byte("["), raw, []byte("]"))
		}
		var list []struct {
			Namespace, Path string
			Items           json.RawMessage // null for a lock, and absent in the output of `nomad var list`
		}
		if err := json.Unmarshal(raw, &list); err != nil {
			return nil, fmt.Errorf("expected the output of `nomad var get -out json`: %w", err)
		}
		for _, v := range list {
			if v.Path == "" || len(v.Items) == 0 {
				return nil,
					fmt.Errorf("variable %q needs a Path and Items; `nomad var list` omits the items, so export "+
						"each variable with `nomad var get -out json PATH`", v.Path)
			}
			imported := importedVariable{Namespace: v.Namespace, Path: v.Path}
			if err := json.Unmarshal(v.Items, &imported.Items); err != nil {
				return nil, fmt.Errorf("variable %q: Items must be an object of strings", v.Path)
			}
			all = append(all, imported)
		}
	}
}

// parseVariables returns the items of each variable in an export without namespaces, by path. The path argument is for
// Vault exports, which do not include one.
func parseVariables(text []byte, path string) (map[string]importedVariable, error) {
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
	all := map[string]importedVariable{}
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
func parseVaultExport(data []byte, path string) (map[string]importedVariable, error) {
	if path == "" {
		return nil, errors.New("a Vault export does not contain its path; specify it: drover var import <file> kv/app")
	}
	var v2 struct{ Data, Metadata json.RawMessage }
	if err := json.Unmarshal(data, &v2); err == nil && v2.Data != nil && v2.Metadata != nil {
		data = v2.Data
	}
	items, err := parseStringMap(data)
	return map[string]importedVariable{path: items}, err
}

// parseStringMap parses a JSON object. Values that are not strings are kept as JSON text, with a warning.
func parseStringMap(object []byte) (importedVariable, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(object, &values); err != nil {
		return importedVariable{}, errors.New("expected a JSON object of names and values")
	}

	v := importedVariable{Items: map[string]string{}}
	for _, name := range cli.SortedKeys(values) {
		var text string
		if json.Unmarshal(values[name], &text) != nil {
			text = string(values[name])
		}
		v.Items[name] = text

		if change := changeOfType(values[name]); change != "" {
			v.Warnings = append(v.Warnings, fmt.Sprintf("item %q %s", name, change))
		}
	}
	return v, nil
}

// changeOfType explains what storing a JSON value as text means for templates. It does not reveal the value.
func changeOfType(value json.RawMessage) string {
	switch value[0] {
	case '"':
		return ""
	case 't', 'f':
		return "is a boolean and is stored as text, which `if` always treats as true; pipe it to parseBool in templates"
	case '[', '{':
		return "is a list or an object and is stored as text; pipe it to parseJSON in templates"
	case 'n':
		return "is null and is stored as empty text"
	}
	return "is a number and is stored as text, which toJSON quotes; pipe it to parseInt or parseFloat in templates"
}

func parseConsulExport(text []byte) (map[string]importedVariable, error) {
	var pairs []struct {
		Key   string
		Value []byte
	}
	if err := json.Unmarshal(text, &pairs); err != nil {
		return nil, fmt.Errorf("expected the output of `consul kv export`: %w", err)
	}
	all := map[string]importedVariable{}
	for _, p := range pairs {
		if !strings.HasSuffix(p.Key, "/") { // skip folders
			all[p.Key] = importedVariable{Items: map[string]string{"value": string(p.Value)}}
		}
	}
	return all, nil
}
